//! The driver that runs VMs with libvirt.
//!
//! A domain is named `halo-CLUSTER-ID`, which lets the agent distinguish its own domains from others.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use compute_protocol::bounds::{REASON_BYTES_MAX, beginning};
use compute_protocol::vnc::Device;
use compute_protocol::{Diagnostics, MachineType, NicModel, Power, VirtType};
use uuid::Uuid;
use virt::connect::Connect;
use virt::domain::{Domain as Handle, DomainPausedReason, DomainShutoffReason, DomainState, DomainStateReason};
use virt::enumutil::Enum;
use virt::error::{Error, ErrorNumber};
use virt::sys;

use super::capabilities::between;
use super::mirror::{self, Mirror};
use super::resets::{self, Watched};
use super::{
    Capabilities, Card, Disk, Domain, Driver, DriverError, Nic, Plan, VolumeDrive, domain_xml, nic_xml, volume_xml,
};
use crate::data_folder::there;
use crate::libvirtd::Libvirtd;
use crate::reconcile::OffCause;

/// How long the guest agent may take. A freeze first writes out the guest's cache.
const FREEZE_SECONDS: i32 = 20;
const THAW_SECONDS: i32 = 5;

/// Machines run by the libvirtd behind one address.
pub struct Libvirt {
    pub(crate) libvirtd: Libvirtd,
    prefix: String,
    virt: VirtType,
    pub(crate) capabilities: Capabilities,
    /// Shared by all calls, and made anew when libvirtd went away.
    connection: Mutex<Option<Watched>>,
}

impl Libvirt {
    /// Machines of `cluster` under `libvirtd`. Connects at the first call.
    #[must_use]
    pub fn new(libvirtd: Libvirtd, cluster: &str, virt: VirtType) -> Self {
        // Otherwise libvirt prints every refusal to the agent's error output.
        virt::error::clear_error_callback();
        Self {
            libvirtd,
            prefix: format!("halo-{cluster}-"),
            virt,
            capabilities: Capabilities::default(),
            connection: Mutex::new(None),
        }
    }

    /// Finds out what libvirt and QEMU can do; domains are defined accordingly from then on. libvirt looks at QEMU for
    /// it, which takes seconds the first time.
    ///
    /// # Errors
    /// When libvirt does not answer.
    pub fn probe(&mut self) -> Result<Capabilities, DriverError> {
        let host = self.call(Connect::capabilities)?;
        let kind = domain_xml::domain_type(self.virt);
        let qemu = self.call(|connection| {
            let domain = connection.domain_capabilities(None, Some("x86_64"), Some("q35"), Some(kind), 0)?;
            Ok((domain, connection.hyp_version()?))
        });
        // VMs that run must be looked after even so.
        let (domain, version) = qemu.unwrap_or_else(|error| {
            tracing::warn!(%error, "QEMU for x86-64 cannot be examined, so VMs may not start; is it installed?");
            (String::new(), 0)
        });
        self.capabilities = Capabilities::read(&host, &domain, version, self.virt);
        Ok(self.capabilities.clone())
    }

    /// Gives VMs this CPU model from their next start. Call it after [`Self::probe`]. Returns the feature that names their CPU.
    ///
    /// # Errors
    /// When this host cannot run the model.
    pub fn choose_cpu(&mut self, model: Option<String>) -> Result<String, String> {
        let host = &mut self.capabilities;
        if model.as_ref().is_some_and(|model| !host.cpu_models.contains(model)) {
            return Err(format!(
                "this host cannot run its cpu_model; choose one of: {}",
                host.cpu_models.join(", ")
            ));
        }
        host.cpu_model = model;
        let (kind, model) = (
            domain_xml::domain_type(self.virt),
            host.named_cpu(self.virt).unwrap_or(&host.host_cpu),
        );
        Ok(format!("{}{kind}/{model}", compute_protocol::migration::CPU_FEATURE))
    }

    /// The XML that this host defines a VM with.
    pub(crate) fn render(&self, plan: &Plan) -> String {
        let name = format!("{}{}", self.prefix, plan.id);
        domain_xml::render(plan, &name, self.virt, &self.capabilities)
    }

