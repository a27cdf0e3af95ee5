use clock::SystemClock;
use compute_protocol::{Reboots, VirtType};
use tokio::sync::watch;

use super::*;
use crate::compute_client::Transport;
use crate::driver::memory::Memory;
use crate::networks::{Support, memory};
use crate::wishes::machine;

/// An agent that asks nobody, and does nothing with its machines.
async fn agent(place: &Path) -> Arc<Agent> {
    Agent::new(host(place, Arc::default()))
        .await
        .expect("the host can be asked")
}

pub(crate) fn host(place: &Path, driver: Arc<Memory>) -> Arc<Host> {
    let transport = Transport::new(None).expect("it needs no authority");
    let folder = DataFolder::open(place).expect("it can be made");
    let clock = Arc::new(SystemClock);
    let images = Images::open(folder.clone(), transport.clone(), clock.clone(), None, 0).expect("it can be read");
    Host::new(Parts {
        folder,
        driver,
        networks: Networks::new(Arc::new(memory::Memory::new(Arc::default())), Support::default()),
        images,
        relays: Relays::new(place.into(), "false".into(), None),
        client: ComputeClient::new(transport, "h", "key", Vec::new()),
        clock,
        agent: Uuid::from_u128(1),
        room: Room {
            vcpus: 4,
            memory_mib: 4096,
            disk_gib: 100,
            virt: VirtType::Qemu,
        },
        features: Vec::new(),
        qemu_user: None,
    })
}

fn told(revision: u64, number: u8, name: &str) -> State {
    let machine = Machine {
        revision,
        wanted: Wanted::Other,
        name: name.into(),
        ..machine(number)
    };
    State {
        revision,
        machines: vec![machine],
        ..State::default()
    }
}

#[tokio::test]
async fn an_older_state_is_taken_only_after_the_records_were_restored() {
    let place = tempfile::tempdir().expect("a folder");
    let agent = agent(place.path()).await;
    let name = || {
        let machines = agent.machines();
        let known = machines.values().next().expect("it has one").wish.borrow();
        known.name.clone()
    };
    agent.take(&told(9, 1, "new"));
    agent.take(&told(3, 1, "late"));
    assert_eq!(name(), "new");
    let anew = State {
        more: true,
        ..State::default()
    };
    agent.take(&anew);
    agent.take(&told(3, 1, "restored"));
    assert_eq!(name(), "restored");
}

#[tokio::test]
async fn a_copy_that_was_reported_as_removed_is_forgotten() {
    let place = tempfile::tempdir().unwrap();
    let agent = agent(place.path()).await;
    agent.take(&told(1, 1, "copy"));
    let copy = Machine {
        wanted: Wanted::Evacuated,
        ..machine(1)
    };
    // Its task has ended.
    agent.machines().get_mut(&machine(1).id).unwrap().wish = watch::channel(Arc::new(copy)).0;
    agent.take(&told(2, 2, "other"));
    assert_eq!(agent.machines().len(), 1);
}

#[tokio::test]
async fn a_machine_that_restored_records_lack_is_unknown() {
    let place = tempfile::tempdir().expect("a folder");
    let agent = agent(place.path()).await;
    let both = [told(8, 1, "one"), told(9, 2, "two")];
    both.iter().for_each(|state| agent.take(state));
    // Their tasks have seen what is there of them.
    for (id, handle) in &mut *agent.machines() {
        handle.observed = watch::channel(Observed {
            id: *id,
            generation: 1,
            power: Power::Running,
            reboots: Reboots::default(),
        })
        .1;
    }
    let unknown = || agent.observed().1;
    assert_eq!(unknown(), Vec::<Uuid>::new());
    let anew = State {
        more: true,
        ..State::default()
    };
    agent.take(&anew);
    assert_eq!(unknown(), Vec::<Uuid>::new(), "not all were named yet");
    agent.take(&told(3, 1, "one"));
    assert_eq!(unknown(), [machine(2).id]);
}

#[tokio::test]
async fn a_message_from_the_broker_replaces_a_held_poll() {
    use tokio::io::{AsyncBufReadExt, BufReader};

    for message in [broker::Message::Wake { revision: 1 }, broker::Message::Refresh] {
        let place = tempfile::tempdir().unwrap();
        let agent = agent(place.path()).await;
        let service = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let polling = tokio::spawn(poll::poll(
            agent.clone(),
            format!("http://{}", service.local_addr().unwrap()),
        ));
        let mut held = Vec::new();
        for query in ["", "?wait=0"] {
            let mut request = BufReader::new(service.accept().await.unwrap().0).lines();
            assert_eq!(
                request.next_line().await.unwrap().unwrap(),
                format!("POST /agent/v1/poll{query} HTTP/1.1")
            );
            held.push(request);
            agent.receive(message, "h", &tokio::sync::mpsc::channel(1).0);
        }
        polling.abort();
    }
}
