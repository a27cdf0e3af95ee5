//! The Prometheus metrics of this process.
//!
//! ```text
//! counted where it happens (`metrics::counter!`) --> a long-lived recorder -------+--> text
//! read on each scrape: node, shards, files ------> a recorder for this scrape ----+
//! ```
//! The per-scrape recorder prevents stale series: a disk that is out of service reports only its state, and a shard's repair
//! backlog is reported only by the process that currently leads the shard.
//!
//! `docs/monitoring.md` is the manual.

mod catalog;
mod certificates;
mod host_metrics;
mod node_metrics;
mod process;
mod recorder;
mod render_thread;
mod volume_metrics;

use std::path::PathBuf;
use std::sync::Arc;

use halo_cli::admin_documents::HostView;
use halo_config::Config;
use ids::ShardId;
use metadata::query::Summary;
use metrics::{counter, gauge};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use node::backups::BackupState;
use node::work::passes::Passes;
use wire::status::NodeStatus;

pub use self::certificates::CertificateEnds;
pub(crate) use self::node_metrics::lacks_leader;
pub(crate) use self::recorder::LATENCY_LIMITS;
use self::render_thread::RenderThread;
use crate::api::volumes::{Overdue, VolumeView};

/// All that is told.
#[derive(Clone)]
pub struct Monitoring {
    counted: PrometheusHandle,
    certificates: CertificateEnds,
    ca_file: Option<PathBuf>,
    thread: RenderThread,
}

/// What was asked for this answer.
#[derive(Default)]
pub struct Asked {
    /// The node in this process.
    pub node: Option<NodeStatus>,
    /// The shards that it leads, as far as they answered.
    pub led: Vec<(ShardId, Summary)>,
    /// The backups of the metadata, if it leads the system shard.
    pub backups: Option<BackupState>,
    /// The background checks, likewise.
    pub passes: Option<Passes>,
    /// The volumes, likewise.
    pub volumes: Arc<[VolumeView]>,
    /// Their overdue backups, likewise.
    pub overdue: Arc<[Overdue]>,
    /// The VM hosts, if it has the compute role.
    pub hosts: Vec<HostView>,
    /// The time, in milliseconds since the Unix epoch.
    pub now_ms: u64,
}

impl Monitoring {
    /// Begins to count.
    ///
    /// # Errors
    /// When this process counts already, or cannot start a thread.
    pub fn start(config: &Config, certificates: CertificateEnds) -> anyhow::Result<Self> {
        Ok(Self {
            counted: recorder::start()?,
            certificates,
            ca_file: config.cluster.tls.as_ref().map(|tls| tls.ca_file.to_path_buf()),
            thread: RenderThread::start()?,
        })
    }

    /// Everything in Prometheus' text format.
    pub async fn text(&self, asked: Asked) -> Option<String> {
        let monitoring = self.clone();
        self.thread.run(move || monitoring.render(&asked)).await
    }

    /// Parses the counters and histograms, which are in that format too.
    pub(crate) async fn read_counted<T: Send + 'static>(&self, parse: fn(&str) -> T) -> Option<T> {
        let counted = self.counted.clone();
        self.thread.run(move || parse(&counted.render())).await
    }

    /// Reads files.
    fn render(&self, asked: &Asked) -> String {
        let read = PrometheusBuilder::new().build_recorder();
        metrics::with_local_recorder(&read, || {
            catalog::describe();
            gauge!("halo_build_info", "version" => env!("CARGO_PKG_VERSION")).set(1.0);
            process::record();
            tasks::reports().iter().for_each(record_task);
            certificates::record(&self.certificates, self.ca_file.as_deref(), asked.now_ms);
            if let Some(status) = &asked.node {
                node_metrics::record(status);
            }
            node_metrics::record_led(&asked.led);
            if let Some(passes) = &asked.passes {
                node_metrics::record_passes(passes, asked.now_ms);
            }
            asked.hosts.iter().for_each(host_metrics::record);
            asked.volumes.iter().for_each(volume_metrics::record);
            volume_metrics::record_overdue(&asked.overdue);
            if let Some(backups) = &asked.backups {
                node_metrics::record_backups(backups, asked.now_ms);
            }
        });
        self.counted.render() + &read.handle().render()
    }
}

