//! `halo admin`: an ordinary client of the admin API. Each command calls an endpoint of [`api`](crate::api), which does the work.
//!
//! Knows: the API's paths and responses, and how to display them. Must not know: the cluster's internals.

mod access;
mod access_keys;
mod apply;
mod audit_search;
mod backup_locations;
mod billing;
mod check;
mod class;
mod disks;
mod doctor_vm;
mod endpoints;
mod host_list;
mod hosts;
mod import;
mod import_users;
mod invitations;
mod keys;
mod leftovers;
mod lifecycle;
mod maintenance;
mod membership;
mod metadata_copies;
mod policy;
mod quota;
mod recovery;
mod redaction;
mod removal;
mod repair;
mod replication;
mod report;
mod responses;
mod restore;
mod ring_builders;
mod shard_count;
mod sso;
mod tables;
mod traffic;
mod volumes;

use std::time::Duration;

use clap::{Args, Subcommand};
use halo_cli::terminal;
use halo_deploy::reach::Reach;
use serde::Serialize;

pub use self::doctor_vm::check_vm;
use crate::api::lifecycle::AcceptClock;
use crate::api::model::{Buckets, DoneLine, FullStatus, NewProject, Place, ProjectLine, Projects, Uploads, Where};
use crate::api::recovery::{DeviceChanged, Failed};
use crate::api::ring_model::RepairStatus;
use crate::ring_change::model::Replacement;

/// How long it may take to add up all unfinished uploads: every one is looked at.
const UPLOADS_MAX: Duration = Duration::from_secs(600);

const EXAMPLES: &str = "Examples:
  halo admin status
  halo admin key create --name backups --bucket backup --expires 90d
  halo admin bucket list --json
  halo admin audit --action delete --last 20";

/// Inspect and manage a running cluster.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct AdminArgs {
    #[command(flatten)]
    reach: Reach,
    /// Print one JSON object.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand, Debug)]
enum Action {
    /// Show nodes, devices, shards and the number of under-replicated chunks. Exits with 1 if a majority is
    /// unreachable.
    Status,
    /// Show the throughput, latency and errors of S3 and Swift in the last hour, for the whole cluster.
    Traffic,
    /// Write an archive for a bug report: versions, status, this computer's settings and recent logs, without secrets.
    Report(report::ReportArgs),
    /// Create or update the buckets, policies and users that a file declares. Nothing is deleted.
    Apply(apply::ApplyArgs),
    /// Manage S3 access keys.
    #[command(subcommand)]
    Key(access_keys::KeyAction),
    /// Manage and back up encryption keys.
    #[command(subcommand)]
    Keys(keys::KeysAction),
    /// Manage projects, which own buckets.
    #[command(subcommand)]
    Project(ProjectAction),
    /// List buckets and incomplete uploads.
    #[command(subcommand)]
    Bucket(BucketAction),
    /// Explain access decisions, list public data, and remove bucket policies.
    #[command(subcommand)]
    Access(access::AccessAction),
    /// Define the S3 stores for imports, replication and volume backups.
    #[command(subcommand)]
    Remote(endpoints::RemoteAction),
    /// Import buckets with their history from MinIO or another S3 store, and MinIO's users.
    #[command(subcommand)]
    Import(import::ImportAction),
    /// Show and repair the replication of buckets, and allow replicas from another cluster.
    #[command(subcommand)]
    Replication(replication::ReplicationAction),
    /// Define the webhooks and brokers that get events, and show their backlog.
    #[command(subcommand)]
    Target(endpoints::TargetAction),
    /// Limit the size of buckets and projects.
    #[command(subcommand)]
    Quota(quota::QuotaAction),
    /// Preview lifecycle rules.
    #[command(subcommand)]
    Lifecycle(lifecycle::LifecycleAction),
    /// Confirm the time after a clock jump or a long outage.
    #[command(subcommand)]
    Clock(ClockAction),
    /// Finish an upgrade early.
    #[command(subcommand)]
    Upgrade(UpgradeAction),
    /// Locate an object's data.
    #[command(subcommand)]
    Object(ObjectAction),
    /// Add, drain, fail and replace disks.
    #[command(subcommand)]
    Device(DeviceAction),
    /// Manage storage policies: replication or erasure coding, and the devices to use.
    #[command(subcommand)]
    Policy(policy::PolicyAction),
    /// Map S3 storage classes to policies, and show their usage.
    #[command(subcommand)]
    Class(class::ClassAction),
    /// Show the state of repair, as recorded in the shards.
    #[command(subcommand)]
    Repair(RepairAction),
    /// Check the metadata against the devices, for every copy of every object version. Exits with 1 if it finds a
    /// problem.
    Verify(repair::VerifyArgs),
    /// Add, drain and remove nodes.
    #[command(subcommand)]
    Node(membership::NodeAction),
    /// Add shards, and recover those that have lost their majority.
    #[command(subcommand)]
    Shard(recovery::ShardAction),
    /// Back up, restore and check the metadata, and set its number of copies.
    #[command(subcommand)]
    Metadata(recovery::MetadataAction),
    /// Manage the certificates of the process that receives the command. In a cluster on several computers, that is the
    /// local node.
    #[command(subcommand)]
    Certificate(CertificateAction),
    /// Rotate token keys. Use the openstack client to manage users and tokens.
    #[command(subcommand)]
    Identity(IdentityAction),
    /// Set up single sign-on with OpenID Connect.
    #[command(subcommand)]
    Sso(sso::SsoAction),
    /// Invite people to sign up in the console.
    #[command(subcommand)]
    Invite(invitations::InviteAction),
    /// Show what projects have used in a month, and what it costs.
    Usage(billing::UsageArgs),
    /// Show and set the prices of usage.
    #[command(subcommand)]
    Prices(billing::PricesAction),
    /// Add, list and remove VM hosts. Use the openstack client to manage VMs.
    #[command(subcommand)]
    Compute(hosts::ComputeAction),
    /// Inspect volumes. Use the openstack client to manage them.
    #[command(subcommand)]
    Volume(volumes::VolumeAction),
    /// Define the buckets for volume backups, and import the backups in them.
    #[command(subcommand)]
    BackupLocation(backup_locations::LocationAction),
    /// Search the audit log for changes and deletions. Reads only the log files on this computer.
    Audit(crate::audit_search::filter::Filter),
}

