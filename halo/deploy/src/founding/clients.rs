//! Client settings: environment variables for S3 clients, `clouds.yaml` and `openrc` for OpenStack clients, and the initial
//! identity data.
//!
//! Knows: the formats of these files. Must not know: how anything is served.

use std::collections::BTreeMap;
use std::path::Path;

use halo_cli::terminal::pasted;
use halo_config::Api;
use identity::{CatalogEntry, Seed};

use super::Credentials;

/// The administrator.
pub const ADMIN: &str = "admin";
/// The domain everything of a new cluster lies in.
pub const DOMAIN: &str = "Default";
/// The name of the cloud in `clouds.yaml`, where the cluster has none of its own.
pub const CLOUD: &str = "halo";

/// The cluster as OpenStack's clients reach it.
pub struct Cloud<'a> {
    /// The command that writes the files.
    pub by: &'a str,
    /// Its name in `clouds.yaml`.
    pub name: &'a str,
    /// The URL clients authenticate at, with the version.
    pub auth_url: &'a str,
    /// The region of its endpoints.
    pub region: &'a str,
    /// Who uses it.
    pub credentials: &'a Credentials,
    /// The certificate to trust, where the system does not know it.
    pub ca: Option<&'a Path>,
}

impl Cloud<'_> {
    /// The `clouds.yaml` that shall lie at `file`.
    #[must_use]
    pub fn clouds_yaml(&self, file: &Path) -> String {
        let Self {
            by,
            name,
            auth_url,
            region,
            credentials,
            ca,
        } = self;
        // A string of JSON is one of YAML.
        let quoted = |path: &&Path| serde_json::Value::from(path.display().to_string());
        let trust = ca.as_ref().map(quoted);
        let trust = trust.map_or_else(String::new, |path| format!("    cacert: {path}\n"));
        format!(
            "# Written by {by}: export OS_CLIENT_CONFIG_FILE={file}; openstack --os-cloud {name} token issue\n\
             clouds:\n  {name}:\n    auth:\n      auth_url: {auth_url}\n      username: {ADMIN}\n      password: {password}\n\
             \x20     project_name: {project}\n      user_domain_name: {DOMAIN}\n      project_domain_name: {DOMAIN}\n\
             \x20   region_name: {region}\n    identity_api_version: 3\n{trust}",
            file = pasted(file),
            password = yaml_string(&credentials.admin_password),
            project = credentials.project,
        )
    }

    /// The same as variables of a shell.
    #[must_use]
    pub fn openrc(&self) -> String {
        let mut lines = vec![
            ("OS_AUTH_URL", self.auth_url.to_owned()),
            ("OS_IDENTITY_API_VERSION", "3".to_owned()),
            ("OS_USERNAME", ADMIN.to_owned()),
            ("OS_PASSWORD", self.credentials.admin_password.clone()),
            ("OS_PROJECT_NAME", self.credentials.project.clone()),
            ("OS_USER_DOMAIN_NAME", DOMAIN.to_owned()),
            ("OS_PROJECT_DOMAIN_NAME", DOMAIN.to_owned()),
            ("OS_REGION_NAME", self.region.to_owned()),
        ];
        if let Some(ca) = self.ca {
            lines.push(("OS_CACERT", ca.display().to_string()));
        }
        let quoted = |value: &str| value.replace('\'', r"'\''");
        let exports = lines
            .iter()
            .map(|(name, value)| format!("export {name}='{}'\n", quoted(value)));
        format!(
            "# Written by {}: . this file, then for example: openstack token issue\n{}",
            self.by,
            exports.collect::<String>()
        )
    }
}

/// Generated passwords stay unquoted, unless YAML could read them as numbers, so that the files of existing plans do not change.
fn yaml_string(text: &str) -> String {
    if text.bytes().all(|byte| byte.is_ascii_hexdigit()) && text.contains(['a', 'c', 'd', 'f']) {
        return text.to_owned();
    }
    serde_json::Value::from(text).to_string()
}

