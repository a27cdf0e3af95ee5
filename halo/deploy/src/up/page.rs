//! The getting-started text, with commands to paste, that is printed once the cluster is ready.

use std::ffi::OsStr;
use std::path::Path;

use halo_cli::terminal::pasted;
use halo_config::Api;

use super::folder::Folder;
use super::openstack_clients;
use super::plan::ClusterFile;
use crate::founding::{ADMIN, CLOUD, Credentials, aws_lines};

/// The page. `hosts` says whether machines run here.
#[must_use]
pub fn page(folder: &Folder, plan: &ClusterFile, credentials: &Credentials, console: &[String], hosts: bool) -> String {
    let endpoints = plan.endpoints(Api::S3);
    let endpoint = endpoints.first().map_or("", String::as_str);
    let ec2 = plan.endpoints(Api::EC2).into_iter().next();
    let region = &plan.region;
    let data = pasted(folder.path());
    let ca = plan.tls.then(|| folder.certificate());
    let Trust { restic, rclone, s3cmd } = Trust::of(folder, plan);
    format!(
        "\nHalo serves S3 at {listed}\n{swift}{safety}\n\n\
         # for every client below\n\
         {programs}{aws}\n\
         # aws (version 1.29 or 2.13 and later read AWS_ENDPOINT_URL; give older ones --endpoint-url)\n\
         aws s3 mb s3://backup\n\
         aws s3 cp /etc/hostname s3://backup/\n\
         aws s3 ls s3://backup\n\n\
         # restic\n\
         export RESTIC_PASSWORD=choose-one\n\
         restic {restic}-r s3:{endpoint}/backup/restic init\n\
         restic {restic}-r s3:{endpoint}/backup/restic backup /etc\n\n\
         # rclone\n\
         {rclone} copy /etc \":s3,provider=Other,env_auth,region={region},endpoint='{endpoint}':backup/etc\"\n\n\
         # s3cmd\n\
         s3cmd --host={host} --host-bucket={host} {s3cmd} ls s3://backup\n\n\
         # boto3\n\
         python3 -c \"import boto3; print(boto3.client('s3', endpoint_url='{endpoint}').list_buckets()['Buckets'])\"\n\n\
         {openstack}{machines}# the cluster itself\n\
         halo admin status --data {data}\n\
         halo bench put --size 4KiB --concurrency 32 --data {data}\n\
         halo down --data {data}\n\n{console}",
        console = console_line(folder, console),
        host = endpoint.split_once("://").map_or(endpoint, |(_, host)| host),
        listed = endpoints.join(", "),
        swift = swift_line(plan),
        safety = safety(plan),
        programs = programs(),
        aws = aws_lines(endpoint, ec2.as_deref(), region, credentials, ca.as_deref()),
        openstack = openstack_lines(folder, plan),
        machines = match (plan.compute_host, hosts) {
            (false, _) => String::new(),
            (true, false) => no_machine_lines(&data),
            (true, true) => machine_lines(std::env::var_os("HALO_DEV").as_deref().map(Path::new)),
        },
    )
}

/// Where to log in. The page ends with it, because its first lines scroll out of a small terminal.
pub(super) fn console_line(folder: &Folder, urls: &[String]) -> String {
    let file = pasted(&folder.credentials_file());
    urls.first().map_or_else(String::new, |url| {
        format!("# Web console: {url}\n# Log in as {ADMIN}, with the initial admin_password in {file}\n")
    })
}

/// Where Swift is served, if it is.
fn swift_line(plan: &ClusterFile) -> String {
    let endpoints = plan.endpoints(Api::SWIFT);
    match endpoints.is_empty() {
        true => String::new(),
        false => format!("Halo serves Swift at {}\n", endpoints.join(", ")),
    }
}

/// What a loss costs, said plainly (DUR-1).
#[must_use]
pub fn safety(plan: &ClusterFile) -> String {
    let nodes = plan.nodes().count();
    match plan.replicas() {
        1 => "One node process keeps ONE copy of everything: losing it, or its disk, loses the data.".to_owned(),
        2 => "Two node processes keep two copies; with one of them down nothing can be written.".to_owned(),
        copies => format!(
            "{nodes} node processes keep {copies} copies. Each process counts as a separate failure domain, but they \
             share this computer's power supply and possibly its disk."
        ),
    }
}

/// Where this program lies, and the clients that `./dev` installed.
fn programs() -> String {
    let own = std::env::current_exe().ok();
    let clients = std::env::var_os("HALO_CLIENTS");
    path_line(
        &std::env::var_os("PATH").unwrap_or_default(),
        own.as_deref().and_then(Path::parent),
        clients.as_deref().map(Path::new),
    )
}

