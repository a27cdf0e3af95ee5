//! Tests of network plans, and of keeping NICs in sync with a VM's ports.

use compute_protocol::{Port, plan};

use super::*;
use crate::compute_service::Rows;

const STOPPED: Event = Event::Stopped {
    cause: StopCause::Wanted,
};

impl Site {
    async fn until_applied(&self, ports: &[Port]) {
        let reported = |rows: &Rows| {
            let applied = rows.plan_requests.last()?.applied.iter().map(|applied| applied.id);
            applied.eq(ports.iter().map(|port| port.id)).then_some(())
        };
        self.service.until("applied ports", reported).await;
    }

    async fn until_error(&self, text: &str) {
        let reported = |rows: &Rows| rows.plan_requests.last()?.error.as_ref()?.contains(text).then_some(());
        self.service.until(text, reported).await;
    }

    async fn until_links(&self, id: Uuid, links: &[(Port, bool)]) {
        eventually("the links", async || {
            let nics = self.driver.nics(id).expect("it is defined").into_iter();
            nics.map(|nic| (nic.mac, nic.up))
                .eq(links.iter().map(|(port, up)| (port.mac, *up)))
        })
        .await;
    }

    async fn until_defined(&self, id: Uuid, nics: usize) {
        eventually("the definition", async || {
            self.driver.defined_nics(id).is_ok_and(|found| found.len() == nics)
        })
        .await;
    }