/// What clients of S3 and EC2 read from their environment.
#[must_use]
pub fn aws_lines(
    endpoint: &str,
    ec2: Option<&str>,
    region: &str,
    credentials: &Credentials,
    ca: Option<&Path>,
) -> String {
    let Credentials {
        access_key, secret_key, ..
    } = credentials;
    let secret_key = pasted(Path::new(secret_key));
    let trust = ca.map_or_else(String::new, |ca| format!("export AWS_CA_BUNDLE={}\n", pasted(ca)));
    let ec2 = ec2.map_or_else(String::new, |url| format!("export AWS_ENDPOINT_URL_EC2={url}\n"));
    format!(
        "export AWS_ACCESS_KEY_ID={access_key}\n\
         export AWS_SECRET_ACCESS_KEY={secret_key}\n\
         export AWS_DEFAULT_REGION={region}\n\
         export AWS_ENDPOINT_URL={endpoint}   # aws reads it from 1.29 and 2.13 on; give older ones --endpoint-url\n\
         {ec2}export S3_ENDPOINT_URL={endpoint}   # s5cmd reads this one, and asks Amazon without it\n\
         unset AWS_SESSION_TOKEN\n{trust}"
    )
}

/// Where each service is reached, without a version.
pub struct Endpoints(BTreeMap<&'static str, String>);

impl Endpoints {
    /// `url` returns none for an API that is not served.
    pub fn new(url: impl Fn(&Api) -> Option<String>) -> Self {
        Self(Api::all().filter_map(|api| Some((api.key, url(api)?))).collect())
    }

    /// The URL that the catalog has for an API.
    #[must_use]
    pub fn in_catalog(&self, api: &Api) -> Option<String> {
        let (_, _, path) = api.catalog?;
        Some(format!("{}{path}", self.0.get(api.key)?))
    }

    /// The URL clients authenticate at.
    #[must_use]
    pub fn auth_url(&self) -> Option<String> {
        self.in_catalog(Api::IDENTITY)
    }

    /// The service catalog.
    #[must_use]
    pub fn catalog(&self) -> Vec<CatalogEntry> {
        let entry = |api: &Api| {
            let (kind, name, _) = api.catalog?;
            let (kind, name, url) = (kind.to_owned(), name.to_owned(), self.in_catalog(api)?);
            Some(CatalogEntry { kind, name, url })
        };
        Api::all().filter_map(entry).collect()
    }

    /// What identity begins with: the administrator, the first S3 key as theirs, the catalog. None without that service.
    #[must_use]
    pub fn seed(&self, region: &str, credentials: &Credentials) -> Option<Seed> {
        self.auth_url()?;
        Some(Seed {
            admin: ADMIN.to_owned(),
            password: credentials.admin_password.clone(),
            project: credentials.project.clone(),
            access_key: Some(credentials.access_key.clone()),
            secret_key: Some(credentials.secret_key.clone()),
            region: region.to_owned(),
            catalog: self.catalog(),
            former_catalogs: Vec::new(),
            salt: credentials.salt.clone(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_of_any_name_stays_one_value() {
        let credentials = Credentials::sample();
        let ca = Path::new("/it's/a \"b\"/ca.crt");
        let cloud = Cloud {
            by: "halo",
            name: "photos",
            auth_url: "https://10.0.0.1:5000/v3",
            region: "r",
            credentials: &credentials,
            ca: Some(ca),
        };
        let clouds = cloud.clouds_yaml(Path::new("/c"));
        assert!(clouds.contains(r#"cacert: "/it's/a \"b\"/ca.crt""#), "{clouds}");
        let lines = [
            cloud.openrc(),
            aws_lines("https://10.0.0.1:9000", None, "r", &credentials, Some(ca)),
        ]
        .concat();
        let script = format!("{lines}\nprintf '%s\\n' \"$OS_CACERT\" \"$AWS_CA_BUNDLE\"");
        let shell = std::process::Command::new("sh").args(["-c", &script]).output();
        let said = String::from_utf8(shell.expect("a shell").stdout).expect("text");
        assert_eq!(said, "/it's/a \"b\"/ca.crt\n".repeat(2));
    }
}
