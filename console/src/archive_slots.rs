//! Limits how many zips a process streams at once (MEM-1), in total and per user.

use std::sync::{Arc, Weak};

use http_server::{Admission, AdmissionOptions, Permit};
use parking_lot::Mutex;

use crate::error::{Error, Result};

const LIMITS: AdmissionOptions = AdmissionOptions {
    requests_max: 16,
    bytes_max: 192 << 20,
};
const PER_USER_MAX: usize = 4;

#[derive(Clone)]
pub(crate) struct Slots {
    admission: Admission,
    /// The user of each running zip.
    running: Arc<Mutex<Vec<Weak<str>>>>,
}

/// Free again when it is dropped.
pub(crate) struct Slot {
    permit: Permit,
    _user: Arc<str>,
}

impl Slots {
    pub(crate) fn new() -> Self {
        Self {
            admission: Admission::new(LIMITS),
            running: Arc::default(),
        }
    }

    pub(crate) fn take(&self, project: &str, user: &str) -> Result<Slot> {
        let user: Arc<str> = user.into();
        let mut running = self.running.lock();
        running.retain(|other| other.strong_count() > 0);
        if running
            .iter()
            .filter_map(Weak::upgrade)
            .filter(|other| *other == user)
            .count()
            >= PER_USER_MAX
        {
            return Err(busy());
        }
        let permit = self.admission.admit(project, 0).ok_or_else(busy)?;
        running.push(Arc::downgrade(&user));
        Ok(Slot { permit, _user: user })
    }
}

impl Slot {
    pub(crate) fn grow(&self, bytes: usize) -> Result<()> {
        self.permit.grow(bytes as u64).ok_or_else(busy)
    }
}

fn busy() -> Error {
    Error::unavailable("Too many zip downloads are running. Try again when one has finished.")
}
