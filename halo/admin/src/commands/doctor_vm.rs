//! `halo doctor --vm`: boots a throwaway VM, checks what it reports, and removes it.

use std::io::ErrorKind;
use std::time::Duration;

use anyhow::ensure;
use clock::{Rng, SystemRng};
use halo_cli::admin_client::AdminClient;
use halo_cli::admin_documents::HostView;
use halo_deploy::doctor::{DoctorArgs, Finding};
use halo_deploy::reach::has_only_agent;
use indicatif::ProgressBar;
use tokio::net::TcpStream;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep, timeout};

use super::leftovers;
use super::repair::printable;
use crate::api::doctor_vm::{NewTestVm, PORT, PROJECT_PREFIX, TestVm};

/// Enough for an emulated VM.
const BOOT_MAX: Duration = Duration::from_secs(900);
const POLL_EVERY: Duration = Duration::from_secs(2);
const CONNECT_MAX: Duration = Duration::from_secs(30);
const SUBJECT: &str = "test VM";

/// The findings, which end with that of the VM's removal.
///
/// # Errors
/// When the cluster's admin API cannot be reached.
pub fn check_vm(args: &DoctorArgs) -> anyhow::Result<Vec<Finding>> {
    halo_cli::small_runtime()?.block_on(run_check(args))
}

async fn run_check(args: &DoctorArgs) -> anyhow::Result<Vec<Finding>> {
    let reach = args.reach();
    ensure!(
        !has_only_agent(reach.data()),
        "this computer is no node: run `sudo halo doctor --vm --host NAME` on one"
    );
    let (client, host) = (reach.client()?, args.host());
    let hosts: Vec<HostView> = client.get("/v1/compute/hosts").await?;
    if !hosts
        .iter()
        .any(|one| host.as_ref().is_none_or(|name| *name == one.name))
    {
        let remedy = "see halo admin compute list; add a host with halo admin compute add NAME, or halo up --compute";
        return Ok(vec![Finding::bad(SUBJECT, "there is no such VM host", remedy)]);
    }
    let wanted = NewTestVm {
        project: format!("{PROJECT_PREFIX}{:016x}", SystemRng.u64()),
        image: args.image.clone(),
        host,
    };
    let check = async {
        match boot(&client, &wanted).await {
            Ok(vm) => judge(&vm, is_reachable(&vm).await),
            Err(error) => vec![Finding::bad(
                SUBJECT,
                format!("{error:#}"),
                "correct that, and run this again",
            )],
        }
    };
    let mut interrupt = signal(SignalKind::interrupt())?;
    let (mut terminate, mut hangup) = (signal(SignalKind::terminate())?, signal(SignalKind::hangup())?);
    let interrupted = vec![Finding::bad(SUBJECT, "interrupted", "run this again")];
    let mut findings = tokio::select! {
        findings = check => findings,
        _ = interrupt.recv() => interrupted,
        _ = terminate.recv() => interrupted,
        _ = hangup.recv() => interrupted,
    };
    let data = reach.data().map(|data| format!(" --data {}", data.display()));
    let purge = format!(
        "halo admin project purge {} --yes{}",
        wanted.project,
        data.unwrap_or_default()
    );
    findings.push(match leftovers::purge_quietly(&client, &wanted.project).await {
        Ok(0) => Finding::good("removal", "nothing of the test VM is left"),
        Ok(left) => Finding::bad("removal", format!("{left} resources are left"), purge),
        Err(error) => Finding::bad("removal", format!("{error:#}"), purge),
    });
    Ok(findings)
}

async fn boot(client: &AdminClient, wanted: &NewTestVm) -> anyhow::Result<TestVm> {
    let mut vm: TestVm = client.post("/v1/compute/test-vms", wanted).await?;
    let (spinner, end) = (ProgressBar::new_spinner(), Instant::now() + BOOT_MAX);
    while vm.status != "ERROR" && !vm.lines.iter().any(|line| line == "finished") && Instant::now() < end {
        spinner.set_message(format!("the test VM is {}", vm.status));
        sleep(POLL_EVERY).await;
        vm = client.get(&format!("/v1/compute/test-vms/{}", vm.id)).await?;
    }
    spinner.finish_and_clear();
    Ok(vm)
}

