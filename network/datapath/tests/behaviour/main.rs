//! Real packets through the datapath. Each test runs again in new network, mount and PID namespaces, where further
//! namespaces stand in for hosts, guests and the outside.

#![allow(clippy::unwrap_used, clippy::print_stdout)]

mod balancers;
mod faults;
mod filtering;
mod gateways;
mod ipv6;
mod lifecycle;
mod limits;
mod plans;
mod routing;
mod services;
mod traffic;
mod world;