    pub(super) fn log(&self, id: Uuid) -> PathBuf {
        self.libvirtd.machine_logs().join(format!("{}{id}.log", self.prefix))
    }

    /// Calls libvirt. An error on a connection that broke says nothing about the machine.
    fn call<T>(&self, work: impl FnOnce(&Connect) -> Result<T, Error>) -> Result<T, DriverError> {
        let connection = self.connection()?;
        work(&connection).map_err(|error| {
            if connection.is_alive().unwrap_or(false) {
                return DriverError::Refused(error.message().to_owned());
            }
            *self.kept() = None;
            DriverError::Away(error.message().to_owned())
        })
    }

    fn connection(&self) -> Result<Connect, DriverError> {
        let mut kept = self.kept();
        if let Some(watched) = kept.as_ref() {
            return Ok(watched.connection.clone());
        }
        let opened =
            Watched::open(&self.libvirtd.uri()).map_err(|error| DriverError::Away(error.message().to_owned()))?;
        Ok(kept.insert(opened).connection.clone())
    }

    fn kept(&self) -> std::sync::MutexGuard<'_, Option<Watched>> {
        self.connection.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Uses a connection of its own: libvirtd serves five requests of each at once, and the guest decides how long this takes.
    fn ask_guest(&self, id: Uuid, command: &str, seconds: i32) -> Result<String, DriverError> {
        let connection = Connect::open(Some(self.libvirtd.uri().as_str()))
            .map_err(|error| DriverError::Away(error.message().to_owned()))?;
        let request = serde_json::json!({ "execute": command }).to_string();
        connection
            .lookup_domain_by_uuid(id)
            .and_then(|domain| domain.qemu_agent_command(&request, seconds, 0))
            .map_err(|error| DriverError::Refused(beginning(error.message(), REASON_BYTES_MAX).to_owned()))
    }

    /// Does something to a domain that must be there.
    pub(super) fn with<T>(&self, id: Uuid, work: impl FnOnce(&Handle) -> Result<T, Error>) -> Result<T, DriverError> {
        self.call(|connection| work(&lookup(connection, id)?.ok_or_else(Error::last_error)?))
    }
}

impl Driver for Libvirt {
    fn libvirt(&self) -> Result<&Libvirt, DriverError> {
        Ok(self)
    }

    fn define(&self, plan: &Plan) -> Result<(), DriverError> {
        let wanted = plan.hardware.video;
        if wanted.is_some_and(|model| model != self.capabilities.video(wanted)) {
            tracing::warn!(machine = %plan.id, ?wanted, "QEMU lacks the image's video model; the VM gets VGA");
        }
        let xml = self.render(plan);
        self.call(|connection| connection.define_domain_xml(&xml).map(|_| ()))
    }

    fn start_paused(&self, id: Uuid) -> Result<(), DriverError> {
        self.with(id, |domain| domain.create_with_flags(sys::VIR_DOMAIN_START_PAUSED))
    }

    fn resume(&self, id: Uuid) -> Result<(), DriverError> {
        self.with(id, Handle::resume)
    }

    fn pause(&self, id: Uuid) -> Result<(), DriverError> {
        self.with(id, Handle::suspend)
    }

    fn has_guest_agent(&self, id: Uuid) -> Result<bool, DriverError> {
        let xml = self.with(id, |domain| domain.xml_desc(0))?;
        Ok(xml.contains("<target type='virtio' name='org.qemu.guest_agent.0' state='connected'"))
    }

    fn freeze(&self, id: Uuid) -> Result<bool, DriverError> {
        let reply = self.ask_guest(id, "guest-fsfreeze-freeze", FREEZE_SECONDS)?;
        let count = between(&reply, "\"return\":", "}").and_then(|count| count.trim().parse::<u32>().ok());
        count
            .map(|count| count > 0)
            .ok_or_else(|| DriverError::Refused("the guest agent's reply is not a number".into()))
    }

    fn thaw(&self, id: Uuid) -> Result<(), DriverError> {
        match self.ask_guest(id, "guest-fsfreeze-thaw", THAW_SECONDS) {
            // The guest's settings forbid the command, so no retry would succeed.
            Err(DriverError::Refused(why)) if why.contains("has been disabled") => Ok(()),
            thawed => thawed.map(drop),
        }
    }