/// A refusal comes from the guest too.
async fn is_reachable(vm: &TestVm) -> bool {
    let Some(address) = vm.floating_ip.as_deref().filter(|_| vm.status == "ACTIVE") else {
        return false;
    };
    let connected = timeout(CONNECT_MAX, TcpStream::connect((address, PORT))).await;
    connected.is_ok_and(|result| result.map_or_else(|error| error.kind() == ErrorKind::ConnectionRefused, |_| true))
}

fn judge(vm: &TestVm, is_reachable: bool) -> Vec<Finding> {
    let (said, host) = (
        |line: &str| vm.lines.iter().any(|one| one == line),
        vm.host.as_deref().unwrap_or("no host"),
    );
    let fault = vm.fault.as_ref().map(|fault| printable(fault.as_bytes()));
    if !said("booted") {
        let (found, remedy) = match &fault {
            Some(fault) => (
                format!("{} on {host}: {fault}", vm.status),
                "see halo admin compute list, and the agent's log (journalctl -u halo-agent)",
            ),
            None => (
                format!(
                    "{} on {host}, but it ran no user data. Its console ends with: {}",
                    vm.status,
                    printable(vm.last_lines.join(" / ").as_bytes())
                ),
                "give --image one with cloud-init and a serial console",
            ),
        };
        return vec![Finding::bad(SUBJECT, found, remedy)];
    }
    let check = |subject, works: bool, found: [&str; 2], remedy: &str| match works {
        true => Finding::good(subject, found[0]),
        false => Finding::bad(subject, found[1], remedy),
    };
    let has_address = vm
        .fixed_ip
        .as_ref()
        .is_some_and(|address| said(&format!("has {address}")));
    let floating = match (&vm.floating_ip, is_reachable) {
        (Some(address), true) => Finding::good("floating IP", format!("{address} responds")),
        (Some(address), false) => Finding::bad(
            "floating IP",
            format!("{address} does not respond to this computer"),
            "check this computer's route to it, the host's physical_networks, and its firewall",
        ),
        (None, _) => Finding::poor(
            "floating IP",
            "the cluster has no external network `public`",
            "create it: docs/networks.md",
        ),
    };
    let kvm = match vm.has_kvm {
        true => Finding::good("KVM", "the guest ran under it"),
        false => Finding::poor(
            "KVM",
            "not tested: the guest was emulated",
            "run halo doctor on the host, and check its agent's virt_type",
        ),
    };
    vec![
        Finding::good(SUBJECT, format!("booted on {host}")),
        kvm,
        check(
            "DHCP",
            has_address,
            ["the guest has its address", "the guest did not get its address"],
            "see the host's error in halo admin compute list",
        ),
        check(
            "metadata",
            said("metadata"),
            ["the guest read it", "the guest cannot read it"],
            "see journalctl -u halo-agent on the host",
        ),
        check(
            "volume",
            said("volume"),
            [
                "the guest wrote and read it",
                fault.as_deref().unwrap_or("the guest cannot write to it"),
            ],
            "let the host reach port 8774 of every compute node; look for AppArmor's denials in journalctl -k",
        ),
        floating,
    ]
}

#[cfg(test)]
mod tests {
    use halo_deploy::doctor::Verdict;

    use super::*;

    fn failed(lines: &str, is_reachable: bool) -> Vec<&'static str> {
        let vm = TestVm {
            fixed_ip: Some("10.0.0.5".into()),
            floating_ip: Some("203.0.113.5".into()),
            lines: lines.split(',').map(str::to_owned).collect(),
            ..TestVm::default()
        };
        let findings = judge(&vm, is_reachable).into_iter();
        findings
            .filter(|finding| finding.verdict == Verdict::Bad)
            .map(|finding| finding.subject)
            .collect()
    }

    #[test]
    fn what_the_guest_did_not_report_has_failed() {
        assert!(failed("booted,has 10.0.0.5,metadata,volume", true).is_empty());
        assert_eq!(
            failed("booted,has 169.254.1.1,volume", false),
            ["DHCP", "metadata", "floating IP"]
        );
        assert_eq!(failed("", true), [SUBJECT]);
    }
}
