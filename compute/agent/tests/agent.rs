//! Tests of the whole agent except libvirt and networking: real polls against a mock compute service, with in-memory VMs.

#[cfg(test)]
mod actions;
mod compute_service;
mod image_formats;
mod joining;
mod metadata;
mod networks;
mod snapshots;

use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use std::time::Duration;

use clock::SystemClock;
use compute_protocol::{
    DiskFormat, Event, Firmware, Hardware, Image, Machine, Power, Reboots, Reply, Room, StepKind, StopCause, VirtType,
    Wanted,
};
use compute_service::wishes::{machine, network};
use compute_service::{ComputeService, HOST, KEY, PATIENCE};
use datapath::tap;
use halo_agent::agent::{Agent, Host, Parts};
use halo_agent::compute_client::{ComputeClient, Transport};
use halo_agent::data_folder::DataFolder;
use halo_agent::driver::Driver;
use halo_agent::driver::memory::Memory;
use halo_agent::ending::{Ended, SHUT_DOWN_MAX, end_all};
use halo_agent::images::{Images, Kept};
use halo_agent::networks::{Networks, Support, memory};
use halo_agent::reconcile::{OffCause, Phase};
use halo_agent::relays::Relays;
use sha2::{Digest, Sha256};
use tokio::runtime::Runtime;
use uuid::Uuid;

/// Waits for something on the host, of which the service hears nothing.
async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    const PAUSE: Duration = Duration::from_millis(10);
    for _ in 0..PATIENCE.as_millis() / PAUSE.as_millis() {
        if holds().await {
            return;
        }
        tokio::time::sleep(PAUSE).await;
    }
    panic!("{what}: it never happened");
}

/// A host that outlives its agents.
struct Site {
    service: ComputeService,
    /// Where the service's processes are.
    processes: Vec<String>,
    driver: Arc<Memory>,
    networks: Arc<memory::Memory>,
    support: Support,
    place: tempfile::TempDir,
}

impl Site {
    async fn new() -> Self {
        let service = ComputeService::start().await;
        service.rows().networks.push(network(7));
        let driver = Arc::default();
        Self {
            processes: vec![service.url.clone()],
            service,
            networks: Arc::new(memory::Memory::new(Arc::clone(&driver))),
            driver,
            support: Support::default(),
            place: tempfile::tempdir().expect("a folder"),
        }
    }

    /// Starts an agent in a runtime of its own, so that it can be killed at any moment.
    fn agent(&self) -> Killable {
        let transport = Transport::new(None).expect("it needs no authority");
        let folder = DataFolder::open(self.place.path()).expect("it can be made");
        let clock = Arc::new(SystemClock);
        let images = Images::open(folder.clone(), transport.clone(), clock.clone(), None, 0).expect("it can be read");
        let host = Host::new(Parts {
            folder,
            driver: self.driver.clone(),
            networks: Networks::new(self.networks.clone(), self.support.clone()),
            images,
            relays: Relays::new(
                self.place.path().join("run"),
                env!("CARGO_BIN_EXE_halo-agent").into(),
                None,
            ),
            client: ComputeClient::new(transport, HOST, KEY, self.processes.clone()),
            clock,
            agent: Uuid::from_u128(clock::Rng::u128(&clock::SystemRng)),
            room: Room {
                vcpus: 4,
                memory_mib: 4096,
                disk_gib: 100,
                virt: VirtType::Qemu,
            },
            features: Vec::new(),
            qemu_user: None,
        });
        let runtime = Runtime::new().expect("threads can be started");
        runtime.spawn(async { Agent::new(host).await.expect("the host can be asked").run().await });
        Killable(Some(runtime))
    }

    /// Machine `number` on a small raw image.
    fn machine(&self, number: u8) -> Machine {
        let mut machine = machine(number);
        self.service.image(&mut machine, DiskFormat::Raw, vec![0x90; 70_000]);
        machine
    }

