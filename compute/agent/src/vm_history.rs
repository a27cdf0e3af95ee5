//! Each VM's counters of the last hour, in memory.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use compute_protocol::{Diagnostics, Power, Reply, SAMPLES_MAX, Sample};
use uuid::Uuid;

use crate::agent::Host;
use crate::{blocking, statistics};

const KEEP: Duration = Duration::from_secs(3600);

type Samples = BTreeMap<Uuid, VecDeque<(Instant, Sample)>>;

#[derive(Default)]
pub(crate) struct VmHistory(Mutex<Samples>);

impl VmHistory {
    fn lock(&self) -> MutexGuard<'_, Samples> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, vm: Uuid, counters: &Diagnostics) {
        let sample = Sample {
            age_ms: 0,
            cpu_ns: counters.cpu_ns,
            memory_bytes: counters.resident_kib.min(counters.memory_kib) * 1024,
            read_bytes: counters.disks.iter().map(|disk| disk.read_bytes).sum(),
            written_bytes: counters.disks.iter().map(|disk| disk.write_bytes).sum(),
            received_bytes: counters.nics.iter().map(|nic| nic.received.bytes).sum(),
            sent_bytes: counters.nics.iter().map(|nic| nic.sent.bytes).sum(),
        };
        let mut all = self.lock();
        let samples = all.entry(vm).or_default();
        samples.truncate(SAMPLES_MAX - 1);
        samples.push_front((Instant::now(), sample));
    }

    pub(crate) fn reply(&self, vm: Uuid) -> Reply {
        let aged = |(taken, sample): &(Instant, Sample)| Sample {
            age_ms: taken.elapsed().as_millis() as u64,
            ..*sample
        };
        let samples = self.lock().get(&vm).into_iter().flatten().rev().map(aged).collect();
        Reply::History { samples }
    }
}

pub(crate) async fn keep_sampling(host: Arc<Host>) {
    loop {
        tokio::time::sleep(KEEP / SAMPLES_MAX as u32).await;
        let host = Arc::clone(&host);
        blocking(move || sample(&host)).await;
    }
}

fn sample(host: &Host) {
    for domain in host.driver.list().unwrap_or_default() {
        if domain.power == Power::Running
            && let Reply::Diagnostics(counters) = statistics::diagnostics(host, domain.id)
        {
            host.vm_history.add(domain.id, &counters);
        }
    }
    host.vm_history.lock().retain(|_, samples| {
        samples.retain(|(taken, _)| taken.elapsed() < KEEP);
        !samples.is_empty()
    });
}
