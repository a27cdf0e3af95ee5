//! Opens the pseudo-terminal of a VM's serial port. libvirt's console streams would buffer a guest's output without a bound.

use std::fs::File;
use std::io;
use std::path::Path;

use rustix::fs::{Mode, OFlags};
use tokio::io::{Join, join};
use tokio::net::unix::pipe::{Receiver, Sender};

/// QEMU has made it raw. Fails with `WouldBlock` while it is open, because two readers would each get half of the output.
pub(crate) fn open(path: &Path) -> io::Result<Join<Receiver, Sender>> {
    let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::NONBLOCK | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    file.try_lock()?;
    Ok(join(
        Receiver::from_file_unchecked(file.try_clone()?)?,
        Sender::from_file_unchecked(file)?,
    ))
}