fn record_task(report: &tasks::Report) {
    let failing = report.state != tasks::State::Recovered;
    gauge!("halo_task_failing", "task" => report.task.clone()).set(u8::from(failing));
    counter!("halo_task_panics_total", "task" => report.task.clone()).absolute(report.panics);
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Counts nothing.
    pub(crate) fn silent() -> Monitoring {
        Monitoring {
            counted: PrometheusBuilder::new().build_recorder().handle(),
            certificates: Arc::new(Vec::new),
            ca_file: None,
            thread: RenderThread::start().unwrap(),
        }
    }

    #[tokio::test]
    async fn scrapes_leave_no_memory_with_the_blocking_threads() {
        fn check_thread() {
            assert_eq!(std::thread::current().name(), Some("metrics"));
        }
        let monitoring = Monitoring {
            certificates: Arc::new(|| {
                check_thread();
                Vec::new()
            }),
            ..silent()
        };
        assert!(monitoring.text(Asked::default()).await.is_some());
        assert!(monitoring.read_counted(|_| check_thread()).await.is_some());
    }

    #[test]
    fn each_metric_comes_with_its_meaning() {
        let text = silent().render(&Asked::default());
        let lines: Vec<&str> = text.lines().collect();
        let kinds: Vec<usize> = (0..lines.len())
            .filter(|at| lines[*at].starts_with("# TYPE "))
            .collect();
        assert!(kinds.len() >= 5, "{text}");
        for at in kinds {
            assert!(at > 0 && lines[at - 1].starts_with("# HELP "), "{}", lines[at]);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_is_failing_from_its_panic_until_it_has_recovered() {
        tasks::attempt("measured".into(), async { panic!("once") }).await;
        for failing in [1, 0] {
            let text = silent().render(&Asked::default());
            assert!(
                text.contains(&format!("halo_task_failing{{task=\"measured\"}} {failing}")),
                "{text}"
            );
            assert!(text.contains("halo_task_panics_total{task=\"measured\"} 1"), "{text}");
            tokio::time::sleep(tasks::RECOVERED_AFTER).await;
        }
    }

    #[test]
    fn a_volume_has_metrics_without_its_name() {
        let text = silent().render(&Asked {
            volumes: [crate::api::volumes::sample()].into(),
            ..Asked::default()
        });
        let volume = format!("volume=\"{}\"", uuid::Uuid::nil());
        assert!(text.contains(&format!("halo_volume_damaged{{{volume}}} 1")), "{text}");
        assert!(text.contains(&format!("io_requests_total{{{volume},operation=\"write\"}} 4")));
        assert!(!text.contains("[2J"));
    }

    #[test]
    fn overdue_backups_have_a_limited_number_of_series() {
        let text = silent().render(&Asked {
            overdue: crate::api::volumes::overdue_samples(101),
            ..Asked::default()
        });
        assert_eq!(text.matches("halo_volume_backup_overdue{").count(), 100);
    }

    #[test]
    fn what_is_over_is_not_told_any_more() {
        let monitoring = silent();
        let summary = Summary {
            short_chunks: 3,
            ..Summary::default()
        };
        let asked = |led| Asked {
            led,
            ..Asked::default()
        };
        let leads = monitoring.render(&asked(vec![(ShardId(2), summary)]));
        assert!(leads.contains("halo_shard_short_chunks{shard=\"2\"} 3"), "{leads}");
        let follows = monitoring.render(&asked(Vec::new()));
        assert!(!follows.contains("halo_shard_short_chunks"), "{follows}");
    }
}
