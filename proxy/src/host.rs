//! Extracts the part of a `Host` header before a configured domain: a bucket for S3 (virtual-hosted style), an account or a
//! container for Swift.

/// The domains whose subdomains are names.
#[derive(Clone, Debug, Default)]
pub(crate) struct Domains(Vec<String>);

impl Domains {
    /// Domains without port; longer ones win over their own suffixes.
    pub(crate) fn new(domains: &[String]) -> Self {
        let mut domains: Vec<String> = domains.iter().map(|domain| domain.to_ascii_lowercase()).collect();
        domains.sort_by_key(|domain| std::cmp::Reverse(domain.len()));
        Self(domains)
    }

    /// The name of `name.domain[:port]`; `None` for the domain itself and for any other host (path style).
    pub(crate) fn name<'a>(&self, host: &'a str) -> Option<&'a str> {
        let name = without_port(host);
        for domain in &self.0 {
            let Some(at) = name.len().checked_sub(domain.len()) else {
                continue;
            };
            let Some((front, end)) = name.split_at_checked(at) else {
                continue;
            };
            if !end.eq_ignore_ascii_case(domain) {
                continue;
            }
            if front.is_empty() {
                return None;
            }
            if let Some(name) = front.strip_suffix('.') {
                return (!name.is_empty()).then_some(name);
            }
        }
        None
    }
}

pub(crate) fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|b| b.is_ascii_digit()) && !name.ends_with(':') => name,
        _ => host,
    }
}

#[cfg(test)]
#[path = "host_tests.rs"]
mod tests;