    fn save(&self, id: Uuid) -> Result<(), DriverError> {
        self.with(id, |domain| domain.managed_save(sys::VIR_DOMAIN_SAVE_PAUSED))
    }

    fn is_saved(&self, id: Uuid) -> Result<bool, DriverError> {
        self.with(id, |domain| domain.has_managed_save(0))
    }

    fn discard_saved(&self, id: Uuid) -> Result<(), DriverError> {
        self.with(id, |domain| domain.managed_save_remove(0))
    }

    fn console_path(&self, id: Uuid, device: Device) -> Result<Option<PathBuf>, DriverError> {
        let xml = self.call(|connection| match lookup(connection, id)? {
            Some(domain) if domain.is_active()? => domain.xml_desc(0),
            _ => Ok(String::new()),
        })?;
        if device == Device::Serial {
            let number =
                between(&xml, "<console type='pty' tty='/dev/pts/", "'").and_then(|number| number.parse::<u32>().ok());
            return Ok(number.map(|number| format!("/dev/pts/{number}").into()));
        }
        let socket = between(&xml, "<listen type='socket' socket='", "'");
        Ok(socket.map(|socket| self.libvirtd.outside(socket.as_ref())))
    }

    fn shut_down(&self, id: Uuid) -> Result<(), DriverError> {
        self.with(id, |domain| {
            domain.shutdown_flags(sys::VIR_DOMAIN_SHUTDOWN_ACPI_POWER_BTN)
        })
    }

    fn destroy(&self, id: Uuid) -> Result<(), DriverError> {
        self.call(|connection| match lookup(connection, id)? {
            Some(domain) if domain.is_active()? => domain.destroy(),
            _ => Ok(()),
        })
    }

    fn reboot(&self, id: Uuid) -> Result<(), DriverError> {
        self.with(id, Handle::reset)
    }

    fn undefine(&self, id: Uuid) -> Result<(), DriverError> {
        // The UEFI variables belong with the disks, which may outlive the domain.
        let flags = sys::VIR_DOMAIN_UNDEFINE_MANAGED_SAVE | sys::VIR_DOMAIN_UNDEFINE_KEEP_NVRAM;
        self.call(|connection| match lookup(connection, id)? {
            Some(domain) => domain.undefine_flags(flags),
            None => Ok(()),
        })?;
        resets::forget(id);
        there(std::fs::remove_file(self.log(id))).map_err(|error| DriverError::Refused(error.to_string()))?;
        Ok(())
    }

    fn find(&self, id: Uuid) -> Result<Option<Domain>, DriverError> {
        let found = self.call(|connection| {
            let domain = lookup(connection, id)?;
            domain.map(|domain| domain.state()).transpose()
        })?;
        found.map(|state| seen(id, state)).transpose()
    }

    fn begin_mirror(&self, id: Uuid, drive: &str, target: &Path) -> Result<(), DriverError> {
        self.with(id, |domain| mirror::begin(domain, drive, target))
    }

    fn mirror(&self, id: Uuid, drive: &str) -> Result<Mirror, DriverError> {
        self.call(|connection| {
            lookup(connection, id)?
                .as_ref()
                .map_or(Ok(Mirror::Absent), |domain| mirror::state(domain, drive))
        })
    }

    fn end_mirror(&self, id: Uuid, drive: &str) -> Result<(), DriverError> {
        self.with(id, |domain| mirror::end(domain, drive))
    }

    fn list(&self) -> Result<Vec<Domain>, DriverError> {
        let found = self.call(|connection| {
            let mut found = Vec::new();
            for domain in connection.list_all_domains(0)? {
                let name = domain.name()?;
                let id = name.strip_prefix(&self.prefix).and_then(|id| id.parse().ok());
                let Some(id) = id else { continue };
                let state = domain.state()?;
                // The binding hides the error for a domain that was removed since the listing.
                if matches!(state.0, Enum::Known(_)) || lookup(connection, id)?.is_some() {
                    found.push((id, state));
                }
            }
            Ok(found)
        })?;
        found.into_iter().map(|(id, state)| seen(id, state)).collect()
    }

    fn version(&self) -> Result<u32, DriverError> {
        self.call(Connect::hyp_version)
    }