    /// Machine 1, once it runs.
    async fn running(&self) -> Machine {
        let wish = self.machine(1);
        self.service.want(wish.clone());
        self.service.until_told(wish.id, &Event::Running).await;
        wish
    }

    fn planned(&self) -> Vec<compute_protocol::plan::Port> {
        self.networks.state().plan.clone().unwrap_or_default().ports
    }

    fn files(&self, folder: &str) -> Vec<String> {
        let entries = std::fs::read_dir(self.place.path().join(folder)).expect("it is there");
        entries
            .map(|entry| {
                entry
                    .expect("it is there")
                    .file_name()
                    .into_string()
                    .expect("it is text")
            })
            .collect()
    }
}

/// An agent that is killed when this goes.
struct Killable(Option<Runtime>);

impl Drop for Killable {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_machine_starts_once_it_may_and_goes_without_a_trace() {
    let site = Site::new().await;
    let _agent = site.agent();
    let wish = site.machine(1);
    let id = wish.id;
    site.service.want(wish.clone());
    site.service.until_told(id, &Event::Running).await;
    assert_eq!(site.service.rows().events(id), [Event::Starting, Event::Running]);
    let plan = site.driver.plan(id).expect("it is defined");
    assert!(plan.drives[0].backing.as_ref().unwrap().0.exists() && plan.drives.iter().all(|drive| drive.file.exists()));
    assert_eq!(plan.cards[0].tap, tap(wish.ports[0].id));
    assert!(site.networks.state().attached.contains(&wish.ports[0].id));
    let steps: Vec<StepKind> = site
        .service
        .rows()
        .reports
        .iter()
        .flat_map(|report| &report.steps)
        .map(|step| step.kind)
        .collect();
    for kind in [
        StepKind::FetchImage,
        StepKind::MakeDisks,
        StepKind::Define,
        StepKind::Start,
    ] {
        assert!(steps.contains(&kind), "{kind:?} in {steps:?}");
    }

