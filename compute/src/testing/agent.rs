//! A simulated agent that applies its desired state immediately, through the same endpoints as a real one.

use std::collections::BTreeMap;

use axum::Router;
use axum::body::{Body, to_bytes};
use compute_protocol::migration::{Migration, Role, Stage};
use compute_protocol::{
    ANSWER_PATH, Answer, Event, Machine, POLL_PATH, Poll, Power, REPORT_PATH, Reply, Report, Room, State, Step,
    StepKind, StopCause, Verdict, VirtType, VolumeState, Wanted,
};
use http::{Request, StatusCode};
use openstack::Known;
use serde::Serialize;
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};
use tower::ServiceExt;
use uuid::Uuid;

use super::World;

pub(crate) struct Agent {
    pub(crate) name: String,
    pub(crate) key: String,
    pub(crate) id: Uuid,
    pub(crate) revision: u64,
    pub(crate) room: Room,
    pub(crate) features: Vec<String>,
    pub(crate) statistics: Option<compute_protocol::HostStatistics>,
    /// What it has and knows nothing of.
    pub(crate) unknown: Vec<Uuid>,
    /// What its polls say that it has.
    pub(crate) observed: Vec<compute_protocol::Observed>,
    /// What it was told last of each machine that it has.
    pub(crate) machines: BTreeMap<Uuid, Machine>,
    /// What runs, and in which generation.
    pub(crate) running: BTreeMap<Uuid, u64>,
    router: Router,
}

impl World {
    /// A new host with room for so many machines of the smallest flavor. It has not polled yet.
    pub(crate) async fn host(&self, name: &str, machines: u64) -> Agent {
        let key = hex::encode(Sha256::digest(name));
        let hash = hex::encode(Sha256::digest(&key));
        self.compute.add_host(name, &hash).await.expect("it is added");
        Agent {
            name: name.to_owned(),
            key,
            id: Uuid::new_v4(),
            revision: 0,
            room: Room {
                vcpus: 64,
                memory_mib: machines * 512,
                disk_gib: 1000,
                virt: VirtType::Qemu,
            },
            features: vec![
                compute_protocol::plan::FEATURE.into(),
                compute_protocol::VOLUMES_FEATURE.into(),
                compute_protocol::DEVICES_FEATURE.into(),
                compute_protocol::ACTIONS_FEATURE.into(),
            ],
            statistics: None,
            unknown: Vec::new(),
            observed: Vec::new(),
            machines: BTreeMap::new(),
            running: BTreeMap::new(),
            router: self.router.clone(),
        }
    }
}

impl Agent {
    /// Sends a request as it is.
    pub(crate) async fn knock(&self, request: Request<Body>) -> StatusCode {
        self.router.clone().oneshot(request).await.expect("it answers").status()
    }

    pub(crate) async fn send<T: DeserializeOwned>(
        &self,
        path: &str,
        message: &impl Serialize,
    ) -> Result<T, StatusCode> {
        let body = serde_json::to_vec(message).expect("it is written");
        let request = Request::post(path)
            .header("authorization", format!("Bearer {}:{}", self.name, self.key))
            .body(Body::from(body));
        let response = self
            .router
            .clone()
            .oneshot(request.expect("a request"))
            .await
            .expect("it answers");
        if !response.status().is_success() {
            return Err(response.status());
        }
        assert!(
            response.extensions().get::<Known>().is_some(),
            "its host is no stranger"
        );
        let bytes = to_bytes(response.into_body(), 64 << 20).await.expect("a body");
        let bytes = if bytes.is_empty() {
            b"null".to_vec()
        } else {
            bytes.to_vec()
        };
        Ok(serde_json::from_slice(&bytes).expect("it is read"))
    }

    /// One poll; it is held while there is nothing new.
    pub(crate) async fn poll(&mut self) -> State {
        let poll = Poll {
            agent: self.id,
            revision: self.revision,
            room: self.room,
            features: self.features.clone(),
            machines: self.observed.clone(),
            unknown: self.unknown.clone(),
            statistics: self.statistics.clone(),
            heard: Vec::new(),
        };
        let state: State = self.send(POLL_PATH, &poll).await.expect("it is answered");
        let anew = state.revision == 0;
        assert!(anew || state.revision >= self.revision, "revisions only grow");
        self.revision = state.revision;
        for machine in &state.machines {
            self.machines.insert(machine.id, machine.clone());
        }
        state
    }