    fn counters(&self, id: Uuid) -> Result<Diagnostics, DriverError> {
        self.with(id, super::counters::read)
    }

    fn nics(&self, id: Uuid) -> Result<Vec<Nic>, DriverError> {
        let xml = self.with(id, |domain| domain.xml_desc(0))?;
        Ok(nic_xml::parse(&xml).map(|(nic, _)| nic).collect())
    }

    fn defined_nics(&self, id: Uuid) -> Result<Vec<Nic>, DriverError> {
        let xml = self.with(id, |domain| domain.xml_desc(sys::VIR_DOMAIN_XML_INACTIVE))?;
        Ok(nic_xml::parse(&xml).map(|(nic, _)| nic).collect())
    }

    fn plug(&self, id: Uuid, card: &Card, model: NicModel) -> Result<(), DriverError> {
        self.with(id, |domain| attach(domain, &nic_xml::render(card, model)))
    }

    fn set_link(&self, id: Uuid, nic: &Nic, up: bool) -> Result<(), DriverError> {
        self.with(id, |domain| {
            let xml = nic_xml::with_link(&domain.xml_desc(0)?, nic, up);
            xml.map_or(Ok(()), |xml| {
                domain.update_device_flags(&xml, sys::VIR_DOMAIN_AFFECT_LIVE)
            })
        })
    }

    fn unplug(&self, id: Uuid, nic: &Nic) -> Result<(), DriverError> {
        self.with(id, |domain| {
            let xml = nic_xml::with_link(&domain.xml_desc(0)?, nic, false);
            xml.map_or(Ok(()), |xml| domain.detach_device(&xml))
        })
    }

    fn disks(&self, id: Uuid) -> Result<Vec<Disk>, DriverError> {
        Ok(volume_xml::disks(&self.with(id, |domain| domain.xml_desc(0))?))
    }

    fn plug_volume(&self, id: Uuid, drive: &VolumeDrive) -> Result<(), DriverError> {
        self.with(id, |domain| {
            let is_q35 = domain.xml_desc(0)?.contains("model='pcie-root'");
            let machine = if is_q35 { MachineType::Q35 } else { MachineType::Pc };
            attach(domain, &volume_xml::render(drive, machine))
        })
    }

    fn unplug_volume(&self, id: Uuid, attachment: Uuid) -> Result<(), DriverError> {
        self.with(id, |domain| {
            volume_xml::find(&domain.xml_desc(0)?, attachment).map_or(Ok(()), |disk| domain.detach_device(&disk.xml()))
        })
    }

    /// QEMU reconnects only for a request. An idle guest sends none, and libvirt has no call that does.
    fn reconnect_volume(&self, id: Uuid, attachment: Uuid) -> Result<(), DriverError> {
        self.with(id, |domain| {
            if let Some(node) = volume_xml::find(&domain.xml_desc(0)?, attachment).and_then(|disk| disk.node()) {
                let read = format!("qemu-io {node} \"read -q 0 4096\"");
                domain.qemu_monitor_command(&read, sys::VIR_DOMAIN_QEMU_MONITOR_COMMAND_HMP)?;
            }
            Ok(())
        })
    }

    fn grow_volume(&self, id: Uuid, attachment: Uuid, bytes: u64) -> Result<(), DriverError> {
        self.with(id, |domain| {
            volume_xml::find(&domain.xml_desc(0)?, attachment).map_or(Ok(()), |disk| {
                domain.block_resize(disk.target, bytes, sys::VIR_DOMAIN_BLOCK_RESIZE_BYTES)
            })
        })
    }
}

fn lookup(connection: &Connect, id: Uuid) -> Result<Option<Handle>, Error> {
    match connection.lookup_domain_by_uuid(id) {
        Err(error) if error.code() == Enum::Known(ErrorNumber::NoDomain) => Ok(None),
        found => found.map(Some),
    }
}

/// The binding's `attach_device` returns `Ok` whatever libvirt says.
fn attach(domain: &Handle, xml: &str) -> Result<(), Error> {
    domain.attach_device_flags(xml, sys::VIR_DOMAIN_AFFECT_LIVE)
}