    fn offers_filters(&self) -> bool {
        let poll = self.service.rows().last_poll.clone();
        poll.expect("it has polled").features.contains(&plan::FEATURE.into())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_vm_waits_for_its_plan_and_its_port_is_applied_while_it_runs() {
    let site = Site::new().await;
    let waiting = site.machine(2);
    site.service.rows().unplanned.insert(waiting.id);
    site.service.want(waiting.clone());
    let _agent = site.agent();
    let other = site.running().await;
    site.until_applied(&other.ports).await;
    site.service.edit(other.id, |row| row.wanted = Wanted::Stopped);
    site.until_applied(&[]).await;
    assert_eq!(site.driver.starts(waiting.id), 0);
    site.service.change(|rows| rows.unplanned.clear());
    site.until_applied(&waiting.ports).await;
    assert!(site.offers_filters());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_plan_is_reported_and_retried() {
    let site = Site::new().await;
    site.networks.state().fault = Some("nft failed ".repeat(200));
    let vm = site.machine(1);
    site.service.want(vm.clone());
    let _agent = site.agent();
    site.until_error("nft failed").await;
    let files = site.place.path().join(format!("machines/{}/metadata.json", vm.id));
    eventually("the VM's files", async || files.exists()).await;
    assert_eq!(site.driver.starts(vm.id), 0);
    site.networks.state().fault = None;
    site.until_applied(&vm.ports).await;
    assert_eq!(site.service.rows().plan_requests.last().unwrap().error, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_host_that_cannot_filter_says_so_and_starts_no_vm() {
    let mut site = Site::new().await;
    site.support.missing.push("install nftables".into());
    let vm = site.machine(1);
    site.service.want(vm.clone());
    let _agent = site.agent();
    site.until_error("install nftables").await;
    let event = site.service.until("a report", |rows| rows.events(vm.id).pop()).await;
    assert!(matches!(event, Event::Failed { .. }), "{event:?}");
    assert!(!site.offers_filters() && site.planned().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_agent_never_reports_working_ports_as_down() {
    let site = Site::new().await;
    let agent = site.agent();
    let vm = site.running().await;
    site.until_applied(&vm.ports).await;
    drop(agent);
    site.networks.state().plan = None;
    site.service.rows().plan_requests.clear();
    let _agent = site.agent();
    let first = site
        .service
        .until("a request", |rows| rows.plan_requests.first().cloned())
        .await;
    assert_eq!((first.applied.len(), first.tunnel_address), (1, None));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_saved_plan_is_unconfirmed_until_the_service_responds() {
    let site = Site::new().await;
    let agent = site.agent();
    let vm = site.running().await;
    site.until_applied(&vm.ports).await;
    drop(agent);
    site.service.rows().away = true;
    site.service.rows().plan_requests.clear();
    site.networks.state().plan = None;
    site.networks.state().announcements = 0;
    let _agent = site.agent();
    eventually("the saved plan", async || site.networks.state().plan.is_some()).await;
    assert!(!site.networks.state().confirmed);
    assert_eq!(site.networks.state().announcements, 0);
    site.service.change(|rows| rows.away = false);
    eventually("the confirmed plan", async || site.networks.state().confirmed).await;
    // A request with the digest would have been held.
    assert_eq!(site.service.rows().plan_requests[0].digest, "");
    eventually("an announcement", async || site.networks.state().announcements > 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_vm_of_an_old_cluster_runs_and_is_filtered_after_the_upgrade() {
    let site = Site::new().await;
    site.service.rows().release_0_2 = true;
    let _agent = site.agent();
    let vm = site.running().await;
    assert_eq!(site.planned()[0].filter, None);
    site.service.rows().release_0_2 = false;
    eventually("a filter", async || site.planned()[0].filter.is_some()).await;
    assert_eq!(site.driver.starts(vm.id), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn nics_follow_the_ports_of_running_and_stopped_vms() {
    let site = Site::new().await;
    let _agent = site.agent();
    let id = site.running().await.id;
    let [first, second] = [1, 2].map(|number| machine(number).ports[0]);
    site.service.edit(id, |row| row.ports.push(second));
    site.until_links(id, &[(first, true), (second, true)]).await;
    assert!(site.networks.state().attached.contains(&second.id));
    site.until_defined(id, 2).await;
    site.service.edit(id, |row| row.ports = vec![second]);
    site.until_links(id, &[(second, true)]).await;
    assert_eq!(site.driver.starts(id), 1);

    site.service.edit(id, |row| row.wanted = Wanted::Stopped);
    site.service.until_told(id, &STOPPED).await;
    site.service.edit(id, |row| row.ports.push(first));
    site.until_defined(id, 2).await;
    site.service.edit(id, |row| row.wanted = Wanted::Running);
    site.until_links(id, &[(second, true), (first, true)]).await;
    let drive = std::fs::read(site.driver.plan(id).unwrap().drives.remove(1).file).unwrap();
    assert!(String::from_utf8_lossy(&drive).contains(&second.mac.to_string()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guest_that_keeps_a_nic_is_cut_off_and_blocks_nothing() {
    let site = Site::new().await;
    let _agent = site.agent();
    let id = site.running().await.id;
    site.driver.deafen(id);
    let [first, second] = [1, 2].map(|number| machine(number).ports[0]);
    site.service.edit(id, |row| row.ports.clear());
    site.until_links(id, &[(first, false)]).await;
    site.service.edit(id, |row| row.ports = vec![second]);
    site.until_links(id, &[(first, false), (second, true)]).await;
    site.service.edit(id, |row| row.ports = vec![first]);
    site.until_links(id, &[(first, true), (second, false)]).await;
    site.service.edit(id, |row| row.wanted = Wanted::Deleted);
    site.service.until_told(id, &Event::Deleted).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_domain_without_a_free_slot_gets_its_nic_at_a_hard_reboot() {
    let site = Site::new().await;
    let _agent = site.agent();
    let id = site.running().await.id;
    site.driver.refuse_plugs();
    let [first, second] = [1, 2].map(|number| machine(number).ports[0]);
    site.service.edit(id, |row| row.ports.push(second));
    site.until_defined(id, 2).await;
    assert_eq!(site.service.rows().events(id), [Event::Starting, Event::Running]);
    site.service.edit(id, |row| row.reboots.hard = 1);
    site.until_links(id, &[(first, true), (second, true)]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn plans_reach_a_busy_datapath() {
    let site = Site::new().await;
    let _agent = site.agent();
    site.running().await;
    tokio::task::block_in_place(|| {
        let _busy = site.networks.state();
        for (number, ports) in [(2, 2), (3, 3)] {
            site.service.want(site.machine(number));
            let arrived = async || site.networks.preview.lock().unwrap().ports.len() == ports;
            tokio::runtime::Handle::current().block_on(eventually("the plan", arrived));
        }
    });
}