/// Adds to PATH what it lacks. The clients come last: their folder has a Python too, which is not to replace the user's.
fn path_line(path: &OsStr, own: Option<&Path>, clients: Option<&Path>) -> String {
    let lacks = |folder: &&Path| !std::env::split_paths(path).any(|known| known == **folder);
    let before = own.filter(lacks).map(|folder| format!("{}:", pasted(folder)));
    let behind = clients.filter(lacks).map(|folder| format!(":{}", pasted(folder)));
    if before.is_none() && behind.is_none() {
        return String::new();
    }
    let (before, behind) = (before.unwrap_or_default(), behind.unwrap_or_default());
    format!("export PATH={before}\"$PATH\"{behind}\n")
}

/// How OpenStack's clients begin.
fn openstack_lines(folder: &Folder, plan: &ClusterFile) -> String {
    let Some(url) = openstack_clients::auth_url(plan) else {
        return String::new();
    };
    format!(
        "# openstack (the identity service is {url}; the initial password of {admin} is in both files)\n\
         export OS_CLIENT_CONFIG_FILE={clouds} OS_CLOUD={cloud}   # or: . {openrc}\n\
         openstack token issue\n\
         openstack project create photos\n\
         openstack ec2 credentials create\n\n",
        admin = ADMIN,
        cloud = CLOUD,
        clouds = pasted(&folder.clouds_file()),
        openrc = pasted(&folder.openrc_file()),
    )
}

/// The first VM, from its image to a login. `dev` is the script that makes the image, where it started this.
fn machine_lines(dev: Option<&Path>) -> String {
    let image = match dev {
        Some(dev) => format!(
            "# a VM from a small image; cloud images work too, larger ones with --flavor m1.small\n{} image\n",
            pasted(dev)
        ),
        None => "# a VM from tiny.qcow2, which ./dev image builds; cloud images work too, larger ones with --flavor \
             m1.small\n"
            .to_owned(),
    };
    format!(
        "{image}\
         openstack image create --disk-format qcow2 --file tiny.qcow2 tiny\n\
         openstack keypair show me >/dev/null 2>&1 || openstack keypair create --private-key me.pem me && chmod 600 me.pem\n\
         openstack server create --image tiny --flavor m1.tiny --key-name me --wait vm\n\
         openstack security group rule create --protocol tcp --dst-port 22 default\n\
         ip=$(openstack floating ip create -f value -c floating_ip_address public)\n\
         openstack server add floating ip vm \"$ip\"\n\
         ssh -i me.pem -o ConnectTimeout=10 -o ConnectionAttempts=60 -o StrictHostKeyChecking=accept-new root@\"$ip\" hostname\n\n"
    )
}

/// What to do where machines were wanted and none can run.
fn no_machine_lines(data: &str) -> String {
    format!(
        "# cannot run VMs on this computer: fix the error above (halo doctor has details), then run\n\
         halo up --detach --data {data}\n\n"
    )
}

/// How each client is told to trust a generated certificate.
struct Trust {
    restic: String,
    rclone: String,
    s3cmd: String,
}

