//! Interprets extra specs. A spec in one of Nova's namespaces is either honoured or rejected when it is set; all others are
//! labels.

use std::ops::RangeInclusive;

use compute_protocol::{Tuning, WatchdogAction};

use super::{Flavor, placement};

const NAMESPACES: &str = "accel capabilities hw hw_rng hw_video os pci_passthrough powervm quota vmware";
/// Specs that ask for what every VM has.
const DEFAULTS: [(&str, &str); 8] = [
    ("hw:cpu_thread_policy", "prefer"),
    ("hw:numa_nodes", "1"),
    ("hw:cpu_policy", "shared"),
    ("hw:mem_page_size", "small any"),
    ("hw:serial_port_count", "1"),
    ("os:secure_boot", "disabled optional"),
    ("capabilities:cpu_arch", "x86_64"),
    ("group_policy", "none"),
];
/// Switches that can only be off.
const ALWAYS_OFF: [&str; 8] = [
    "hw:cpu_realtime",
    "hw:ephemeral_encryption",
    "hw:hide_hypervisor_id",
    "hide_hypervisor_id",
    "hw:locked_memory",
    "hw:mem_encryption",
    "hw:vif_multiqueue_enabled",
    "hw:virtio_packed_ring",
];
/// QEMU's highest limit for a disk.
const RATE_MAX: u64 = 1_000_000_000_000_000;
/// 200 Gbit/s.
const KILOBYTES_MAX: u32 = 25_000_000;
/// The kernel counts a burst's bytes in 32 bits.
const BURST_MAX: u32 = 2 << 20;
/// More vCPUs than QEMU gives a VM.
const COUNT_MAX: u32 = 4096;

#[derive(Default)]
struct Specs {
    tuning: Tuning,
    /// Sockets, cores and threads.
    exactly: [Option<u32>; 3],
    at_most: [Option<u32>; 3],
}

impl Flavor {
    /// What its extra specs change in the VM. They were checked when they were set.
    pub(crate) fn tuning(&self) -> Tuning {
        self.check_specs().unwrap_or_default()
    }

    /// The same, or a sentence about the spec that cannot be honoured.
    pub(crate) fn check_specs(&self) -> Result<Tuning, String> {
        let mut specs = Specs::default();
        for (key, value) in &self.extra_specs {
            let outcome = specs.read(key, value);
            outcome.map_err(|why| format!("Extra spec {key}={} cannot be set: {why}.", value.escape_debug()))?;
        }
        for (unit, limit) in [("bytes", specs.tuning.disk_bytes), ("iops", specs.tuning.disk_iops)] {
            if limit.total > 0 && (limit.read > 0 || limit.write > 0) {
                return Err(format!(
                    "Extra spec quota:disk_total_{unit}_sec cannot be combined with its read or write limit."
                ));
            }
        }
        if specs.tuning.nic.iter().any(|limit| {
            (limit.average == 0 && limit.peak + limit.burst > 0) || (1..limit.average).contains(&limit.peak)
        }) {
            return Err("The extra specs quota:vif_*_peak and _burst need the average of their direction, and a peak must not be below it.".into());
        }
        if specs.exactly.iter().chain(&specs.at_most).any(Option::is_some) {
            let impossible = || format!("The hw:cpu_* extra specs allow no topology with {} vCPUs.", self.vcpus);
            specs.tuning.topology = Some(specs.topology(self.vcpus).ok_or_else(impossible)?);
        }
        Ok(specs.tuning)
    }
}

impl Specs {
    fn read(&mut self, key: &str, value: &str) -> Result<(), String> {
        let count = || number(value, 1..=COUNT_MAX).map(Some);
        let rate = || number(value, 0..=RATE_MAX);
        let tuning = &mut self.tuning;
        match key {
            "hw:cpu_sockets" => self.exactly[0] = count()?,
            "hw:cpu_cores" => self.exactly[1] = count()?,
            "hw:cpu_threads" => self.exactly[2] = count()?,
            "hw:cpu_max_sockets" => self.at_most[0] = count()?,
            "hw:cpu_max_cores" => self.at_most[1] = count()?,
            "hw:cpu_max_threads" => self.at_most[2] = count()?,
            "hw:watchdog_action" => tuning.watchdog = watchdog(value)?,
            "hw:boot_menu" => tuning.boot_menu = switch(value)?,
            "hw_rng:allowed" => tuning.no_rng = !switch(value)?,
            "hw_rng:rate_bytes" => tuning.rng_bytes = number(value, 0..=u32::MAX)?,
            "hw_rng:rate_period" => tuning.rng_period_ms = number(value, 0..=u32::MAX)?,
            "quota:disk_read_bytes_sec" => tuning.disk_bytes.read = rate()?,
            "quota:disk_write_bytes_sec" => tuning.disk_bytes.write = rate()?,
            "quota:disk_total_bytes_sec" => tuning.disk_bytes.total = rate()?,
            "quota:disk_read_iops_sec" => tuning.disk_iops.read = rate()?,
            "quota:disk_write_iops_sec" => tuning.disk_iops.write = rate()?,
            "quota:disk_total_iops_sec" => tuning.disk_iops.total = rate()?,
            "quota:vif_inbound_average" => tuning.nic[0].average = number(value, 0..=KILOBYTES_MAX)?,
            "quota:vif_inbound_peak" => tuning.nic[0].peak = number(value, 0..=KILOBYTES_MAX)?,
            "quota:vif_inbound_burst" => tuning.nic[0].burst = number(value, 0..=BURST_MAX)?,
            "quota:vif_outbound_average" => tuning.nic[1].average = number(value, 0..=KILOBYTES_MAX)?,
            "quota:vif_outbound_peak" => tuning.nic[1].peak = number(value, 0..=KILOBYTES_MAX)?,
            "quota:vif_outbound_burst" => tuning.nic[1].burst = number(value, 0..=BURST_MAX)?,
            _ if placement::rule(key, value)?.is_some() => {}
            _ => check_changes_nothing(key, value)?,
        }
        Ok(())
    }

