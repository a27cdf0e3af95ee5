use std::collections::BTreeMap;

use clock::SeededRng;
use halo_cli::admin_documents::KnownNode;
use serde_json::json;

use super::claims::Mark;
use super::spec::Spec;
use super::state::{Arrival, ROOT_KEYS, State};
use crate::founding::Credentials;

fn spec() -> Spec {
    let spec =
        json!({ "stateful_set": "halo", "secret": "s", "domain": "nodes", "disks": 2, "root_keys": 1, "hosts": {} });
    serde_json::from_value(spec).unwrap()
}

/// Returns what the pod waits for. The state goes through its stored form.
fn arrive(state: &mut State, spec: &Spec, ordinal: usize, marks: &[Mark]) -> Result<Option<String>, String> {
    let arrival = Arrival {
        name: &spec.pod_name(ordinal),
        zone: Some(format!("zone-{}", ordinal % 3)),
        marks,
        spec,
        replicas: 3,
        credentials: Ok(&Credentials::sample()),
        now_ms: 1_800_000_000_000,
        rng: &SeededRng::new(spec.root_keys as u64),
    };
    let mut changed = state.clone();
    changed.arrive(&arrival).map_err(|error| format!("{error:#}"))?;
    *state = State::read(changed.into_files().unwrap()).unwrap();
    Ok(state.awaited(&arrival))
}

/// A pod without a node arrives, and a running pod reports the cluster's nodes.
fn join(state: &mut State, ordinal: usize, marks: &[Mark], known: &[KnownNode]) {
    assert!(
        arrive(state, &spec(), ordinal, marks)
            .unwrap()
            .unwrap()
            .contains("ids are free")
    );
    state.learn(known, &spec());
    assert_eq!(arrive(state, &spec(), ordinal, marks), Ok(None));
}

fn founded() -> State {
    let mut state = State::default();
    for ordinal in 0..3 {
        arrive(&mut state, &spec(), ordinal, &[]).unwrap();
    }
    state
}

fn mark(state: &State, pod: &str) -> Mark {
    let member = state.member(pod).unwrap();
    Mark::new(
        &state.planned().unwrap().id,
        pod,
        member.node.unwrap(),
        member.disks.clone(),
    )
}

#[test]
fn the_last_founder_founds_and_a_restart_changes_nothing() {
    let mut state = State::default();
    assert!(
        arrive(&mut state, &spec(), 2, &[])
            .unwrap()
            .unwrap()
            .ends_with("halo-0, halo-1")
    );
    assert!(arrive(&mut state, &spec(), 0, &[]).unwrap().is_some());
    assert_eq!(arrive(&mut state, &spec(), 1, &[]), Ok(None));
    let (before, own) = (state.clone(), mark(&state, "halo-2"));
    assert_eq!((own.node, Vec::from_iter(own.disks.values())), (3, vec![&4, &5]));
    for marks in [&[own][..], &[]] {
        assert_eq!(arrive(&mut state, &spec(), 2, marks), Ok(None));
        assert!(state == before);
    }
}

#[test]
fn an_ordinal_that_returns_after_a_removal_gets_new_ids() {
    let mut state = founded();
    join(&mut state, 3, &[], &[]);
    let first = mark(&state, "halo-3");
    state.pod("halo-3").unwrap().is_leaving = true;
    assert!(arrive(&mut state, &spec(), 3, &[]).unwrap().is_some());
    let mut lost = state.clone();
    lost.forget("halo-3", first.node);
    assert!(
        arrive(&mut lost, &spec(), 3, std::slice::from_ref(&first))
            .unwrap_err()
            .contains("without a drain")
    );
    state.pod("halo-3").unwrap().is_drained = true;
    state.forget("halo-3", first.node);
    join(&mut state, 3, &[first], &[]);
    let second = mark(&state, "halo-3");
    assert_eq!((second.node, Vec::from_iter(second.disks.values())), (5, vec![&8, &9]));
    assert_eq!(Vec::from_iter(&state.planned().unwrap().first_nodes), [&1, &2, &3]);
    state.forget("halo-3", 4);
    assert_eq!(mark(&state, "halo-3"), second);
}

#[test]
fn dur_5_claims_with_data_never_found_a_cluster_or_join_another() {
    let own = mark(&founded(), "halo-0");
    let foreign = Mark::new("other", "halo-0", 1, BTreeMap::new());
    for (mut state, ordinal, mark, error) in [
        (State::default(), 0, &own, "Restore that cluster's Secret"),
        (founded(), 0, &foreign, "data of the cluster other"),
        (founded(), 1, &own, "the data of halo-0"),
    ] {
        let said = arrive(&mut state, &spec(), ordinal, std::slice::from_ref(mark)).unwrap_err();
        assert!(said.contains(error), "{said}");
    }
}

#[test]
fn an_older_secret_takes_over_the_nodes_on_the_claims() {
    let mut old = founded();
    let mut new = old.clone();
    for ordinal in [4, 3] {
        join(&mut new, ordinal, &[], &[]);
    }
    for (ordinal, pod) in [(3, "halo-3"), (4, "halo-4")] {
        arrive(&mut old, &spec(), ordinal, &[mark(&new, pod)]).unwrap();
        assert_eq!(mark(&old, pod), mark(&new, pod));
    }
    join(&mut old, 5, &[], &[]);
    assert_eq!(mark(&old, "halo-5").node, 6);
}

#[test]
fn an_older_secret_gives_no_pod_the_id_of_another_node() {
    let node = |node: u32, pod: &str, removed| KnownNode {
        node: node.into(),
        blobs: format!("{pod}.nodes:7001"),
        devices: vec![2 * node - 2, 2 * node - 1],
        removed,
    };
    let known = [
        node(4, "halo-3", true),
        node(5, "halo-4", false),
        node(6, "halo-3", false),
    ];
    let mut old = founded();
    join(&mut old, 3, &[], &[]);
    old.learn(&known, &spec());
    for (ordinal, node, disks) in [(5, 7, [12, 13]), (3, 6, [10, 11])] {
        join(&mut old, ordinal, &[], &known);
        let own = mark(&old, &spec().pod_name(ordinal));
        assert_eq!(
            (own.node, Vec::from_iter(own.disks.into_values())),
            (node, disks.to_vec())
        );
    }
}

#[test]
fn values_that_would_lose_something_are_refused() {
    let with = |change: fn(&mut Spec)| {
        let mut spec = spec();
        change(&mut spec);
        arrive(&mut founded(), &spec, 0, &[])
    };
    assert!(
        with(|spec| spec.hosts.key_shards = 4)
            .unwrap_err()
            .contains("has 8 shards")
    );
    assert!(
        with(|spec| spec.hosts.copies = 2)
            .unwrap_err()
            .contains("keeps 3 copies")
    );
    assert!(with(|spec| spec.disks = 1).unwrap_err().contains("has 2 disks"));
    assert_eq!(with(|spec| spec.hosts.key_shards = 16), Ok(None));
}

#[test]
fn root_keys_are_only_added() {
    let mut state = founded();
    let first = state.file(ROOT_KEYS).unwrap().to_vec();
    for root_keys in [2, 1] {
        arrive(&mut state, &Spec { root_keys, ..spec() }, 0, &[]).unwrap();
        let keys = state.file(ROOT_KEYS).unwrap();
        assert!(keys.starts_with(&first) && kms::KeyFile::parse(keys).unwrap().ids().len() == 2);
    }
}
