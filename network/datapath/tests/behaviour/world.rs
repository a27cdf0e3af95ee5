//! Hosts and guests. The test's own namespace is the outside: its bridge `wire` joins the hosts, and `lan` is a physical network.

use std::fs::{self, File};
use std::os::fd::AsFd;
use std::process::Command;

use compute_protocol::plan::{Plan, Port};
use datapath::{Datapath, Settings, Uplink};

use crate::plans::{for_host, ip};

/// An address of the outside that is in nobody's subnet.
pub(crate) const FAR: &str = "198.51.100.1";
pub(crate) const OUTSIDE: Place = Place(String::new());

/// Whether this is the isolated run. If not, it starts that run and checks its result.
pub(crate) fn isolated() -> bool {
    if std::env::var_os("DATAPATH_TEST_INSIDE").is_some() {
        assert_eq!(OUTSIDE.sh("ip link show up; ip route"), "", "the test has a way out");
        OUTSIDE.sh(&format!(
            "resolv=$(realpath -m /etc/resolv.conf); mount -t tmpfs none /run
             echo nameserver 127.0.0.53 > /run/test-resolver
             case $resolv in /run/*) install -D /dev/null $resolv; esac; mount --bind /run/test-resolver $resolv
             ip link set lo up; ip address add {FAR} dev lo
             ip link add wire up address 2:0:0:0:0:1 type bridge; ip address add 192.0.2.254/24 dev wire
             ip link add lan up address 2:0:0:0:0:2 type bridge; ip address add 203.0.113.1/24 dev lan"
        ));
        return true;
    }
    if !rustix::process::geteuid().is_root() {
        skip("network namespaces need root");
    } else if let Some(missing) = datapath::check().first() {
        skip(missing);
    } else {
        let output = Command::new("unshare")
            .args(["--net", "--mount", "--pid", "--kill-child", "--mount-proc"])
            .arg(std::env::current_exe().unwrap())
            .args([
                std::thread::current().name().unwrap(),
                "--exact",
                "--include-ignored",
                "--nocapture",
            ])
            .env("DATAPATH_TEST_INSIDE", "1")
            .env("PATH", format!("/run/bin:{}", std::env::var("PATH").unwrap()))
            .output()
            .unwrap();
        let printed = String::from_utf8_lossy(&output.stderr);
        assert!(
            String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"),
            "{printed}"
        );
        print!("{printed}");
    }
    false
}

/// A network namespace.
#[derive(Clone)]
pub(crate) struct Place(pub(crate) String);

impl Place {
    pub(crate) fn enter<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        let inside = || {
            if !self.0.is_empty() {
                let file = File::open(format!("/run/netns/{}", self.0)).unwrap();
                rustix::thread::move_into_link_name_space(file.as_fd(), None).unwrap();
            }
            work()
        };
        std::thread::scope(|scope| scope.spawn(inside).join().unwrap())
    }

    #[track_caller]
    pub(crate) fn sh(&self, script: &str) -> String {
        let output = self.enter(|| Command::new("sh").args(["-ec", script]).output().unwrap());
        assert!(
            output.status.success(),
            "{script}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8(output.stdout).unwrap()
    }
}

pub(crate) struct Host {
    pub(crate) number: u8,
    pub(crate) place: Place,
    pub(crate) settings: Settings,
    pub(crate) datapath: Datapath,
}

impl Host {
    /// Host 1 reaches `lan` through a bridge, and host 2 through an interface. Both filter reverse paths strictly.
    pub(crate) fn new(number: u8) -> Self {
        let place = Place(format!("host{number}"));
        OUTSIDE.sh(&format!(
            "ip netns add host{number}
             ip link add wire{number} up master wire type veth peer name eth0 netns host{number}
             ip link add lan{number} up master lan type veth peer name eth1 netns host{number}"
        ));
        place.sh(&format!(
            "cd /proc/sys/net/ipv4; echo 0 > ip_forward; echo 1 > conf/all/rp_filter
             ip link set lo up; ip link set eth0 up; ip address add 192.0.2.{number}/24 dev eth0
             ip route add default via 192.0.2.254"
        ));
        let lan = if number == 1 {
            place.sh("ip link add br-ex up type bridge; ip link set eth1 master br-ex up");
            Uplink::Bridge("br-ex".into())
        } else {
            Uplink::Interface("eth1".into())
        };
        let local = Uplink::Gateway("172.24.4.1/24".parse().unwrap());
        let settings = Settings {
            folder: format!("/run/host{number}").into(),
            cluster: "one".into(),
            tunnel_address: Some(ip(&format!("192.0.2.{number}"))),
            physical_networks: [("lan".into(), lan), ("local".into(), local)].into(),
            blocked_destinations: Vec::new(),
            internal_port_clients: Vec::new(),
        };
        Self::open(number, place, settings)
    }

    pub(crate) fn open(number: u8, place: Place, settings: Settings) -> Self {
        Self {
            number,
            place,
            datapath: Datapath::open(settings.clone()).unwrap(),
            settings,
        }
    }

    /// The same host with an agent that remembers nothing.
    pub(crate) fn restarted(&self) -> Self {
        Self::open(self.number, self.place.clone(), self.settings.clone())
    }

    pub(crate) fn call<T: Send>(&self, work: impl FnOnce(&Datapath) -> T + Send) -> T {
        self.place.enter(|| work(&self.datapath))
    }

    pub(crate) fn try_apply(&self, cluster: &Plan) -> Result<(), datapath::Error> {
        self.call(|datapath| datapath.apply(&for_host(cluster, self.number)))
    }

    #[track_caller]
    pub(crate) fn apply(&self, cluster: &Plan) {
        self.try_apply(cluster).unwrap();
    }

    /// Without a lease, the held timer does not exist.
    pub(crate) fn set_lease(&self, is_granted: bool) {
        for timers in datapath::Timers::all(&self.settings.folder).unwrap() {
            timers
                .start(1, 600)
                .and_then(|()| timers.hold(is_granted.into()))
                .unwrap();
        }
    }

    /// Applies the plan, and starts a guest for each of the host's first ports.
    #[track_caller]
    pub(crate) fn start<const N: usize>(&self, cluster: &Plan) -> [Place; N] {
        self.apply(cluster);
        let ports = for_host(cluster, self.number).ports;
        std::array::from_fn(|at| self.guest(&ports[at]))
    }

    pub(crate) fn guest(&self, port: &Port) -> Place {
        let guest = self.unattached_guest(port);
        self.call(|datapath| datapath.attach(port.id, Default::default()))
            .unwrap();
        guest
    }

    pub(crate) fn unattached_guest(&self, port: &Port) -> Place {
        let number = fs::read_dir("/run/netns").unwrap().count();
        let (name, tap) = (format!("{}-{number}", port.hostname), datapath::tap(port.id));
        let (mac, [a, b, c, d]) = (port.mac, port.addresses[0].octets());
        self.place.sh(&format!(
            "ip netns add {name}; ip link add {tap} type veth peer name eth0 address {mac} netns {name}"
        ));
        let guest = Place(name);
        guest.sh(&format!(
            "ip link set eth0 mtu 1450 up; ip address add {a}.{b}.{c}.{d}/24 dev eth0
             ip route add default via {a}.{b}.{c}.1"
        ));
        guest
    }

    pub(crate) fn namespace(&self, network: u8) -> Place {
        Place(format!(
            "halo-{}",
            crate::plans::local_id(crate::plans::id(network), self.number)
        ))
    }
}

pub(crate) fn skip(why: impl std::fmt::Display) {
    assert!(
        std::env::var_os("HALO_TEST_STRICT").is_none(),
        "the test cannot run: {why}"
    );
    println!("skipped: {why}");
}

#[track_caller]
pub(crate) fn until(mut condition: impl FnMut() -> bool) {
    let begun = std::time::Instant::now();
    while !condition() {
        assert!(begun.elapsed() < 6 * crate::traffic::LONG);
        std::thread::sleep(crate::traffic::SHORT);
    }
}
