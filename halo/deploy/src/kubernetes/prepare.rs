//! `halo kubernetes prepare`, the init container.

use std::time::Duration;

use anyhow::Context;
use clock::{SystemClock, SystemRng, WallClock};
use halo_cli::terminal;

use super::claims::{Claim, Mark};
use super::state::{Arrival, CREDENTIALS, State};
use super::{Log, Pod, node_files, variable};
use crate::founding::Credentials;
use crate::up::fixed_credentials::FixedCredentials;

/// The founders usually start within moments of each other, but one may wait for its claims for a long time.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);

pub(super) async fn run(pod: &Pod) -> anyhow::Result<()> {
    let claims = Claim::all(&pod.spec)?;
    let marks: Vec<Mark> = claims.iter().filter_map(|claim| claim.mark.clone()).collect();
    let fixed = FixedCredentials::read(&|name| std::env::var_os(name));
    let zone = match &pod.spec.zone_label {
        Some(label) => Some(pod.kubernetes.label_of_node(&variable("NODE_NAME")?, label).await?),
        None => None,
    };
    let credentials = fixed.as_ref().map(|fixed| fixed.or_generated(&SystemRng));
    let (mut log, mut pause) = (Log::default(), FIRST_PAUSE);
    let state = loop {
        let arrival = Arrival {
            name: &pod.name,
            zone: zone.clone(),
            marks: &marks,
            spec: &pod.spec,
            replicas: pod.kubernetes.stateful_set().await?.replicas,
            credentials: credentials.as_ref().map_err(|error| halo_cli::sentence(error)),
            now_ms: SystemClock.now_ms(),
            rng: &SystemRng,
        };
        let state = pod.kubernetes.change(|state| state.arrive(&arrival)).await?;
        match state.awaited(&arrival) {
            Some(awaited) => log.say(awaited),
            None => break state,
        }
        tokio::time::sleep(pause).await;
        pause = PAUSE_MAX.min(pause + pause / 8);
    };
    let (plan, member) = (state.planned()?, state.member(&pod.name)?);
    let node = member.node.context("the pod has no node")?;
    let own = Mark::new(&plan.id, &pod.name, node, member.disks.clone());
    for claim in &claims {
        claim.take(&own, |former| state.removed.get(&former) == Some(&true))?;
    }
    node_files::write_all(&state, &pod.name, SystemClock.now_ms())?;
    warn(pod, &state, zone.as_deref(), fixed.ok())?;
    terminal::note(format!("{} is node {node} of the cluster {}", pod.name, plan.id));
    Ok(())
}

/// Says what differs from the cluster, but must not keep a node from starting.
fn warn(pod: &Pod, state: &State, zone: Option<&str>, fixed: Option<FixedCredentials>) -> anyhow::Result<()> {
    let stored = Credentials::parse(state.file(CREDENTIALS)?).map_err(anyhow::Error::msg)?;
    if fixed.is_none_or(|fixed| fixed.check_same(&stored, CREDENTIALS.as_ref()).is_err()) {
        terminal::note(
            "the administrator's credentials are missing or differ from those that the cluster was created with. They \
             apply only then: change the key with `halo admin key`, and the password in the console",
        );
    }
    let machine = state.planned()?.hosts.machine(&pod.name);
    if let Some((zone, machine)) = zone.zip(machine).filter(|(zone, machine)| *zone != machine.zone()) {
        terminal::note(format!(
            "this pod runs in the zone {zone}, but its node is in {}: the loss of one zone may take two copies of an \
             object. Move the pod back",
            machine.zone()
        ));
    }
    Ok(())
}