impl Trust {
    fn of(folder: &Folder, plan: &ClusterFile) -> Self {
        if !plan.tls {
            return Self {
                restic: String::new(),
                rclone: "rclone".to_owned(),
                s3cmd: "--no-ssl".to_owned(),
            };
        }
        let certificate = pasted(&folder.certificate());
        Self {
            restic: format!("--cacert {certificate} "),
            // Debian's rclone (1.60) fails on every S3 command while that variable is set.
            rclone: format!("env -u AWS_CA_BUNDLE rclone --ca-cert {certificate}"),
            s3cmd: format!("--ssl --ca-certs={certificate}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::up::plan::{FromBase, Layout, Shape, plan};

    fn planned(nodes: u64, tls: bool) -> ClusterFile {
        let layout = Layout {
            nodes,
            devices_per_node: 1,
            shape: Shape::Separate,
            tls,
            region: "us-east-1".into(),
        };
        plan("id".into(), &layout, &mut FromBase(9000)).expect("ports")
    }

    fn printed(nodes: u64, tls: bool) -> String {
        page_of(&planned(nodes, tls), false)
    }

    fn page_of(plan: &ClusterFile, hosts: bool) -> String {
        let folder = Folder::at(std::path::Path::new("/srv/halo")).expect("absolute");
        let credentials = Credentials::sample();
        page(&folder, plan, &credentials, &["http://127.0.0.1:9777".into()], hosts)
    }

    #[test]
    fn the_page_says_what_is_safe_and_how_to_begin() {
        let page = printed(3, false);
        for wanted in [
            "http://127.0.0.1:9000",
            "\nHalo serves Swift at http://127.0.0.1:8080\n",
            "console: http://127.0.0.1:9777\n# Log in as admin,",
            "with the initial admin_password in /srv/halo/credentials.json",
            "HALOKEY",
            "failure domain",
            "restic -r",
            "s3cmd --host=127.0.0.1:9000 --host-bucket=127.0.0.1:9000 --no-ssl ls",
            "export S3_ENDPOINT_URL=http://127.0.0.1:9000 ",
            "\nexport AWS_ENDPOINT_URL_EC2=http://127.0.0.1:8788\n",
            "openstack token issue",
            "http://127.0.0.1:5000/v3",
            "aws s3 mb",
            "halo down --data /srv/halo",
        ] {
            assert!(page.contains(wanted), "{wanted} is missing in {page}");
        }
        assert!(!page.contains("AWS_CA_BUNDLE"));
    }

    /// rclone reads the endpoint's colons by its quotes, which a shell takes away where nothing stands around them.
    #[test]
    fn the_line_for_rclone_can_be_pasted() {
        let page = printed(3, false);
        let line = page.lines().find(|line| line.starts_with("rclone copy"));
        let script = format!("rclone() {{ echo \"$3\"; }}\n{}", line.expect("it is there"));
        let shell = std::process::Command::new("sh").args(["-c", &script]).output();
        let remote = String::from_utf8(shell.expect("a shell").stdout).expect("text");
        let wanted = ":s3,provider=Other,env_auth,region=us-east-1,endpoint='http://127.0.0.1:9000':backup/etc\n";
        assert_eq!(remote, wanted);
    }

    #[test]
    fn programs_that_path_lacks_are_added_to_it() {
        let (own, clients) = (Path::new("/src/target/release"), Path::new("/home/me/my venv/bin"));
        let line = |path: &str| path_line(OsStr::new(path), Some(own), Some(clients));
        assert_eq!(
            line("/usr/bin"),
            "export PATH=/src/target/release:\"$PATH\":'/home/me/my venv/bin'\n"
        );
        assert_eq!(
            line("/usr/bin:/home/me/my venv/bin"),
            "export PATH=/src/target/release:\"$PATH\"\n"
        );
        assert_eq!(line("/src/target/release:/home/me/my venv/bin"), "");
    }

    #[test]
    fn the_first_machine_begins_with_its_image() {
        let lines = machine_lines(Some(Path::new("/home/me/my halo/dev")));
        let mut commands = lines.lines().filter(|line| !line.starts_with('#'));
        assert_eq!(commands.next(), Some("'/home/me/my halo/dev' image"));
        assert!(commands.next().is_some_and(|line| line.contains("--file tiny.qcow2")));
        assert!(machine_lines(None).starts_with("# a VM from tiny.qcow2, which ./dev image builds"));
    }

    #[test]
    fn a_machine_is_offered_only_where_one_can_run() {
        let mut plan = planned(3, false);
        let (order, again) = ("openstack server create", "halo up --detach --data /srv/halo");
        let said = |page: String| (page.contains(order), page.contains(again));
        assert_eq!(said(page_of(&plan, false)), (false, false));
        plan.compute_host = true;
        assert_eq!(said(page_of(&plan, false)), (false, true));
        assert_eq!(said(page_of(&plan, true)), (true, false));
    }

    #[test]
    fn one_node_keeps_one_copy_and_says_so() {
        assert!(printed(1, false).contains("ONE copy"));
    }

    #[test]
    fn a_generated_certificate_is_named() {
        let page = printed(3, true);
        assert!(
            page.contains("https://127.0.0.1:9000") && page.contains("AWS_CA_BUNDLE=/srv/halo/tls/certificate.pem")
        );
        assert!(page.contains("restic --cacert /srv/halo/tls/certificate.pem -r"));
        // Debian's rclone ends with LoadCustomCABundleError where the variable is set.
        assert!(page.contains("\nenv -u AWS_CA_BUNDLE rclone --ca-cert /srv/halo/tls/certificate.pem copy"));
        assert!(printed(3, false).contains("\nrclone copy") && printed(3, false).contains("\nrestic -r"));
    }
}
