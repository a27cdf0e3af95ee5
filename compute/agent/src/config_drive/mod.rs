//! The config drive: a CD labelled `config-2` that holds a VM's metadata, in Nova's layout.
//!
//! ```text
//! openstack/VERSION/meta_data.json       id, names, keys, metadata, a random seed
//!                   user_data            the user's own bytes, if any
//!                   vendor_data.json     empty; from 2013-10-17
//!                   network_data.json    its NICs and how each gets an address; from 2015-10-15
//!                   vendor_data2.json    empty; from 2016-10-06
//! ec2/VERSION/meta-data.json, user-data
//! ```
//! Later versions of these documents only add fields, so every version's folder holds the latest documents.

mod iso9660;

use clock::Rng;
use compute_protocol::Machine;
use compute_protocol::plan::Plan;

use crate::metadata::{Documents, OPENSTACK_VERSIONS, UserDataError};

/// The name by which guests find it.
const LABEL: &str = "config-2";
const EC2_VERSIONS: [&str; 2] = ["2009-04-04", "latest"];

/// The config drive of a machine, whole.
///
/// # Errors
/// When the user data cannot be decoded.
pub(crate) fn render(machine: &Machine, plan: &Plan, rng: &dyn Rng) -> Result<Vec<u8>, UserDataError> {
    let documents = Documents::new(machine, plan, None, rng)?;
    let ec2 = documents.ec2.to_string();
    let mut files = iso9660::Files::new();
    for version in OPENSTACK_VERSIONS {
        files.extend(
            documents
                .openstack(version)
                .map(|(name, content)| (vec!["openstack", version, name], content)),
        );
    }
    for version in EC2_VERSIONS {
        for (name, content) in [
            ("meta-data.json", Some(ec2.as_bytes())),
            ("user-data", documents.user_data.as_deref()),
        ] {
            files.extend(content.map(|content| (vec!["ec2", version, name], content)));
        }
    }
    Ok(iso9660::image(LABEL, &files))
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;
    use clock::SystemRng;
    use serde_json::Value;

    use super::iso9660::tests::isoinfo;
    use super::*;
    use crate::wishes::machine;

    #[test]
    fn user_data_arrives_byte_for_byte_or_not_at_all() {
        let every: Vec<u8> = (0..=255).collect();
        let mut machine = machine(1);
        machine.user_data = Some(format!("{}\n", STANDARD.encode(&every)));
        let disc = render(&machine, &Plan::default(), &SystemRng).expect("it is Base64");
        for path in [
            "/openstack/latest/user_data",
            "/openstack/2012-08-10/user_data",
            "/ec2/latest/user-data",
        ] {
            assert_eq!(isoinfo(&disc, &["-J", "-x", path]), every, "{path}");
        }
        machine.user_data = Some("!".into());
        assert_eq!(render(&machine, &Plan::default(), &SystemRng), Err(UserDataError));
    }

    #[test]
    fn each_version_has_the_files_that_nova_gives_it() {
        let disc = render(&machine(1), &Plan::default(), &SystemRng).expect("it has no user data");
        let listed = String::from_utf8(isoinfo(&disc, &["-J", "-f"])).expect("it is text");
        let all = "meta_data.json network_data.json vendor_data.json vendor_data2.json";
        for (folder, expected) in [
            ("/ec2/2009-04-04/", "meta-data.json"),
            ("/ec2/latest/", "meta-data.json"),
            ("/openstack/2012-08-10/", "meta_data.json"),
            ("/openstack/2013-10-17/", "meta_data.json vendor_data.json"),
            (
                "/openstack/2015-10-15/",
                "meta_data.json network_data.json vendor_data.json",
            ),
            ("/openstack/2018-08-27/", all),
            ("/openstack/latest/", all),
        ] {
            let names: Vec<_> = listed.lines().filter_map(|path| path.strip_prefix(folder)).collect();
            assert_eq!(names.join(" "), expected, "{folder}");
            for name in names {
                let content = isoinfo(&disc, &["-J", "-x", &format!("{folder}{name}")]);
                assert!(serde_json::from_slice::<Value>(&content).is_ok_and(|read| read.is_object()));
            }
        }
    }
}
