//! Per-volume metrics. Volume names are omitted, because reading metrics needs no authentication.

use metrics::{counter, gauge};

use crate::api::volumes::{Overdue, VolumeView};

/// Each is an alert, and a location that is down makes every backup overdue.
const OVERDUE_SERIES_MAX: usize = 100;

pub(super) fn record_overdue(all: &[Overdue]) {
    for one in all.iter().take(OVERDUE_SERIES_MAX) {
        let (kind, id, project) = (one.kind, one.id.to_string(), one.project.clone());
        gauge!("halo_volume_backup_overdue", "kind" => kind, "id" => id, "project" => project).set(1.0);
    }
}

pub(super) fn record(volume: &VolumeView) {
    let id = || volume.id.to_string();
    let (project, status) = (volume.project.clone(), volume.status.clone());
    let host = volume.host.clone().unwrap_or_default();
    gauge!("halo_volume_info", "volume" => id(), "project" => project, "status" => status, "host" => host).set(1.0);
    gauge!("halo_volume_size_bytes", "volume" => id()).set(volume.size_bytes as f64);
    if let Some(used_bytes) = volume.used_bytes {
        gauge!("halo_volume_used_bytes", "volume" => id()).set(used_bytes as f64);
        gauge!("halo_volume_damaged", "volume" => id()).set(u8::from(volume.damaged));
    }
    let Some(connection) = &volume.connection else {
        return;
    };
    for (operation, requests) in [("read", &connection.reads), ("write", &connection.writes)] {
        let labels = [("volume", id()), ("operation", operation.to_owned())];
        counter!("halo_volume_io_requests_total", &labels).absolute(requests.count);
        counter!("halo_volume_io_bytes_total", &labels).absolute(requests.bytes);
        counter!("halo_volume_io_microseconds_total", &labels).absolute(requests.micros);
    }
}