type State = (virt::domain::DomainStateEnum, virt::domain::DomainStateReasonEnum);

/// The binding answers an unknown state when libvirt did not answer at all, so one is never taken for "off".
fn seen(id: Uuid, (state, reason): State) -> Result<Domain, DriverError> {
    let Enum::Known(state) = state else {
        return Err(DriverError::Away("the domain's state was not reported".into()));
    };
    let power = match state {
        DomainState::Running | DomainState::Blocked | DomainState::Shutdown => Power::Running,
        DomainState::Paused | DomainState::PMSuspended => Power::Paused,
        DomainState::Shutoff => Power::Stopped,
        DomainState::Crashed => Power::Crashed,
        DomainState::NoState => Power::Other,
    };
    let off = match reason {
        Enum::Known(DomainStateReason::Shutoff(Enum::Known(reason))) => off_cause(reason),
        Enum::Known(DomainStateReason::Crashed(_)) => Some(OffCause::Broken),
        _ => None,
    };
    let io_error = matches!(
        reason,
        Enum::Known(DomainStateReason::Paused(Enum::Known(DomainPausedReason::IOError)))
    );
    Ok(Domain {
        id,
        power,
        off,
        io_error,
        boots: resets::boots(id),
    })
}

fn off_cause(reason: DomainShutoffReason) -> Option<OffCause> {
    match reason {
        DomainShutoffReason::Shutdown => Some(OffCause::Shutdown),
        DomainShutoffReason::Destroyed | DomainShutoffReason::Crashed | DomainShutoffReason::Failed => {
            Some(OffCause::Broken)
        }
        DomainShutoffReason::Unknown
        | DomainShutoffReason::Migrated
        | DomainShutoffReason::Saved
        | DomainShutoffReason::FromSnapshot
        | DomainShutoffReason::Daemon => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::driver::domain_xml::tests::plan;

    #[test]
    fn a_guest_without_room_is_told_from_one_that_somebody_holds() {
        let paused = |reason| DomainStateReason::Paused(Enum::Known(reason));
        let io_error = |reason| {
            let state = (Enum::Known(DomainState::Paused), Enum::Known(paused(reason)));
            seen(Uuid::nil(), state).expect("it was told").io_error
        };
        assert!(io_error(DomainPausedReason::IOError));
        assert!(!io_error(DomainPausedReason::User));
    }

    #[test]
    fn a_device_that_libvirt_refuses_is_an_error() {
        let connection = Connect::open(Some("test:///default")).expect("it is part of libvirt");
        let domain = connection.lookup_domain_by_name("test").expect("the driver has it");
        assert!(attach(&domain, "<disk/>").is_err());
    }

    /// libvirt's own test driver lives in the process: it reads the XML as the real one does.
    #[test]
    fn every_name_is_taken_by_libvirt_as_text() {
        let connection = Connect::open(Some("test:///default")).expect("it is part of libvirt");
        let every = (0..=0x2fff).chain(0xfff0..=0x1_0010).filter_map(char::from_u32);
        let nasty = "</title><devices><disk/></devices>\n&amp;]]>'\"".chars();
        let plan = Plan {
            name: nasty.chain(every).collect(),
            ..plan()
        };
        let xml = domain_xml::render(&plan, "halo-x", VirtType::Qemu, &Capabilities::default());
        let xml = xml.replace("type='qemu'>", "type='test'>");
        let domain = connection.define_domain_xml(&xml).expect("it is a domain");
        let back = domain.xml_desc(0).expect("it is told");
        assert_eq!(back.matches("<disk ").count(), 2, "{back}");
        assert!(back.contains("<title>&lt;/title&gt;&lt;devices&gt;"), "{back}");
        assert_eq!(domain.uuid().expect("it has one"), plan.id);

        let nics = |xml: &str| nic_xml::parse(xml).map(|(nic, _)| nic).collect::<Vec<_>>();
        let Card { mac, tap, .. } = plan.cards[0].clone();
        let nic = Nic { mac, tap, up: false };
        assert_eq!(nics(&back), std::slice::from_ref(&nic));
        assert_eq!(
            nics(&nic_xml::with_link(&back, &nic, true).unwrap()),
            [Nic { up: true, ..nic }]
        );
    }
}
