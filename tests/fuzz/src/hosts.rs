//! Fuzzes what comes from one computer: its volume tickets, its audit files and the output of its programs.

use crate::Target;
use crate::targets::texts;

pub(crate) const TARGETS: [Target; 4] = [
    Target {
        name: "volume-ticket",
        run: volume::export::fuzz_ticket,
        seeds: || with_ids(TICKETS),
        words: &[b":", b"/", b".", b"/0", b"+", b"18446744073709551616"],
    },
    Target {
        name: "audit-file",
        run: halo_admin::fuzzing::audit_file,
        seeds: audit_files,
        words: &[b"\n", b"\n[]\n", b"null", b"\\u0130", b"\xc3\xa4", b"/v1/AUTH_p/"],
    },
    Target {
        name: "firewall-rules",
        run: halo_deploy::doctor::fuzz_firewall,
        seeds: || texts(FIREWALLS),
        words: &[
            b"\ntable ip filter {",
            b"\tchain ",
            b"dport ",
            b"0:65536",
            b" accept",
            b"halo-out",
            b"\xc3\xa4",
        ],
    },
    Target {
        name: "network-programs",
        run: datapath::fuzz_output,
        seeds: || with_ids(OUTPUTS),
        words: &[
            b",",
            b"\n4294967295:",
            b"\n0:",
            b" goto 1",
            b" not ",
            b"18446744073709551615",
            b"::",
            b"/128",
        ],
    },
];

const TICKETS: &[&str] = &[
    "ID\nhost\nID/0",
    "ID/1\nhost\nID",
    "ID/18446744073709551615\na.example\nID/1",
    "ID/2\nh\nID/2:1.18446744073709551615.68.00",
];

const FIREWALLS: &[&str] = &[
    "*filter\n:INPUT DROP [0:0]\n:FORWARD DROP [0:0]\n:ufw-user-input - [0:0]\n\
     -A ufw-user-input -p tcp -m multiport --dports 22,8000:9100 -j ACCEPT\n-A ufw-user-forward -i halo-+ -j ACCEPT\n",
    "*filter\n:DOCKER - [0:0]\n-A FORWARD -i br-ex -o br-ex -j ACCEPT\n-A FORWARD -j REJECT\n",
    "table inet mine {\n\tchain c {\n\t\ttype filter hook input priority filter; policy drop;\n\
     \t\tudp dport { 4789, 9000-9999 } accept\n\t}\n}\ntable ip6 other {\n}\n",
    "table inet firewalld {\n\tchain f {\n\t\ttype filter hook forward priority filter; policy accept;\n\t}\n}\n",
];

const OUTPUTS: &[&str] = &[
    "# pxname,svname\nID,FRONTEND,,,1,2,9,3,18446744073709551615,5,0,0,6,,,,,OPEN,\n\
     ID,ID.1,0,0,0,0,,0,0,0,,0,,0,0,0,0,DOWN 1/2,\n",
    "tcp 6 99 ESTABLISHED src=192.0.2.9 dst=192.0.2.1 sport=1 dport=2 src=10.0.0.2 dst=192.0.2.9 sport=2 dport=1",
    "udp 17 29 src=fd00::1 dst=fd00::2 sport=1 dport=53 [UNREPLIED]",
    r#"{"is_tcp":true,"from":"10.0.0.1:1","to":"10.0.0.2:2","seconds":9}"#,
    "0:\tfrom all lookup 255\n1100:\tfrom all iif eth0 [detached] blackhole proto 248\n2000:\tfrom all lookup 7\n\
     5000:\tfrom all fwmark 0x1 lookup 100\n32766:\tfrom all lookup 254\n",
    "10.0.0.1 0x1 0x2 fa:16:3e:00:00:01 * eth0",
    "fd00::/64",
];

const AUDIT_LOG: &str = r#"{"time":"2027-01-05T09:30:00.000Z","user_name":"ann","action":"s3:DeleteObject","resource":"b/k"}
{"time":"2027-01-05T09:30:00.000Z","access_key":"key","action":"server.delete","details":{"name":"vm"}}
{"time":"2027-01-05T09:3
{"time":"2027-01-06T00:00:00.000Z","user":"u","action":"s3:PutBucketPolicy","resource":"b"}
"#;
const FILTERS: [&str; 3] = [
    r#"{"last":9,"resource":"s3://b/k","user":"ann"}"#,
    r#"{"last":9,"action":"delete","since":"2027-01-05 09:30","until":"2027-01-05"}"#,
    r#"{"last":9,"before":{"time":"2028"}}"#,
];

fn with_ids(seeds: &[&str]) -> Vec<Vec<u8>> {
    seeds
        .iter()
        .map(|seed| seed.replace("ID", "01234567-89ab-4def-8123-456789abcdef").into_bytes())
        .collect()
}

/// The last has more lines than a page.
fn audit_files() -> Vec<Vec<u8>> {
    let mut seeds = Vec::from(FILTERS.map(|filter| format!("{filter}\n{AUDIT_LOG}").into_bytes()));
    let long = Vec::from_iter((100..210).map(|time| format!(r#"{{"time":"{time}"}}"#))).join("\n");
    seeds.push(format!("{{\"last\":9}}\n{long}").into_bytes());
    seeds
}
