//! The image and the compute service for a cluster that was made before there were any.

use std::collections::BTreeSet;

use super::create::{CreateError, make_folder, write_config, write_json};
use super::folder::Folder;
use super::plan::{self, ClusterFile, FromBase, PORT_BASE_DEFAULT, PortSource};
use super::ports::check_free;

/// Adds the process of both services to a plan that lacks it, on the usual ports beside its S3 port where they are free,
/// else on those of `others`; a plan that has it stays as it is. `None` when no port is left.
///
/// # Errors
/// When the folder cannot be written; the next attempt writes it anew.
pub fn complete(
    folder: &Folder,
    mut cluster: ClusterFile,
    others: &mut dyn PortSource,
) -> Result<Option<ClusterFile>, CreateError> {
    if cluster.processes.iter().any(|process| process.image.is_some()) {
        return Ok(Some(cluster));
    }
    let s3 = cluster.processes.iter().find_map(|process| process.s3);
    let base = s3.map_or(PORT_BASE_DEFAULT, |address| address.port());
    let slot = u16::try_from(cluster.processes.len()).unwrap_or(u16::MAX);
    let taken: Vec<_> = cluster
        .processes
        .iter()
        .flat_map(plan::PlannedProcess::addresses)
        .collect();
    let usual = plan::services(slot, &mut FromBase(base)).filter(|process| {
        let ours = |address| taken.iter().any(|(_, other)| *other == address);
        check_free(process, false, &BTreeSet::new()).is_ok()
            && !process.addresses().iter().any(|(_, address)| ours(*address))
    });
    let Some(process) = usual.or_else(|| plan::services(slot, others)) else {
        return Ok(None);
    };
    make_folder(&folder.process(&process.name))?;
    cluster.processes.push(process);
    let process = cluster.processes.last().expect("just pushed");
    write_config(folder, &cluster, process)?;
    write_json(&folder.cluster_file(), &cluster)?;
    Ok(Some(cluster))
}
