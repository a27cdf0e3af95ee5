//! The metadata service's paths, which are Nova's. A folder lists its entries, one on each line.
//!
//! ```text
//! /openstack/VERSION/FILE       the files of the config drive, and `password`
//! /VERSION/meta-data/KEY/...    EC2's tree; also below /ec2
//! /VERSION/user-data
//! ```

use serde_json::Value;

use super::{Documents, OPENSTACK_VERSIONS};

const EC2_VERSIONS: [&str; 10] = [
    "1.0",
    "2007-01-19",
    "2007-03-01",
    "2007-08-29",
    "2007-10-10",
    "2007-12-15",
    "2008-02-01",
    "2008-09-01",
    "2009-04-04",
    "latest",
];

const PASSWORD: &str = "password";
const PASSWORD_SINCE: &str = "2013-04-04";

fn parts(path: &str) -> Vec<&str> {
    path.split('/').filter(|part| !part.is_empty()).collect()
}

/// The only path that a guest can post to.
pub(super) fn is_password(path: &str) -> bool {
    let has_it = |version: &str| OPENSTACK_VERSIONS.contains(&version) && version >= PASSWORD_SINCE;
    matches!(parts(path)[..], ["openstack", version, PASSWORD] if has_it(version))
}

/// The body for a path, if it exists.
pub(super) fn lookup(documents: &Documents, path: &str) -> Option<Vec<u8>> {
    match parts(path).as_slice() {
        ["openstack", rest @ ..] => openstack(documents, rest),
        ["ec2", rest @ ..] | rest => ec2(documents, rest),
    }
}

fn openstack(documents: &Documents, path: &[&str]) -> Option<Vec<u8>> {
    match path {
        [] => Some(OPENSTACK_VERSIONS.join("\n").into()),
        [version, ..] if !OPENSTACK_VERSIONS.contains(version) => None,
        [version] => {
            let files = documents.openstack(version).map(|(name, _)| name);
            let password = (*version >= PASSWORD_SINCE).then_some(PASSWORD);
            Some(lines(files.chain(password).map(str::to_owned)).into())
        }
        [version, PASSWORD] if *version >= PASSWORD_SINCE => Some(documents.guest_password.clone().into()),
        [version, file] => documents
            .openstack(version)
            .find(|(name, _)| name == file)
            .map(|(_, content)| content.to_vec()),
        _ => None,
    }
}

fn ec2(documents: &Documents, path: &[&str]) -> Option<Vec<u8>> {
    match path {
        [] => Some(EC2_VERSIONS.join("\n").into()),
        [version, ..] if !EC2_VERSIONS.contains(version) => None,
        [_] if documents.user_data.is_some() => Some("meta-data/\nuser-data".into()),
        [_] => Some("meta-data/".into()),
        [_, "user-data"] => documents.user_data.clone(),
        [_, "meta-data", keys @ ..] => {
            let value = keys.iter().try_fold(&documents.ec2, |folder, key| {
                folder.get(key).filter(|value| is_shown(key, value))
            })?;
            Some(text(value).into())
        }
        _ => None,
    }
}

/// A VM without a key pair has no `public-keys`.
fn is_shown(key: &str, value: &Value) -> bool {
    key != "_name" && value.as_object().is_none_or(|folder| !folder.is_empty())
}

fn text(value: &Value) -> String {
    let entry = |(key, value): (&String, &Value)| match value.get("_name") {
        Some(name) => text(name),
        None if value.is_object() => format!("{key}/"),
        None => key.clone(),
    };
    match value {
        Value::Object(folder) => lines(folder.iter().filter(|(key, value)| is_shown(key, value)).map(entry)),
        Value::Array(items) => lines(items.iter().map(text)),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn lines(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use compute_protocol::Machine;

    use super::*;
    use crate::wishes::{machine, plan};

    fn get(vm: &Machine, path: &str) -> Option<String> {
        let documents = Documents::new(vm, &plan([vm]), None, &clock::SystemRng).unwrap();
        lookup(&documents, path).map(|body| String::from_utf8(body).unwrap())
    }

    #[test]
    fn the_paths_of_cloud_init_and_cirros_exist() {
        let mut vm = machine(1);
        vm.keys = compute_protocol::keys::pack("me", "ssh-ed25519 AAAA");
        vm.user_data = Some("aGk=".into());
        for (path, body) in [
            ("/openstack/2012-08-10/", "meta_data.json\nuser_data"),
            ("/openstack/2018-08-27/user_data", "hi"),
            ("/openstack/latest/vendor_data2.json", "{}"),
            ("/2009-04-04/user-data", "hi"),
            ("/2009-04-04/meta-data/ami-launch-index", "0"),
            ("/latest/meta-data/instance-id", &format!("i-{}", vm.id.simple())),
            ("/2009-04-04/meta-data/public-keys", "0=me"),
            ("/2009-04-04/meta-data/public-keys/0/", "openssh-key"),
            ("/2009-04-04/meta-data/public-keys/0/openssh-key", "ssh-ed25519 AAAA"),
            ("/latest/meta-data//placement/availability-zone", "nova"),
            ("/ec2/latest/meta-data/local-ipv4", "10.0.7.11"),
        ] {
            assert_eq!(get(&vm, path).as_deref(), Some(body), "{path}");
        }
        for folder in ["/", "/openstack", "/openstack/latest", "/latest", "/latest/meta-data"] {
            for entry in get(&vm, folder).unwrap().lines() {
                assert!(get(&vm, &format!("{folder}/{entry}")).is_some(), "{folder}/{entry}");
            }
        }
        assert!(get(&vm, "/latest/meta-data").unwrap().contains("placement/"));
    }

    #[test]
    fn other_paths_do_not() {
        for path in [
            "/latest/user-data",
            "/latest/meta-data/public-keys",
            "/latest/meta-data/hostname/x",
            "/2021-03-23/meta-data/instance-id",
            "/openstack/2012-08-10/network_data.json",
            "/openstack/../meta_data.json",
        ] {
            assert_eq!(get(&machine(1), path), None, "{path}");
        }
    }
}
