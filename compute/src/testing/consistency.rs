//! Reads all records and checks that they are consistent with each other.

use std::collections::{BTreeMap, BTreeSet};

use store::Record;

use super::World;
use crate::quota::Quota;
use crate::rows::names::{self, Part, Resource};
use crate::rows::{Assignment, Host, Server, Stored, stored};
use crate::schedule::Amount;

type Records = BTreeMap<Vec<u8>, Record>;

/// Fails when any record contradicts another one. Answers the machines.
pub(crate) async fn audit(world: &World) -> Vec<Server> {
    let records: Records = world
        .compute
        .ledger
        .all(b"", 1_000_000)
        .await
        .expect("they are read")
        .into_iter()
        .collect();
    let under = |prefix: &str| -> Vec<(&Vec<u8>, &Record)> {
        records
            .iter()
            .filter(|(name, _)| name.starts_with(prefix.as_bytes()))
            .collect()
    };
    let servers: Vec<Stored<Server>> = under("server/").iter().map(|(_, record)| read(record)).collect();
    let servers: Vec<Server> = servers.into_iter().map(|server| server.row).collect();
    let mut expected: BTreeSet<Vec<u8>> = BTreeSet::new();
    let mut counts: BTreeMap<Vec<u8>, u64> = BTreeMap::new();
    for server in &servers {
        let listed = &records[&names::listed(server)];
        assert_eq!(&read::<Server>(listed).row, server, "the list says the same");
        expected.extend([
            names::server(server.id),
            names::listed(server),
            names::in_all(server),
            names::actions(server.id),
            crate::vnc::record_name(server.id),
        ]);
        for name in crate::servers::sort_records(server) {
            assert!(records.contains_key(&name), "it is in every sort index");
            expected.insert(name);
        }
        if let Some((name, host)) = crate::servers::groups::membership(server) {
            assert_eq!(records[&name].value, host, "its group knows its host");
            expected.insert(name);
        }
        if server.user_data {
            expected.insert(names::data(server.id));
        }
        let migrations = server.migration.as_ref().map_or(0, |last| last.number + 1);
        expected.extend((0..migrations).map(|number| names::migration(server.id, number)));
        for host in &server.copies {
            let name = names::assignment(host, server.id);
            assert!(
                read::<Assignment>(&records[&name]).row.evacuated,
                "{host} keeps its copy"
            );
            expected.extend([name, names::copies(server.id)]);
        }
        assert!(
            server.operation.is_none() || server.task.is_some(),
            "an operation blocks other actions"
        );
        let need = server.claim();
        for (resource, by) in [
            (Resource::Instances, 1),
            (Resource::Cores, need.vcpus),
            (Resource::Ram, need.memory_mib),
        ] {
            *counts.entry(names::used(&server.project, resource)).or_default() += by;
        }
        if let Some(placement) = &server.placement {
            let name = names::assignment(&placement.host, server.id);
            assert_eq!(
                Some(read::<Assignment>(&records[&name]).row),
                Assignment::of(server),
                "its host is told the same"
            );
            expected.insert(name);
            for part in Part::ALL {
                *counts.entry(names::room(&placement.host, part)).or_default() += need.part(part);
            }
        }
    }
    for (name, record) in under("expiry/") {
        expected.insert(name.clone());
        expected.extend(read::<Vec<String>>(record).row.into_iter().map(String::into_bytes));
    }
    for (name, record) in under("group/") {
        let crate::rows::ServerGroup { id, project, .. } = read(record).row;
        expected.extend([name.clone(), format!("groups/{project}/{id}").into_bytes()]);
        *counts.entry(names::used(&project, Resource::ServerGroups)).or_default() += 1;
    }
    let mut addresses = BTreeSet::new();
    for (_, record) in under("net/row/") {
        let network::rows::Row::Port(port) = read(record).row else {
            continue;
        };
        if let Some(binding) = port.binding() {
            let has_it = |server: &Server| {
                server.id == binding.server
                    && (server.is_on(&binding.host) || (server.is_offloaded() && binding.host.is_empty()))
                    && binding.destination.as_deref() == server.destination()
            };
            assert!(servers.iter().any(has_it), "a port is on its server's host");
        }
        for ip in port.fixed_ips {
            assert!(
                addresses.insert((ip.subnet_id, ip.ip_address)),
                "an address has one owner"
            );
        }
    }
    check_counts(world, &records, &counts).await;
    expected.extend(counts.into_keys());
    for (name, record) in &records {
        let text = String::from_utf8_lossy(name);
        let stays = [
            "net/",
            "held/",
            "maintenance/",
            "host/",
            "inventory",
            "aggregate",
            "news/",
            "flavor",
            "sort-complete",
            "snapshot/",
            "surveyed",
            "restore-confirmation",
        ]
        .iter()
        .any(|prefix| text.starts_with(prefix));
        let left = text.starts_with("here/")
            && matches!(
                read(record).row,
                Assignment {
                    left: true,
                    evacuated: false,
                    ..
                }
            );
        assert!(stays || left || expected.contains(name), "{text} belongs to nothing");
    }
    servers
}

fn read<T: serde::de::DeserializeOwned>(record: &Record) -> Stored<T> {
    stored(record).expect("it is readable")
}

/// Counters are what machines take, and never more than there is.
async fn check_counts(world: &World, records: &Records, counts: &BTreeMap<Vec<u8>, u64>) {
    let Quota { instances, .. } = world.compute.options.quota;
    for (name, count) in counts {
        let text = String::from_utf8_lossy(name);
        let stored = records.get(name).map_or(0, Record::count);
        assert_eq!(stored, *count, "{text}");
        assert!(!text.ends_with("/instances") || *count <= instances, "{text}: {count}");
    }
    for (name, record) in records.iter().filter(|(name, _)| name.starts_with(names::ROOMS)) {
        let (host, part) = names::room_in(name).expect("it is one");
        let row: Host = read(&records[&names::host(host)]).row;
        let most = row.room.map_or(0, |room| Amount::within(room).part(part));
        assert!(
            record.count() <= most,
            "{host} is overfilled: {} of {most}",
            record.count()
        );
    }
}
