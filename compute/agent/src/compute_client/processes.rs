//! The compute processes to poll: those in `agent.toml`, and those that the service lists.

use std::collections::{BTreeMap, BTreeSet};

use crate::config::may_dial;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Processes {
    configured: Vec<String>,
    has_ca: bool,
    learned: BTreeSet<String>,
    /// The process behind a configured URL. None once several have responded there, as behind a load balancer.
    aliases: BTreeMap<String, Option<String>>,
}

impl Processes {
    pub(super) fn new(configured: &[String], has_ca: bool) -> Self {
        Self {
            configured: configured.iter().map(|url| normalized(url)).collect(),
            has_ca,
            learned: BTreeSet::new(),
            aliases: BTreeMap::new(),
        }
    }

    /// Takes the list from a response of `sender`, whose own URL is first. True if anything changed.
    pub(crate) fn announced(&mut self, sender: &str, urls: &[String]) -> bool {
        let Some(own) = urls.first().map(|url| normalized(url)) else {
            return false;
        };
        let before = self.clone();
        if self.configured.iter().any(|url| url == sender) {
            let alias = self.aliases.entry(sender.to_owned()).or_insert(Some(own.clone()));
            alias.take_if(|known| *known != own);
        }
        self.learn(urls);
        *self != before
    }

    /// Replaces the learned URLs by the usable ones among `urls`.
    pub(crate) fn learn<'a>(&mut self, urls: impl IntoIterator<Item = &'a String>) {
        let secure = |url: &String| url.starts_with("https://");
        // Another computer's loopback URL would hand the key to whoever listens at that port here.
        let local = !self.configured.iter().all(secure);
        let usable = |url: &&String| {
            url.parse().is_ok_and(|uri| may_dial(&uri).is_ok()) && if secure(url) { self.has_ca } else { local }
        };
        self.learned = urls.into_iter().filter(usable).map(|url| normalized(url)).collect();
    }

    /// The process behind `url` may still respond at its own URL. True if that is now worth trying.
    pub(crate) fn failed(&mut self, url: &str) -> bool {
        self.aliases.get(url).is_some_and(Option::is_some) && self.aliases.remove(url).is_some()
    }

    pub(crate) fn learned(&self) -> &BTreeSet<String> {
        &self.learned
    }

    /// Every URL, the configured ones first.
    pub(crate) fn all(&self) -> impl Iterator<Item = &String> {
        self.configured.iter().chain(&self.learned)
    }

    /// Every URL once, in an order that does not depend on which processes respond.
    pub(crate) fn volume_servers(&self) -> Vec<String> {
        self.all().cloned().collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// The configured URLs, and one for each further process.
    pub(crate) fn distinct(&self) -> Vec<String> {
        let covered: BTreeSet<_> = self.configured.iter().chain(self.aliases.values().flatten()).collect();
        let further = self.learned.iter().filter(|url| !covered.contains(url));
        self.configured.iter().chain(further).cloned().collect()
    }
}

fn normalized(url: &str) -> String {
    url.trim_end_matches('/').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn urls(names: &str) -> Vec<String> {
        names.split_whitespace().map(|name| format!("https://{name}")).collect()
    }

    #[test]
    fn each_process_is_polled_once() {
        let mut processes = Processes::new(&urls("alias/"), true);
        assert!(processes.announced("https://alias", &urls("a b/")));
        assert!(!processes.announced("https://b", &urls("b a")));
        assert!(!processes.announced("https://b", &[]));
        assert_eq!(processes.distinct(), urls("alias b"));
        assert!(processes.failed("https://alias"));
        assert_eq!(processes.distinct(), urls("alias a b"));
        processes.announced("https://alias", &urls("a"));
        assert_eq!(processes.distinct(), urls("alias"));
    }

    #[test]
    fn a_load_balancer_stands_for_no_process() {
        let mut processes = Processes::new(&urls("balancer"), true);
        for list in ["a b", "b a", "b a"] {
            processes.announced("https://balancer", &urls(list));
        }
        assert_eq!(processes.distinct(), urls("balancer a b"));
    }

    #[test]
    fn a_learned_url_never_exposes_the_key() {
        let offered = [
            "http://192.0.2.1",
            "http://127.0.0.1:2",
            "ftp://b",
            "https://b",
            "https:// ",
        ]
        .map(String::from);
        for (configured, has_ca, taken) in [
            ("https://a", true, "https://b"),
            ("http://127.0.0.1:1", false, "http://127.0.0.1:2"),
        ] {
            let mut processes = Processes::new(&[configured.into()], has_ca);
            processes.learn(&offered);
            assert_eq!(processes.distinct(), [configured, taken]);
        }
    }
}