    /// Prefers sockets to cores and cores to threads, as Nova does.
    fn topology(&self, vcpus: u32) -> Option<[u32; 3]> {
        let choices = |level: usize, of: u32| {
            let (exactly, at_most) = (self.exactly[level], self.at_most[level].unwrap_or(COUNT_MAX));
            let fits = move |count: &u32| of.is_multiple_of(*count) && exactly.is_none_or(|exactly| exactly == *count);
            (1..=of.min(at_most)).rev().filter(fits)
        };
        choices(0, vcpus).find_map(|sockets| {
            choices(1, vcpus / sockets).find_map(|cores| {
                let threads = vcpus / sockets / cores;
                (choices(2, threads).next() == Some(threads)).then_some([sockets, cores, threads])
            })
        })
    }
}

fn check_changes_nothing(key: &str, value: &str) -> Result<(), String> {
    let has = |words: &str, word: &str| words.split(' ').any(|known| known.eq_ignore_ascii_case(word));
    // `resources` and `trait` may end in the name of a request group.
    let is_novas = |space: &str| has(NAMESPACES, space) || space.starts_with("resources") || space.starts_with("trait");
    match DEFAULTS.iter().find(|(known, _)| *known == key) {
        Some((_, values)) if has(values, value) => Ok(()),
        Some((_, values)) => Err(format!("only {} is supported", values.replace(' ', " or "))),
        None if ALWAYS_OFF.contains(&key) => match switch(value)? {
            true => Err("only false is supported".into()),
            false => Ok(()),
        },
        None if key.split_once(':').is_some_and(|(space, _)| is_novas(space)) => {
            Err("Halo does not support it; docs/flavors.md lists the supported ones".into())
        }
        None => Ok(()),
    }
}

fn number<T: std::str::FromStr + std::fmt::Display + PartialOrd>(
    value: &str,
    range: RangeInclusive<T>,
) -> Result<T, String> {
    let number = value.parse().ok().filter(|number| range.contains(number));
    number.ok_or_else(|| format!("it must be an integer from {} to {}", range.start(), range.end()))
}

fn switch(value: &str) -> Result<bool, &'static str> {
    openstack::fields::value::boolean_word(value).ok_or("it must be true or false")
}

fn watchdog(value: &str) -> Result<Option<WatchdogAction>, &'static str> {
    match value {
        "disabled" => Ok(None),
        "none" => Ok(Some(WatchdogAction::None)),
        "reset" => Ok(Some(WatchdogAction::Reset)),
        "poweroff" => Ok(Some(WatchdogAction::Poweroff)),
        _ => Err("the supported values are disabled, none, reset, poweroff"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For 8 vCPUs.
    fn read(specs: &str) -> Result<Tuning, String> {
        let mut flavor = crate::flavor::FLAVORS[4].clone();
        let pairs = specs.split(',').filter_map(|pair| pair.split_once('='));
        flavor.extra_specs = pairs.map(|(key, value)| (key.into(), value.into())).collect();
        flavor.check_specs()
    }

    #[test]
    fn labels_and_defaults_change_nothing() {
        let specs = "tier=gold,billing:class=a,hw_rng:allowed=True,hw:cpu_policy=shared,hw:mem_encryption=no,trait:CUSTOM_A=required";
        assert_eq!(read(specs), Ok(Tuning::default()));
    }

    #[test]
    fn the_topology_has_as_many_sockets_as_allowed() {
        for (specs, topology) in [
            ("hw:cpu_threads=2", Some([4, 1, 2])),
            ("hw:cpu_max_sockets=3", Some([2, 4, 1])),
            ("hw:cpu_sockets=1,hw:cpu_max_cores=2", Some([1, 2, 4])),
            ("hw:cpu_cores=3", None),
            ("hw:cpu_sockets=4,hw:cpu_max_sockets=2", None),
            ("hw:cpu_sockets=1,hw:cpu_cores=2,hw:cpu_threads=2", None),
        ] {
            assert_eq!(
                read(specs).ok().map(|tuning| tuning.topology.unwrap()),
                topology,
                "{specs}"
            );
        }
    }

    #[test]
    fn what_is_not_honoured_is_refused_by_name() {
        for specs in [
            "hw:cpu_policy=dedicated",
            "hw:numa_nodes=2",
            "hw:cpu_cores=0",
            "hw:mem_encryption=true",
            "hw:watchdog_action=pause",
            "hw_rng:allowed=maybe",
            "hide_hypervisor_id=true",
            "quota:vif_inbound_peak=-1",
            "quota:disk_read_iops_sec=-1",
            "quota:disk_total_iops_sec=5,quota:disk_read_iops_sec=5",
            "resources1:VGPU=1",
            "trait:HW_CPU_X86_AVX2=required",
            "trait1:CUSTOM_A=required",
            "aggregate_instance_extra_specs:ghz=>= 3",
        ] {
            assert!(read(specs).expect_err(specs).contains(specs.split('=').next().unwrap()));
        }
    }
}
