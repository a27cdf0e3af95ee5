//! Renders HAProxy's configuration. It has only ids, numbers and addresses; the texts of an HTTP check are hexadecimal.

use std::net::SocketAddr;
use std::path::Path;

use compute_protocol::balancer::{
    Algorithm, Backend, Balancer, CONNECTIONS_MAX, Check, Frontend, Header, HttpCheck, Listener, Persistence, Protocol,
};

use crate::{names, nft};

/// Neither distributions nor containers assign the ids from here on.
const FIRST_USER: u64 = 0x7000_0000;
/// Consistent hashing takes about 800 bytes for each unit of weight, so larger sums are scaled down.
const HASHED_WEIGHT_MAX: u32 = 8192;
const THREADS_MAX: usize = 4;

pub(super) fn render(balancer: &Balancer, folder: &Path) -> String {
    let (user, folder) = (
        FIRST_USER + (names::hash(&balancer.id.to_string()) >> 37),
        folder.display(),
    );
    let threads = std::thread::available_parallelism()
        .map_or(1, usize::from)
        .min(THREADS_MAX);
    // An old process hands its stick tables to the new one as a peer.
    let mut text = format!(
        "global\nuid {user}\ngid {user}\nchroot {folder}/empty\nnbthread {threads}\nmaxconn {CONNECTIONS_MAX}\nno strict-limits\n\
         stats socket {folder}/admin mode 600 level admin expose-fd listeners\nserver-state-file {folder}/health\nlocalpeer own\n\
         defaults\nload-server-state-from-file global\nretries 3\noption redispatch 1\noption contstats\noption allbackups\n\
         peers reloads\npeer own 127.0.0.1:1\n"
    );
    let weights = balancer
        .listeners
        .iter()
        .flat_map(|listener| listener.members.values())
        .map(|member| u32::from(member.weight));
    let divisor = weights.sum::<u32>() / HASHED_WEIGHT_MAX + 1;
    for listener in &balancer.listeners {
        let address = SocketAddr::new(balancer.address, listener.frontend.port);
        text += &format!(
            "listen {}\nbind {address}\n{}",
            listener.id,
            frontend(&listener.frontend)
        );
        text.extend(listener.check.as_ref().map(|settings| check(settings, address)));
        text.extend(listener.backend.map(|settings| backend(settings, listener, divisor)));
    }
    text
}

fn frontend(settings: &Frontend) -> String {
    let Frontend {
        port,
        client_timeout_ms,
        connect_timeout_ms,
        member_timeout_ms,
        ..
    } = settings;
    let mut text = format!(
        "timeout client {client_timeout_ms}\ntimeout connect {connect_timeout_ms}\ntimeout server {member_timeout_ms}\n"
    );
    text.extend(settings.connection_limit.map(|limit| format!("maxconn {limit}\n")));
    if settings.protocol == Protocol::Http {
        text += "mode http\noption idle-close-on-response\n";
        text.extend(settings.headers.iter().map(|header| match header {
            Header::For => "option forwardfor\n".into(),
            Header::Port => format!("http-request set-header X-Forwarded-Port {port}\n"),
            Header::Proto => "http-request set-header X-Forwarded-Proto http\n".into(),
        }));
    }
    text
}

fn hexadecimal(text: &str) -> String {
    text.bytes().map(|byte| format!("\\x{byte:02x}")).collect()
}

fn check(
    Check {
        delay_s,
        timeout_s,
        rise,
        fall,
        http,
    }: &Check,
    own: SocketAddr,
) -> String {
    let mut text =
        format!("timeout check {timeout_s}s\ndefault-server check inter {delay_s}s rise {rise} fall {fall}\n");
    if let Some(HttpCheck {
        method,
        path,
        is_1_1,
        host,
        expected,
    }) = http
    {
        text += &format!(
            "option httpchk\nhttp-check send meth {} uri {}",
            hexadecimal(method),
            hexadecimal(path)
        );
        if *is_1_1 {
            let host = host.clone().unwrap_or_else(|| own.to_string());
            text += &format!(" ver HTTP/1.1 hdr host {}", hexadecimal(&host));
        }
        text += &format!(
            "\nhttp-check expect status {}\n",
            nft::list(expected.iter().map(|(first, last)| format!("{first}-{last}")))
        );
    }
    text
}

fn backend(settings: Backend, listener: &Listener, divisor: u32) -> String {
    let mut text = String::from(match settings.algorithm {
        Algorithm::RoundRobin => "balance roundrobin\n",
        Algorithm::LeastConnections => "balance leastconn\n",
        Algorithm::SourceIp => "balance source\nhash-type consistent\n",
    });
    text += match settings.persistence {
        Some(Persistence::SourceIp) => "stick-table type ipv6 size 10k peers reloads\nstick on src\n",
        Some(Persistence::HttpCookie) => "cookie SRV insert indirect nocache\n",
        None => "",
    };
    let proxy = match settings.protocol {
        Protocol::Proxy => " send-proxy",
        Protocol::ProxyV2 => " send-proxy-v2",
        _ => "",
    };
    let mut numbers = std::collections::BTreeSet::new();
    for (id, member) in &listener.members {
        let mut checked = String::from_iter(member.monitor_port.map(|port| format!(" port {port}")));
        checked.extend(member.monitor_address.map(|address| {
            format!(
                " addr {}",
                SocketAddr::new(address, member.monitor_port.unwrap_or(member.address.port()))
            )
        }));
        // HAProxy would restore the health and check address of the same name, even without a monitor.
        let version = names::hash(&format!("{checked} {}", listener.check.is_some()));
        // Consistent hashing goes by this number, so it must not depend on the other members.
        let number = ((id.as_fields().0 >> 13) + 1..)
            .find(|number| numbers.insert(*number))
            .unwrap_or_default();
        text += &format!(
            "server {id}.{version:x} {} id {number} weight {}{proxy}{checked}",
            member.address,
            u32::from(member.weight).div_ceil(if settings.algorithm == Algorithm::SourceIp {
                divisor
            } else {
                1
            })
        );
        text.extend((settings.persistence == Some(Persistence::HttpCookie)).then(|| format!(" cookie {id}")));
        text += if member.backup { " backup\n" } else { "\n" };
    }
    text
}
