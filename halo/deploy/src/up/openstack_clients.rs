//! OpenStack client settings for a cluster on this computer: `clouds.yaml`, `openrc`, and the initial identity data.
//!
//! Knows: where these files are stored, and the services' addresses. Must not know: the files' formats.

use std::path::PathBuf;

use identity::Seed;

use super::folder::Folder;
use super::plan::ClusterFile;
use crate::founding::{CLOUD, Cloud, Credentials, Endpoints};

/// The files for clients; none in a cluster without the identity service.
#[must_use]
pub fn files(folder: &Folder, plan: &ClusterFile, credentials: &Credentials) -> Vec<(PathBuf, String)> {
    let Some(url) = auth_url(plan) else { return Vec::new() };
    let ca = plan.tls.then(|| folder.certificate());
    let cloud = Cloud {
        by: "halo up",
        name: CLOUD,
        auth_url: &url,
        region: &plan.region,
        credentials,
        ca: ca.as_deref(),
    };
    vec![
        (folder.clouds_file(), cloud.clouds_yaml(&folder.clouds_file())),
        (folder.openrc_file(), cloud.openrc()),
    ]
}

/// The URL clients authenticate at.
#[must_use]
pub fn auth_url(plan: &ClusterFile) -> Option<String> {
    endpoints(plan).auth_url()
}

/// What identity begins with; nothing in a cluster without that service.
#[must_use]
pub fn seed(plan: &ClusterFile, credentials: &Credentials) -> Option<Seed> {
    Some(Seed {
        former_catalogs: plan.at_former_hosts().map(|plan| endpoints(&plan).catalog()).collect(),
        ..endpoints(plan).seed(&plan.region, credentials)?
    })
}

fn endpoints(plan: &ClusterFile) -> Endpoints {
    Endpoints::new(|api| plan.endpoints(api).into_iter().next())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::up::plan::{FromBase, Layout, Shape, plan};

    #[test]
    fn the_files_name_the_service_and_the_user() {
        let layout = Layout {
            nodes: 1,
            devices_per_node: 1,
            shape: Shape::Separate,
            tls: true,
            region: "eu-north-1".into(),
        };
        let plan = plan("id".into(), &layout, &mut FromBase(9000)).expect("ports");
        let folder = Folder::at(std::path::Path::new("/srv/halo")).expect("absolute");
        let credentials = Credentials::sample();
        let files = files(&folder, &plan, &credentials);
        let [clouds, openrc] = &files[..] else {
            panic!("two files")
        };
        for wanted in [
            "auth_url: https://127.0.0.1:5000/v3",
            "password: \"pass\"",
            "cacert: \"/srv/halo/tls",
        ] {
            assert!(clouds.1.contains(wanted), "{wanted} is missing in {}", clouds.1);
        }
        assert!(openrc.1.contains("export OS_PASSWORD='pass'\n") && openrc.1.contains("OS_CACERT"));
        let seed = seed(&plan, &credentials).expect("it has the service");
        assert_eq!(
            (seed.admin.as_str(), seed.access_key.as_deref()),
            ("admin", Some("HALOKEY"))
        );
    }
}
