use std::sync::Arc;

use clock::SeededRng;

use super::*;
use crate::flavor::FLAVORS;
use crate::rows::Aggregate;
use crate::rows::names::Part;

fn amount(servers: u64) -> Amount {
    Amount {
        vcpus: servers,
        memory_mib: servers * 512,
        disk_gib: servers,
    }
}

fn request() -> Request<'static> {
    Request::new("p", &FLAVORS[0], amount(1))
}

fn host(name: &str, capacity: u64, used: u64) -> HostView {
    HostView {
        name: name.into(),
        alive: true,
        most: amount(capacity),
        used: amount(used),
        ..HostView::default()
    }
}

fn tag(host: &mut HostView, key: &str, value: &str) {
    let metadata = [(key.into(), value.into())].into();
    host.aggregates.push(Arc::new(Aggregate {
        metadata,
        ..Aggregate::default()
    }));
}

/// The names of the chosen hosts, with `-` for none.
fn chosen(mut request: Request<'_>, hosts: &[HostView], strategy: StrategyName, count: usize) -> String {
    let (mut hosts, rng) = (hosts.to_vec(), SeededRng::new(1));
    let next = |_| place(&mut request, &mut hosts, strategy.strategy(), &rng).map_or("-".into(), |host| host.name);
    (0..count).map(next).collect()
}

#[test]
fn the_least_loaded_host_comes_first_unless_starts_fail_there() {
    let mut hosts = [host("a", 2, 1), host("b", 3, 0), host("c", 1, 0), host("d", 1, 0)];
    hosts[2].failed_projects = vec!["p".into()];
    let request = Request {
        failed_host: Some("d"),
        ..request()
    };
    assert_eq!(chosen(request, &hosts, StrategyName::LeastLoaded, 7), "bbabcd-");
}

#[test]
fn servers_of_one_request_spread_over_large_hosts() {
    let hosts = ["a", "b", "c"].map(|name| host(name, 1 << 30, 0));
    let names = chosen(request(), &hosts, StrategyName::LeastLoaded, 300);
    assert_eq!(hosts.map(|host| names.matches(&host.name).count()), [100; 3]);
}

#[test]
fn random_gives_hosts_equal_shares_and_zone_gives_zones_equal_shares() {
    let mut hosts = ["a", "b", "c", "d"].map(|name| host(name, 10_000, 0));
    hosts[0].used = amount(5000);
    tag(&mut hosts[0], Aggregate::ZONE_KEY, "east");
    let on_a = |zone, strategy| {
        chosen(Request { zone, ..request() }, &hosts, strategy, 1000)
            .matches('a')
            .count()
    };
    assert_eq!(on_a(None, StrategyName::LeastLoaded), 0);
    assert!((200..300).contains(&on_a(None, StrategyName::Random)));
    assert!((440..560).contains(&on_a(None, StrategyName::Zone)));
    for strategy in [StrategyName::LeastLoaded, StrategyName::Random, StrategyName::Zone] {
        assert_eq!((on_a(Some("east"), strategy), on_a(Some("nova"), strategy)), (1000, 0));
    }
}

#[test]
fn only_soft_policies_give_way() {
    for (policy, max_per_host, expected) in [
        (GroupPolicy::Affinity, 1, "aa---"),
        (GroupPolicy::SoftAffinity, 1, "aabbb"),
        (GroupPolicy::AntiAffinity, 1, "b----"),
        (GroupPolicy::AntiAffinity, 2, "bba--"),
        (GroupPolicy::SoftAntiAffinity, 1, "bbaba"),
    ] {
        let group = Some(GroupRule {
            policy,
            max_per_host,
            members: [("a".into(), 1)].into(),
        });
        let hosts = [host("a", 3, 1), host("b", 100, 0)];
        assert_eq!(
            chosen(Request { group, ..request() }, &hosts, StrategyName::LeastLoaded, 5),
            expected,
            "{policy:?}"
        );
    }
}

#[test]
fn the_details_name_the_filter_that_left_no_host() {
    let rejects = |filter: &str, change: &dyn Fn(&mut Request<'_>, &mut HostView)| {
        let (mut request, mut host) = (request(), host("rack7", 1, 0));
        change(&mut request, &mut host);
        let none = filters::apply(&request, &[host]).unwrap_err();
        assert_eq!(
            none.details(),
            format!("The filter {filter} left no host. Hosts: 1 in all, 0 after {filter}.")
        );
        assert!(!none.to_string().contains("rack7"), "{none}");
    };
    rejects("host", &|request, _| request.host = Some("other"));
    rejects("zone", &|request, _| request.zone = Some("east"));
    rejects("up", &|_, host| host.alive = false);
    rejects("enabled", &|_, host| Arc::make_mut(&mut host.row).disabled = true);
    rejects("current_host", &|request, _| request.current_host = Some("rack7"));
    rejects("former_host", &|request, _| request.former_hosts.push("rack7"));
    rejects("project", &|_, host| tag(host, "filter_tenant_id2", "q, pp"));
    rejects("features", &|request, _| request.required.new_agent = true);
    rejects("same_host", &|request, _| {
        request.same_host = Some(["other".into()].into())
    });
    rejects("different_host", &|request, _| {
        request.different_host = ["rack7".into()].into()
    });
    for part in Part::ALL {
        rejects("capacity", &|_, host| *host.used.part_mut(part) = 1);
    }
}