    site.service.edit(id, |row| row.wanted = Wanted::Deleted);
    site.service.until_told(id, &Event::Deleted).await;
    assert_eq!(site.driver.plan(id), None);
    eventually("an empty plan", async || site.planned().is_empty()).await;
    assert!(site.files("machines").is_empty());
    // The cache of this agent keeps nothing that is not used.
    assert!(site.files("images").is_empty(), "{:?}", site.files("images"));
}

#[tokio::test(flavor = "multi_thread")]
async fn many_machines_are_one_fetch() {
    let site = Site::new().await;
    let _agent = site.agent();
    let wishes: Vec<Machine> = (1..=5).map(|number| site.machine(number)).collect();
    for wish in &wishes {
        site.service.want(wish.clone());
    }
    for wish in &wishes {
        site.service.until_told(wish.id, &Event::Running).await;
    }
    assert_eq!(site.service.rows().image_requests, 1);
    assert_eq!(site.files("images").len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_word_nothing_starts() {
    let site = Site::new().await;
    site.service.rows().refuses_starts = Some("it runs elsewhere".into());
    let _agent = site.agent();
    let wish = site.machine(1);
    site.service.want(wish.clone());
    let defined = |_: &_| site.driver.plan(wish.id);
    // Every poll and report wakes this.
    site.service.until("a definition", defined).await;
    assert_eq!(site.driver.starts(wish.id), 0);
    site.service.change(|rows| rows.refuses_starts = None);
    site.service.until_told(wish.id, &Event::Running).await;
    assert_eq!(site.driver.starts(wish.id), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_at_any_moment_a_machine_runs_once() {
    let site = Site::new().await;
    let wish = site.machine(1);
    site.service.want(wish.clone());
    // Killed after each report and poll that it makes, one more every time.
    for reached in 1..=8_usize {
        let agent = site.agent();
        let mut seen = 0;
        let some = |_: &_| {
            seen += 1;
            (seen > reached).then_some(())
        };
        let _ = tokio::time::timeout(std::time::Duration::from_millis(300), site.service.until("a few", some)).await;
        drop(agent);
    }
    let _agent = site.agent();
    site.service.until_told(wish.id, &Event::Running).await;
    assert_eq!(site.driver.starts(wish.id), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_of_the_service_goes_away_and_the_machine_runs_once() {
    let mut site = Site::new().await;
    let (url, process) = site.service.serve().await;
    site.processes.insert(0, url);
    site.service.rows().refuses_starts = Some("not yet".into());
    let _agent = site.agent();
    let wish = site.machine(1);
    site.service.want(wish.clone());
    site.service.until("a definition", |_| site.driver.plan(wish.id)).await;
    process.notify_one();
    site.service.change(|rows| rows.refuses_starts = None);
    site.service.until_told(wish.id, &Event::Running).await;
    site.service.edit(wish.id, |row| row.wanted = Wanted::Stopped);
    let cause = StopCause::Wanted;
    site.service.until_told(wish.id, &Event::Stopped { cause }).await;
    assert_eq!(site.driver.starts(wish.id), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_row_destroys_nothing() {
    let site = Site::new().await;
    let agent = site.agent();
    let wish = site.running().await;
    drop(agent);
    site.service.change(|rows| rows.machines.clear());
    let other = site.machine(2);
    site.service.want(other.clone());
    let _agent = site.agent();
    site.service.until_told(other.id, &Event::Running).await;
    let unknown = |rows: &compute_service::Rows| {
        let poll = rows.last_poll.as_ref()?;
        (poll.unknown == [wish.id]).then(|| poll.machines.clone())
    };
    // It is told at the next poll.
    site.service.edit(other.id, |row| row.name = "renamed".into());
    let machines = site.service.until("an unknown machine", unknown).await;
    let left = machines
        .iter()
        .find(|machine| machine.id == wish.id)
        .expect("it is observed");
    assert_eq!(left.power, Power::Running);

    // Somebody removes it by hand.
    site.driver.undefine(wish.id).expect("it answers");
    std::fs::remove_dir_all(site.place.path().join("machines").join(wish.id.to_string())).expect("it is there");
    let mut looks = 1..=100;
    let forgotten = |rows: &compute_service::Rows| rows.last_poll.as_ref()?.unknown.is_empty().then_some(());
    while tokio::time::timeout(
        Duration::from_millis(100),
        site.service.until("nobody unknown", forgotten),
    )
    .await
    .is_err()
    {
        let look = looks.next().expect("it is told no more");
        site.service.edit(other.id, |row| row.name = format!("renamed {look}"));
    }
}

/// It was placed elsewhere and comes back, while the task that cleared it away waits for an answer.
#[tokio::test(flavor = "multi_thread")]
async fn a_machine_that_comes_back_while_it_goes_is_not_forgotten() {
    let site = Site::new().await;
    let _agent = site.agent();
    let (wish, other) = (site.machine(1), site.machine(2));
    site.service.rows().wants_again = true;
    site.service.want(Machine {
        wanted: Wanted::Deleted,
        ..wish.clone()
    });
    site.service.until_told(wish.id, &Event::Deleted).await;
    site.service.want(other.clone());
    site.service.until_told(other.id, &Event::Running).await;
    // Whatever the agent is told next reminds it.
    site.service.edit(other.id, |row| row.name = "renamed".into());
    site.service.until_told(wish.id, &Event::Running).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_machine_is_not_gone_while_its_disk_is_not_mounted() {
    let site = Site::new().await;
    let _agent = site.agent();
    let (wish, other) = (site.machine(1), site.machine(2));
    let (mounted, away) = (site.place.path().join("machines"), site.place.path().join("away"));
    site.service
        .until("a poll", |rows| rows.last_poll.is_some().then_some(()))
        .await;
    std::fs::create_dir(mounted.join(wish.id.to_string())).expect("it can be made");
    std::fs::rename(&mounted, &away).expect("it is there");
    site.service.want(Machine {
        wanted: Wanted::Deleted,
        ..wish.clone()
    });
    site.service.want(other.clone());
    let told = site.service.until_told(wish.id, &Event::Deleted);
    let told = tokio::time::timeout(Duration::from_millis(500), told).await;
    assert!(told.is_err() && !mounted.exists(), "{:?}", site.service.rows().reports);
    std::fs::rename(&away, &mounted).expect("it is there");
    site.service.until_told(wish.id, &Event::Deleted).await;
    site.service.until_told(other.id, &Event::Running).await;
    assert_eq!(site.files("machines"), [other.id.to_string()]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_that_cannot_be_read_holds_up_no_other_machine() {
    let site = Site::new().await;
    let damage = |id: Uuid| {
        let folder = site.place.path().join("machines").join(id.to_string());
        std::fs::create_dir_all(&folder).expect("it can be made");
        std::fs::write(folder.join("record.json"), "").expect("it can be written");
    };
    damage(Uuid::from_u128(9));
    let agent = site.agent();
    let wish = site.running().await;
    drop(agent);
    damage(wish.id);
    let folder = DataFolder::open(site.place.path()).expect("it is there");
    let ended = end_all(&folder, &*site.driver, &*site.networks, SHUT_DOWN_MAX).expect("it ends");
    assert_eq!((ended.shut_down, ended.ended), (1, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guest_that_ends_stays_off_until_it_is_wanted_again() {
    let site = Site::new().await;
    let _agent = site.agent();
    let id = site.running().await.id;
    for (off, cause) in [
        (OffCause::Shutdown, StopCause::Guest),
        (OffCause::Broken, StopCause::Crashed),
    ] {
        let starts = site.driver.starts(id);
        site.driver.end(id, off);
        site.service.until_told(id, &Event::Stopped { cause }).await;
        assert_eq!(site.driver.starts(id), starts);
        site.service.edit(id, |row| row.wanted = Wanted::Running);
        site.service.until_told(id, &Event::Running).await;
        assert_eq!(site.driver.starts(id), starts + 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reboots_are_counted_on_both_sides() {
    let site = Site::new().await;
    let _agent = site.agent();
    let id = site.running().await.id;
    for reboots in [Reboots { soft: 0, hard: 2 }, Reboots { soft: 1, hard: 2 }] {
        site.service.edit(id, |row| row.reboots = reboots);
        let done = |rows: &compute_service::Rows| {
            let last = rows.reports.last()?;
            (last.event == Event::Running && last.reboots == reboots).then_some(())
        };
        site.service.until("a reboot", done).await;
    }
    // Two that were wanted together are one.
    assert_eq!((site.driver.resets(id), site.driver.starts(id)), (1, 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hard_reboot_gives_a_vm_of_release_0_2_its_new_devices() {
    let site = Site::new().await;
    let agent = site.agent();
    let id = site.running().await.id;
    let folder = DataFolder::open(site.place.path()).expect("it is there").machine(id);
    let read = || folder.record().expect("it can be read").expect("it is there");
    while read().phase != Phase::Running {
        tokio::task::yield_now().await;
    }
    drop(agent);
    let mut record = read();
    record.devices = 0;
    folder.keep(&record).expect("it is written");
    let _agent = site.agent();
    for (hard, resets) in [(1, 0), (2, 1)] {
        site.service.edit(id, |row| row.reboots.hard = hard);
        let rebooted = |rows: &compute_service::Rows| {
            let last = rows.reports.last()?;
            (last.event == Event::Running && last.reboots.hard == hard).then_some(())
        };
        site.service.until("a reboot", rebooted).await;
        assert_eq!((site.driver.resets(id), site.driver.starts(id)), (resets, 2));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_vm_keeps_the_hardware_of_its_first_boot() {
    let uefi = Hardware {
        firmware: Firmware::Uefi,
        ..Hardware::default()
    };
    // A compute process of release 0.2 sends the default, before or after a newer one.
    for (first, later) in [(uefi, Hardware::default()), (Hardware::default(), uefi)] {
        let site = Site::new().await;
        let agent = site.agent();
        let mut wish = site.machine(1);
        wish.hardware = first;
        site.service.want(wish.clone());
        site.service.until_told(wish.id, &Event::Running).await;
        site.service.edit(wish.id, |row| row.wanted = Wanted::Stopped);
        let cause = StopCause::Wanted;
        site.service.until_told(wish.id, &Event::Stopped { cause }).await;
        drop(agent);
        site.service
            .edit(wish.id, |row| (row.wanted, row.hardware) = (Wanted::Running, later));
        let _agent = site.agent();
        site.service.until_told(wish.id, &Event::Running).await;
        assert_eq!(site.driver.starts(wish.id), 2);
        assert_eq!(site.driver.plan(wish.id).expect("it is defined").hardware, first);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paused_guest_goes_on_by_a_hard_reboot_and_when_there_is_room() {
    let site = Site::new().await;
    let _agent = site.agent();
    let id = site.running().await.id;
    site.driver.pause(id, false);
    let reboots = Reboots { soft: 0, hard: 1 };
    site.service.edit(id, |row| row.reboots = reboots);
    let rebooted = |rows: &compute_service::Rows| {
        let last = rows.reports.last()?;
        (last.event == Event::Running && last.reboots == reboots).then_some(())
    };
    site.service.until("a reboot", rebooted).await;
    assert_eq!((site.driver.resets(id), site.driver.starts(id)), (1, 1));

    site.driver.pause(id, true);
    let mut looks = 1..=100;
    while site.driver.find(id).expect("it answers").expect("it is there").power != Power::Running {
        looks.next().expect("it does not go on");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// A full disk, as far as the record goes.
#[tokio::test(flavor = "multi_thread")]
async fn a_machine_stops_and_reboots_where_its_record_cannot_be_written() {
    let site = Site::new().await;
    let _agent = site.agent();
    let id = site.running().await.id;
    let in_the_way = site
        .place
        .path()
        .join("machines")
        .join(id.to_string())
        .join("record.part");
    // What was told last may still be on its way to the record.
    while std::fs::create_dir(&in_the_way).is_err() {
        tokio::task::yield_now().await;
    }
    let reboots = Reboots { soft: 0, hard: 1 };
    site.service.edit(id, |row| row.reboots = reboots);
    let rebooted = |rows: &compute_service::Rows| {
        let last = rows.reports.last()?;
        (last.event == Event::Running && last.reboots == reboots).then_some(())
    };
    site.service.until("a reboot", rebooted).await;
    assert_eq!(site.driver.resets(id), 1);
    site.service.edit(id, |row| row.wanted = Wanted::Stopped);
    let cause = StopCause::Wanted;
    site.service.until_told(id, &Event::Stopped { cause }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_cannot_run_says_why_and_is_tried_again_when_asked() {
    let site = Site::new().await;
    let _agent = site.agent();
    let mut wrong = site.machine(1);
    site.service.image(&mut wrong, DiskFormat::Qcow2, vec![7; 40_000]);
    let mut gone = site.machine(3);
    gone.image.url = format!("{}/v2/images/{}/file", site.service.url, Uuid::nil());
    gone.image.digest = "cd".repeat(64);
    for (wish, word) in [(&wrong, "refused"), (&gone, "does not exist")] {
        site.service.want(wish.clone());
        let failed = |rows: &compute_service::Rows| match rows.events(wish.id).last() {
            Some(Event::Failed { reason, again: false }) => Some(reason.clone()),
            _ => None,
        };
        let reason = site.service.until("a failure", failed).await;
        assert!(reason.contains(word), "{reason}");
        assert_eq!(site.driver.starts(wish.id), 0);
    }
    site.driver.refuse_starts(true);
    let wish = site.machine(4);
    site.service.want(wish.clone());
    let failed = |rows: &compute_service::Rows| {
        let last = rows.reports.last()?.clone();
        let Event::Failed { reason, again: true } = last.event else {
            return None;
        };
        Some((reason, last.steps.into_iter().filter_map(|step| step.error).collect()))
    };
    // Its user reads what to do, and only operators what the host's programs say.
    let (reason, errors): (String, Vec<String>) = site.service.until("a failure", failed).await;
    assert!(
        reason.starts_with("the host could not start the VM; a hard reboot tries again"),
        "{reason}"
    );
    assert_eq!(errors, ["libvirt returned an error: no memory is left"]);
    site.driver.refuse_starts(false);
    site.service.edit(wish.id, |row| row.generation = 2);
    site.service.until_told(wish.id, &Event::Running).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ended_ticket_is_replaced() {
    let site = Site::new().await;
    site.service.rows().ended_tickets.insert("ticket-1".into());
    let _agent = site.agent();
    let wish = site.machine(1);
    site.service.want(wish.clone());
    site.service
        .until("a request", |rows| (rows.image_requests > 0).then_some(()))
        .await;
    // The row is the same: only a poll from the beginning brings the new ticket.
    site.service.change(|rows| {
        let row = rows.machines.get_mut(&wish.id).expect("it is wanted");
        row.image.ticket = "ticket-2".into();
    });
    site.service.until_told(wish.id, &Event::Running).await;
}

/// Each state brings another ticket, and none is ever good.
#[tokio::test(flavor = "multi_thread")]
async fn tickets_that_are_never_good_are_given_up() {
    let site = Site::new().await;
    site.service.rows().clocks_differ = true;
    let _agent = site.agent();
    let wish = site.machine(1);
    site.service.want(wish.clone());
    let mut before = 0;
    for generation in [1, 2] {
        site.service.edit(wish.id, |row| row.generation = generation);
        let failed = |rows: &compute_service::Rows| {
            let last = rows.reports.last().filter(|report| report.generation == generation)?;
            matches!(last.event, Event::Failed { again: true, .. }).then_some(rows.image_requests)
        };
        let requests = site.service.until("a failure", failed).await;
        // Every try has as many attempts.
        assert!(requests - before >= 6, "{before} {requests}");
        before = requests;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn machines_go_on_while_the_service_is_away() {
    let site = Site::new().await;
    let _agent = site.agent();
    let (first, second) = (site.machine(1), site.machine(2));
    site.service.want(first.clone());
    site.service.until_told(first.id, &Event::Running).await;
    site.service.change(|rows| rows.away = true);
    site.service.want(second.clone());
    site.driver.set_away(true);
    site.driver.set_away(false);
    site.service.change(|rows| rows.away = false);
    site.service.until_told(second.id, &Event::Running).await;
    assert_eq!(site.driver.starts(first.id), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_console_is_read_from_far() {
    let site = Site::new().await;
    let _agent = site.agent();
    let wish = site.running().await;
    let console = site.driver.plan(wish.id).expect("it is defined").console;
    std::fs::write(console, "one\ntwo\nREADY\n").expect("it can be written");
    let text = |text: &str| Reply::Console { text: text.into() };
    assert_eq!(site.service.console(wish.id, None).await, text("one\ntwo\nREADY\n"));
    assert_eq!(site.service.console(wish.id, Some(1)).await, text("READY\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn what_was_ended_with_its_host_comes_back() {
    let site = Site::new().await;
    let agent = site.agent();
    let wishes = [site.machine(1), site.machine(2), site.machine(3)];
    for wish in &wishes {
        site.service.want(wish.clone());
        site.service.until_told(wish.id, &Event::Running).await;
    }
    let [_, deaf, ended_itself] = wishes.each_ref().map(|wish| wish.id);
    site.driver.end(ended_itself, OffCause::Shutdown);
    let cause = StopCause::Guest;
    site.service.until_told(ended_itself, &Event::Stopped { cause }).await;
    drop(agent);
    site.driver.deafen(deaf);
    let reports = site.service.rows().reports.len();
    let folder = DataFolder::open(site.place.path()).expect("it can be made");
    let patience = Duration::from_millis(300);
    let ended = end_all(&folder, &*site.driver, &*site.networks, patience).expect("it ends them");
    assert_eq!(ended, Ended { shut_down: 1, ended: 1 });
    assert!(wishes.iter().all(|wish| site.driver.plan(wish.id).is_none()));
    assert_eq!(site.networks.state().plan, None);
    assert_eq!(site.service.rows().reports.len(), reports, "nobody is told");

    let _agent = site.agent();
    for wish in &wishes[..2] {
        let again = |rows: &compute_service::Rows| {
            let reports = rows.reports.iter().filter(|report| report.machine == wish.id);
            (reports.filter(|report| report.event == Event::Running).count() == 2).then_some(())
        };
        site.service.until("it runs again", again).await;
    }
    assert!(site.driver.plan(ended_itself).is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn images_that_nobody_uses_give_way_to_a_new_one() {
    let site = Site::new().await;
    let folder = DataFolder::open(site.place.path()).expect("it can be made");
    let transport = Transport::new(None).expect("it needs no authority");
    let images = Images::open(folder, transport, Arc::new(SystemClock), None, u64::MAX).expect("it can be read");
    let idle = images.get(&site.machine(1).image).await.expect("it is whole");
    let path = images.path(&idle.kept);
    drop(idle);
    // Nothing but a hole, and larger than what is missing.
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).expect("it is ours");
    let file = std::fs::File::options().write(true).open(&path).expect("it is ours");
    file.set_len(4 << 40).expect("holes cost nothing");
    let disk = rustix::fs::statvfs(site.place.path()).expect("it is there");
    let mut wish = site.machine(2);
    site.service.image(&mut wish, DiskFormat::Raw, vec![1; 70_000]);
    wish.image.size = disk.f_bavail * disk.f_frsize + (1 << 40);
    let error = images
        .get(&wish.image)
        .await
        .err()
        .expect("a hole frees nothing")
        .to_string();
    assert!(error.contains("full"), "{error}");
    assert!(site.files("images").is_empty(), "{:?}", site.files("images"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_image_that_arrives_damaged_is_not_kept() {
    let site = Site::new().await;
    let folder = DataFolder::open(site.place.path()).expect("it can be made");
    let transport = Transport::new(None).expect("it needs no authority");
    let images = Images::open(folder, transport, Arc::new(SystemClock), None, u64::MAX).expect("it can be read");
    let good = site.machine(1).image;
    let known_by = |digest: String| Image { digest, ..good.clone() };
    let damages: [(&str, Image); 5] = [
        (
            "longer",
            Image {
                size: good.size - 1,
                ..good.clone()
            },
        ),
        (
            "shorter",
            Image {
                size: good.size + 1,
                ..good.clone()
            },
        ),
        ("digest does not match", known_by("ab".repeat(64))),
        ("digest does not match", known_by("ab".repeat(32))),
        ("cannot verify its type of digest", known_by("ab".repeat(20))),
    ];
    for (word, image) in damages {
        let error = images.get(&image).await.err().expect("it is damaged").to_string();
        assert!(error.contains(word), "{error}");
        assert!(site.files("images").is_empty());
    }
    // The image service says by which digest it knows an image.
    let shorter = known_by(hex::encode(Sha256::digest(vec![0x90; 70_000])));
    for image in [&good, &shorter] {
        let kept = images.get(image).await.expect("it is whole").kept;
        assert_eq!(kept.virtual_size, good.size);
        assert!(kept.file_name().starts_with(&image.digest));
        assert_eq!(Kept::from_file_name(&kept.file_name()), Some(kept));
    }
}
