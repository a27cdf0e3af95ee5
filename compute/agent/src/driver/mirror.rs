//! libvirt's block copy jobs, which mirror a running VM's drive into a file.
#![allow(unsafe_code, reason = "the crate virt does not wrap block jobs")]

use std::ffi::{CString, c_int};
use std::mem::MaybeUninit;
use std::path::Path;
use std::ptr;

use virt::domain::Domain;
use virt::error::Error;
use virt::sys;

use super::domain_xml::path;

/// The state of a drive's mirror job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mirror {
    /// The target is incomplete.
    Copying,
    /// The target equals the drive, and gets every write.
    #[default]
    Ready,
    /// There is none: it was ended, it failed, or the VM is off.
    Absent,
}

/// The copy is not shallow: a guest's write to part of a cluster could leave zeroes in the rest of the target's cluster.
pub(super) fn begin(domain: &Domain, drive: &str, target: &Path) -> Result<(), Error> {
    let drive = CString::new(drive)?;
    let xml = CString::new(format!(
        "<disk type='file'><driver type='qcow2'/><source file='{}'/><backingStore/></disk>",
        path(target)
    ))?;
    let flags = sys::VIR_DOMAIN_BLOCK_COPY_REUSE_EXT
        | sys::VIR_DOMAIN_BLOCK_COPY_TRANSIENT_JOB
        | sys::VIR_DOMAIN_BLOCK_COPY_SYNCHRONOUS_WRITES;
    // SAFETY: the domain and the strings outlive the call, and an empty list of parameters may be null.
    let status =
        unsafe { sys::virDomainBlockCopy(domain.as_ptr(), drive.as_ptr(), xml.as_ptr(), ptr::null_mut(), 0, flags) };
    checked(status).map(drop)
}

pub(super) fn state(domain: &Domain, drive: &str) -> Result<Mirror, Error> {
    if !domain.is_active()? {
        return Ok(Mirror::Absent);
    }
    let (drive, mut info) = (CString::new(drive)?, MaybeUninit::uninit());
    // SAFETY: the domain, the string and the buffer outlive the call, which only writes to the buffer.
    let jobs = unsafe { sys::virDomainGetBlockJobInfo(domain.as_ptr(), drive.as_ptr(), info.as_mut_ptr(), 0) };
    if checked(jobs)? == 0 {
        return Ok(Mirror::Absent);
    }
    // The job's progress can read 100 % before it is ready.
    let is_ready = |tag: &str| tag.starts_with("mirror ") && tag.contains(" ready='yes'");
    Ok(if domain.xml_desc(0)?.split('<').any(is_ready) {
        Mirror::Ready
    } else {
        Mirror::Copying
    })
}

pub(super) fn end(domain: &Domain, drive: &str) -> Result<(), Error> {
    let drive = CString::new(drive)?;
    // SAFETY: the domain and the string outlive the call.
    checked(unsafe { sys::virDomainBlockJobAbort(domain.as_ptr(), drive.as_ptr(), 0) }).map(drop)
}

pub(super) fn checked(status: c_int) -> Result<c_int, Error> {
    if status < 0 {
        Err(Error::last_error())
    } else {
        Ok(status)
    }
}
