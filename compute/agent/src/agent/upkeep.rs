//! Periodic tasks: detecting state changes of domains, and limiting the size of console logs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{MissedTickBehavior, interval};
use uuid::Uuid;

use super::Agent;
use crate::driver::Domain;
use crate::{blocking, console};

/// How often to look whether a domain changed.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How often consoles are looked after.
const TIDY_EVERY: Duration = Duration::from_secs(5);

/// Tells machines that their domains changed.
pub(super) async fn watch_domains(agent: Arc<Agent>) {
    let mut before: BTreeMap<Uuid, Domain> = BTreeMap::new();
    let mut answers = true;
    let mut ticks = interval(LOOK_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let driver = Arc::clone(&agent.host.driver);
        match blocking(move || driver.list()).await {
            Ok(domains) => {
                let now: BTreeMap<Uuid, Domain> = domains.into_iter().map(|domain| (domain.id, domain)).collect();
                for id in before.keys().chain(now.keys()) {
                    if before.get(id) != now.get(id) {
                        agent.changed(*id, now.get(id));
                    }
                }
                agent.forget_removed(&now).await;
                before = now;
                answers = true;
            }
            Err(error) => {
                if answers {
                    tracing::warn!(%error, "VMs keep running, but cannot be changed until libvirt responds");
                }
                answers = false;
            }
        }
    }
}

/// Keeps logs within their bounds, and the lease renewed.
pub(super) async fn tidy(agent: Arc<Agent>) {
    let mut ticks = interval(TIDY_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let host = Arc::clone(&agent.host);
        blocking(move || {
            if let Err(error) = host.supervise_lease() {
                tracing::warn!(%error, "cannot start the process that renews the lease");
            }
            for id in host.folder.machine_ids().unwrap_or_default() {
                let machine = host.folder.machine(id);
                if let Err(error) = console::trim(&machine.console(), &machine.console_before()) {
                    tracing::warn!(machine = %id, %error, "cannot truncate a console log");
                }
            }
        })
        .await;
    }
}

impl Agent {
    fn changed(&self, id: Uuid, domain: Option<&Domain>) {
        if let Some(handle) = self.machines().get(&id) {
            handle.news.notify_one();
        }
        if let (Some(stranger), Some(domain)) = (self.strangers().get_mut(&id), domain) {
            stranger.power = domain.power;
        }
    }

    /// A machine that nobody knew is gone once somebody has removed its domain and its files.
    async fn forget_removed(&self, domains: &BTreeMap<Uuid, Domain>) {
        if self.strangers().is_empty() {
            return;
        }
        let host = Arc::clone(&self.host);
        if let Ok(folders) = blocking(move || host.folder.machine_ids()).await {
            self.strangers()
                .retain(|id, _| domains.contains_key(id) || folders.contains(id));
        }
    }
}