    pub(crate) async fn report(&self, machine: &Machine, event: Event) -> Verdict {
        let step = Step {
            kind: StepKind::Start,
            began_ms: 1_700_000_000_000,
            ended_ms: 1_700_000_000_001,
            error: None,
        };
        let report = Report {
            agent: self.id,
            machine: machine.id,
            generation: machine.generation,
            event,
            reboots: machine.reboots,
            steps: vec![step],
            names: Vec::new(),
        };
        self.send(REPORT_PATH, &report).await.expect("it is answered")
    }

    /// Makes one machine as it should be. Answers whether it was told no.
    pub(crate) async fn make(&mut self, machine: &Machine) -> bool {
        if let Some(policy) = machine.lease {
            self.report(
                machine,
                Event::Leased {
                    policy,
                    revision: machine.revision,
                },
            )
            .await;
        }
        if let Some(Migration { id, role, is_live, .. }) = machine.migration {
            let event = match role {
                Role::Source => Event::Migration { id, stage: Stage::Sent },
                Role::Destination => Event::Migration {
                    id,
                    stage: Stage::Received,
                },
                _ => Event::OperationDone {
                    id,
                    power: if is_live { Power::Running } else { Power::Stopped },
                },
            };
            return self.report(machine, event).await.accepted;
        }
        if let Some(operation) = &machine.operation {
            self.running.remove(&machine.id);
            let power = match machine.wanted {
                Wanted::Running => Power::Running,
                Wanted::Paused => Power::Paused,
                _ => Power::Stopped,
            };
            self.running
                .extend((power != Power::Stopped).then_some((machine.id, machine.generation)));
            return self
                .report(
                    machine,
                    Event::OperationDone {
                        id: operation.id,
                        power,
                    },
                )
                .await
                .accepted;
        }
        for volume in machine
            .volumes
            .iter()
            .filter(|_| machine.keeps_disk && machine.wanted != Wanted::Deleted)
        {
            let attachment = volume.attachment;
            match volume.state {
                VolumeState::Attaching => self.report(machine, Event::VolumeAttached { attachment }).await,
                VolumeState::Detaching => self.report(machine, Event::VolumeDetached { attachment }).await,
                VolumeState::Attached => continue,
            };
        }
        match machine.wanted {
            Wanted::Paused => self.report(machine, Event::Paused).await.accepted,
            Wanted::Suspended => {
                self.running.remove(&machine.id);
                self.report(machine, Event::Suspended).await.accepted
            }
            Wanted::Evacuated => {
                self.running.remove(&machine.id);
                self.report(machine, Event::Evacuated).await.accepted
            }
            Wanted::Running => {
                if !self.report(machine, Event::Starting).await.accepted {
                    return false;
                }
                self.running.insert(machine.id, machine.generation);
                self.report(machine, Event::Running).await.accepted
            }
            Wanted::Stopped => {
                self.running.remove(&machine.id);
                let cause = StopCause::Wanted;
                self.report(machine, Event::Stopped { cause }).await.accepted
            }
            Wanted::Deleted => {
                self.running.remove(&machine.id);
                let accepted = self.report(machine, Event::Deleted).await.accepted;
                if accepted {
                    self.machines.remove(&machine.id);
                }
                accepted
            }
            Wanted::Other => false,
        }
    }

    /// Polls once and makes everything new as it should be; answers every question with `READY`.
    pub(crate) async fn step(&mut self) {
        let state = self.poll().await;
        for question in &state.questions {
            let answer = Answer {
                question: question.id,
                reply: Reply::Console {
                    text: "\u{1b}READY\n".into(),
                },
            };
            self.send::<()>(ANSWER_PATH, &answer).await.expect("it is taken");
        }
        for machine in &state.machines {
            self.make(machine).await;
        }
    }

    /// Does so for ever.
    pub(crate) async fn run(mut self) {
        loop {
            self.step().await;
        }
    }
}
