//! Server actions through the API, with simulated agents.

mod backups;
mod ec2;
mod evacuate;
mod hosted;
mod migrations;
mod random;
mod rebuild;
mod resize;
mod restore;
mod simulation;
mod states;
mod volume_clients;
mod volume_moves;
mod volume_rights;
mod volumes;

use std::time::Duration;

use compute_protocol::{Event, Machine, Power};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::rows::Server;
use crate::testing::{Agent, Reply, World, order};
use crate::{ComputeOptions, Quota};

const USER: &str = "p-member";
const ADMIN: &str = "admin-admin";

/// The service, with hosts `a`, `b` and so on. Servers are created on `a` unless it is full.
struct Cloud {
    world: World,
    hosts: Vec<Agent>,
    tasks: tokio::task::JoinSet<()>,
}

impl Cloud {
    /// One host for `capacity` servers of flavor 1.
    async fn new(quota: Quota, capacity: u64) -> Self {
        let world = World::new(ComputeOptions {
            quota,
            ..ComputeOptions::default()
        });
        let mut cloud = Self {
            world,
            hosts: Vec::new(),
            tasks: Default::default(),
        };
        cloud.add_host("a", capacity).await;
        cloud
    }

    async fn with_server() -> (Self, Uuid) {
        let mut cloud = Self::new(Quota::default(), 16).await;
        let id = cloud.create().await;
        cloud.settle().await;
        (cloud, id)
    }

    async fn add_host(&mut self, name: &str, capacity: u64) {
        self.hosts.push(self.world.host(name, capacity).await);
        self.poll(self.hosts.len() - 1).await;
    }

    async fn create(&self) -> Uuid {
        let reply = self
            .world
            .ask(USER, "POST", "/servers", Some(order("vm", (1, 1))))
            .await;
        reply.server().parse().unwrap()
    }

    /// Fetches a host's news without acting on them.
    async fn poll(&mut self, host: usize) {
        tokio::time::timeout(Duration::from_millis(50), self.hosts[host].poll())
            .await
            .ok();
    }

    async fn desired(&mut self, host: usize, id: Uuid) -> Machine {
        self.poll(host).await;
        self.hosts[host].machines[&id].clone()
    }

    /// Lets every host succeed at what it should do.
    async fn settle(&mut self) {
        for host in 0..self.hosts.len() {
            self.poll(host).await;
            for machine in self.hosts[host].machines.clone().values() {
                self.hosts[host].make(machine).await;
            }
        }
    }

    async fn fail_operation(&mut self, id: Uuid, power: Power) {
        let machine = self.desired(0, id).await;
        let id = machine.operation.as_ref().map_or(Uuid::nil(), |operation| operation.id);
        let failed = Event::OperationFailed {
            id,
            reason: "the disk is full".into(),
            power,
        };
        assert!(self.hosts[0].report(&machine, failed).await.accepted);
    }

    async fn act(&self, token: &str, id: Uuid, body: Value) -> Reply {
        self.world
            .ask_at(94, token, "POST", &format!("/servers/{id}/action"), Some(body))
            .await
    }

    /// Runs actions by their names in [`body`]; `.` lets the hosts catch up.
    async fn run(&mut self, id: Uuid, script: &str) {
        for step in script.split_whitespace() {
            if step == "." {
                self.settle().await;
            } else {
                let reply = self.act(ADMIN, id, body(step)).await;
                assert!(reply.status.is_success(), "{step} in {script}: {reply:?}");
            }
        }
    }

    async fn assert_refused(&self, id: Uuid, body: Value, status: u16, words: &str) {
        let before = self.row(id).await;
        let reply = self.act(ADMIN, id, body).await;
        assert!(
            reply.status == status && reply.body.to_string().contains(words),
            "{words}: {reply:?}"
        );
        assert_eq!(self.row(id).await, before);
    }

    async fn row(&self, id: Uuid) -> Server {
        self.world.compute.server(id).await.unwrap().unwrap().row
    }

    async fn show(&self, id: Uuid) -> Value {
        self.world.get(USER, &format!("/servers/{id}")).await.body["server"].take()
    }

    async fn last_action(&self, id: Uuid) -> Value {
        self.world
            .get(USER, &format!("/servers/{id}/os-instance-actions"))
            .await
            .body["instanceActions"][0]
            .take()
    }

    async fn migrations(&self, query: &str) -> Value {
        let reply = self.world.get(ADMIN, &format!("/os-migrations?{query}")).await;
        reply.body["migrations"]
            .as_array()
            .unwrap()
            .iter()
            .map(|migration| migration["status"].clone())
            .collect()
    }

    async fn force_down(&self, host: &str, down: bool) {
        let body = json!({ "host": host, "binary": "nova-compute", "forced_down": down });
        let reply = self
            .world
            .ask_at(11, ADMIN, "PUT", "/os-services/force-down", Some(body))
            .await;
        assert_eq!(reply.status, 200, "{reply:?}");
    }
}

const ACTIONS: &str = "start stop soft hard pause unpause suspend resume snapshot rebuild resize confirm revert rescue \
    unrescue evacuate error active forceDelete";

fn body(action: &str) -> Value {
    match action {
        "start" | "stop" => json!({ format!("os-{action}"): null }),
        "soft" | "hard" => json!({ "reboot": { "type": action } }),
        "confirm" | "revert" => json!({ format!("{action}Resize"): null }),
        "error" | "active" => json!({ "os-resetState": { "state": action } }),
        "snapshot" => json!({ "createImage": { "name": "copy" } }),
        "rebuild" => json!({ "rebuild": { "imageRef": crate::testing::IMAGE } }),
        "resize" => json!({ "resize": { "flavorRef": "2" } }),
        _ => json!({ action: null }),
    }
}