#[derive(Subcommand, Debug)]
enum ProjectAction {
    /// Create a project.
    Create {
        /// Project name.
        name: String,
        /// Project id. Defaults to a random one.
        #[arg(long)]
        id: Option<String>,
    },
    /// List all projects.
    List,
    /// List the buckets, servers, volumes, backups, images and networks that deleted projects have left.
    Leftovers,
    /// Delete what a deleted project has left. Locked object versions and backups stay, and so do images and networks
    /// that other projects can use. Exits with 1 if anything stays.
    Purge {
        /// Id of the deleted project.
        project: String,
        /// Delete. Without this flag, the command only lists.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Subcommand, Debug)]
enum BucketAction {
    /// List all buckets with their shards and totals.
    List,
    /// Show the number, size and age of incomplete uploads in each bucket.
    Uploads,
}

#[derive(Subcommand, Debug)]
enum ObjectAction {
    /// Show the location and state of every copy of an object's chunks.
    Where {
        /// Bucket name.
        bucket: String,
        /// Object key.
        key: String,
        /// Version id. Defaults to the newest version.
        #[arg(long)]
        version: Option<String>,
        /// Project that owns the bucket, if the bucket's name is not global.
        #[arg(long)]
        project: Option<String>,
        /// Read and verify every copy instead of trusting the devices' indexes.
        #[arg(long)]
        verify: bool,
    },
}

#[derive(Subcommand, Debug)]
enum ClockAction {
    /// Let retention, lifecycle rules and metering follow the clocks again after a jump or outage of more than a day. Check the
    /// clocks first: a time in the future ends locks and expires objects early.
    #[command(after_help = "Example:\n  halo admin clock accept")]
    Accept {
        /// Accept the time although the status reports a wrong clock.
        #[arg(long)]
        force: bool,
    },
}

#[derive(Subcommand, Debug)]
enum UpgradeAction {
    /// Enable this release's features now instead of a day after the last node's upgrade. Upgrade all nodes and proxies
    /// first. There is no way back to an earlier release afterwards.
    #[command(after_help = "Example:\n  halo admin upgrade finish")]
    Finish,
}

#[derive(Subcommand, Debug)]
enum RepairAction {
    /// Show under-replicated chunks, their age and the progress of repair. Exits with 1 until the cluster is healed.
    Status,
}

#[derive(Subcommand, Debug)]
enum CertificateAction {
    /// Reload certificates and trusted CAs now, without waiting up to a minute for the automatic reload. Fails if peers
    /// would reject them.
    Reload,
}

#[derive(Subcommand, Debug)]
enum IdentityAction {
    /// Create a token key and keep only the newest three. A token survives two rotations; the third invalidates it.
    RotateKeys,
}

#[derive(Subcommand, Debug)]
enum DeviceAction {
    /// Discard a device's index and rebuild it from the segments.
    RebuildIndex {
        /// Device id in the ring.
        device: u32,
    },
    /// Add disks to the ring and move their share of the data to them.
    Add(membership::NewDevices),
    /// Move all data off a working disk. `halo ring status` shows the progress.
    Drain {
        /// Device id in the ring.
        device: u32,
        #[command(flatten)]
        how: ring_builders::How,
        /// Refuse any plan but this one, from `--dry-run --json`.
        #[arg(long, value_name = "ID")]
        plan: Option<String>,
    },
    /// Mark a disk as failed. Its partitions fail over to other disks, and its data is re-replicated there.
    Fail {
        /// Device id in the ring.
        device: u32,
    },
    /// Return a failed disk, or its empty replacement, to service and give it back its partitions. Also accepts a
    /// deliberately emptied folder that has no file system of its own.
    Replace {
        /// Device id in the ring.
        device: u32,
        #[command(flatten)]
        request: Replacement,
    },
    /// Allow the removal of a device's orphaned blobs. The garbage collector waits for this approval when it finds
    /// suspiciously many.
    ApproveOrphans {
        /// Device id in the ring.
        device: u32,
    },
}

/// Runs `halo admin`; false when the cluster is in a state that needs a human at once.
///
/// # Errors
/// With a sentence for people.
pub fn run(args: AdminArgs) -> anyhow::Result<bool> {
    halo_cli::small_runtime()?.block_on(execute(args))
}

async fn execute(args: AdminArgs) -> anyhow::Result<bool> {
    let shown = Shown { json: args.json };
    if let Action::Metadata(recovery::MetadataAction::Restore(wanted)) = &args.action {
        let done = restore::run(wanted).await?;
        shown.show(&done, || terminal::line(&done.done))?;
        return Ok(true);
    }
    if let Action::Audit(wanted) = &args.action {
        return audit_search::run(&args.reach, wanted, &shown).map(|()| true);
    }
    if let Action::Report(wanted) = &args.action {
        return report::run(&args.reach, wanted, &shown).await.map(|()| true);
    }
    let client = args.reach.client()?;
    match args.action {
        Action::Audit(_) | Action::Report(_) => unreachable!("handled above"),
        Action::Status => {
            let full: FullStatus = client.get("/v1/status").await?;
            shown.show(&full, || tables::status(&full))?;
            return Ok(full.status.short_chunks.is_some());
        }
        Action::Apply(wanted) => apply::run(&client, &wanted, &shown).await?,
        Action::Sso(action) => return sso::run(&client, action, &shown).await,
        Action::Invite(action) => invitations::run(&client, action, &shown).await?,
        Action::Usage(args) => billing::usage(&client, &args, &shown).await?,
        Action::Prices(action) => billing::prices(&client, action, &shown).await?,
        Action::Remote(action) => endpoints::remote(&client, action, &shown).await?,
        Action::Import(action) => return import::run(&client, action, &shown).await,
        Action::Replication(action) => return replication::run(&client, action, &shown).await,
        Action::Target(action) => return endpoints::target(&client, action, &shown).await,
        Action::Traffic => traffic::run(&client, &shown).await?,
        Action::Node(action) => return membership::node(&client, &args.reach, action, &shown).await,
        Action::Shard(action) => recovery::shard(&client, action, &shown).await?,
        Action::Metadata(action) => return recovery::metadata(&client, action, &shown).await,
        Action::Key(action) => access_keys::run(&client, action, &shown).await?,
        Action::Project(ProjectAction::Create { name, id }) => {
            let made: ProjectLine = client.post("/v1/projects", &NewProject { name, id }).await?;
            shown.show(&made, || terminal::line(format!("project {} ({})", made.id, made.name)))?;
        }
        Action::Project(ProjectAction::List) => {
            let projects: Projects = client.get("/v1/projects").await?;
            shown.show(&projects, || tables::projects(&projects))?;
        }
        Action::Project(ProjectAction::Leftovers) => leftovers::list(&client, &shown).await?,
        Action::Project(ProjectAction::Purge { project, yes }) => {
            return leftovers::purge(&client, &project, yes, &shown).await;
        }
        Action::Bucket(BucketAction::List) => {
            let buckets: Buckets = client.get("/v1/buckets").await?;
            shown.show(&buckets, || tables::buckets(&buckets))?;
        }
        Action::Bucket(BucketAction::Uploads) => {
            let uploads: Uploads = client.get_within("/v1/uploads", UPLOADS_MAX).await?;
            shown.show(&uploads, || tables::uploads(&uploads))?;
        }
        Action::Object(ObjectAction::Where {
            bucket,
            key,
            version,
            project,
            verify,
        }) => {
            let wanted = Where {
                bucket,
                key,
                version,
                project,
                verify,
            };
            let place: Place = client.post("/v1/objects/where", &wanted).await?;
            shown.show(&place, || tables::place(&place))?;
        }
        Action::Keys(action) => keys::run(&client, &args.reach, action, &shown).await?,
        Action::Class(action) => class::run(&client, action, &shown).await?,
        Action::Access(action) => return access::run(&client, action, &shown).await,
        Action::Quota(action) => quota::run(&client, action, &shown).await?,
        Action::Lifecycle(action) => lifecycle::run(&client, action, &shown).await?,
        Action::Clock(ClockAction::Accept { force }) => {
            let done: DoneLine = client.post("/v1/clock/accept", &AcceptClock { force }).await?;
            shown.show(&done, || terminal::line(&done.done))?;
        }
        Action::Upgrade(UpgradeAction::Finish) => {
            let done: DoneLine = client.post("/v1/upgrade/finish", &serde_json::json!({})).await?;
            shown.show(&done, || terminal::line(&done.done))?;
        }
        Action::Policy(action) => policy::run(&client, action, &shown).await?,
        Action::Repair(RepairAction::Status) => {
            let status: RepairStatus = client.get("/v1/repair").await?;
            shown.show(&status, || repair::show_status(&status))?;
            return Ok(status.healed == Some(true));
        }
        Action::Verify(what) => {
            let verified = repair::verify(&client, &what).await?;
            shown.show(&verified, || repair::show(&verified))?;
            return Ok(verified.whole);
        }
        Action::Certificate(CertificateAction::Reload) => {
            let done: DoneLine = client.post("/v1/certificates/reload", &serde_json::json!({})).await?;
            shown.show(&done, || terminal::line(&done.done))?;
        }
        Action::Identity(IdentityAction::RotateKeys) => {
            let done: DoneLine = client.post("/v1/identity/rotate-keys", &serde_json::json!({})).await?;
            shown.show(&done, || terminal::line(&done.done))?;
        }
        Action::Volume(volumes::VolumeAction::List) => volumes::list(&client, &shown).await?,
        Action::BackupLocation(action) => return backup_locations::run(&client, action, &shown).await,
        Action::Compute(action) => {
            hosts::run(&client, args.reach.folder(), &action, &shown).await?;
        }
        Action::Device(DeviceAction::Add(wanted)) => {
            let data = args.reach.folder();
            membership::add_devices(&client, data, wanted, &shown).await?;
        }
        Action::Device(DeviceAction::Drain { device, how, plan }) => {
            let mut source = how.source(&client, args.reach.folder());
            source.options.plan = plan;
            let plan = disks::drain(&source, device).await?;
            shown.show(&plan, || terminal::line(&plan.done))?;
        }
        Action::Device(DeviceAction::Replace { device, request }) => {
            let plan = disks::replace(&client, device, &request).await?;
            shown.show(&plan, || terminal::line(&plan.done))?;
        }
        Action::Device(DeviceAction::Fail { device }) => {
            let path = format!("/v1/devices/{device}/failed");
            let done: DeviceChanged = client.post(&path, &Failed { failed: true }).await?;
            shown.show(&done, || terminal::line(&done.done))?;
        }
        Action::Device(DeviceAction::RebuildIndex { device }) => {
            let path = format!("/v1/devices/{device}/rebuild-index");
            let done: DoneLine = client.post(&path, &serde_json::json!({})).await?;
            shown.show(&done, || terminal::line(&done.done))?;
        }
        Action::Device(DeviceAction::ApproveOrphans { device }) => {
            let path = format!("/v1/devices/{device}/approve-orphans");
            let done: DoneLine = client.post(&path, &serde_json::json!({})).await?;
            shown.show(&done, || terminal::line(&done.done))?;
        }
    }
    Ok(true)
}

/// How results are shown.
struct Shown {
    json: bool,
}

impl Shown {
    fn show<T: Serialize>(&self, value: &T, people: impl FnOnce()) -> anyhow::Result<()> {
        if self.json {
            terminal::json(value)?;
        } else {
            people();
        }
        Ok(())
    }
}
