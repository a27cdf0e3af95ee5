//! Opens the cluster in a folder, for the commands `up`, `down`, `admin --data` and `bench --data`.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use halo_cli::admin_client::AdminClient;
use halo_cli::listener::NodePort;
use halo_cli::secret::{Secret, SecretError};
use halo_config::Api;

use super::create::{self, CreateError};
use super::folder::Folder;
use super::plan::{ClusterFile, PlannedProcess};
use crate::founding::Credentials;

/// A created cluster.
#[derive(Clone, Debug)]
pub struct Cluster {
    /// Where it lies.
    pub folder: Folder,
    /// What it consists of.
    pub plan: ClusterFile,
}

/// Why no cluster was found.
#[derive(Debug, thiserror::Error)]
pub enum FindError {
    /// Nothing was created there.
    #[error(
        "{0} holds no cluster; halo up --data {0} creates one. For a cluster of several computers, run the command on a node"
    )]
    None(String),
    /// It cannot be read.
    #[error(transparent)]
    Unreadable(#[from] CreateError),
    /// The path has no absolute form.
    #[error("cannot find the folder")]
    Path(#[from] std::io::Error),
}

impl Cluster {
    /// Finds the cluster in a folder.
    ///
    /// # Errors
    /// When there is none.
    pub fn find(data: &Path) -> Result<Self, FindError> {
        let folder = Folder::at(data)?;
        let plan = create::read(&folder)?.ok_or_else(|| FindError::None(folder.path().display().to_string()))?;
        Ok(Self { folder, plan })
    }

    /// Its generated access key.
    ///
    /// # Errors
    /// When the file is missing or not ours.
    pub fn credentials(&self) -> Result<Credentials, CreateError> {
        create::read_credentials(&self.folder)
    }

    /// The token of its admin API.
    ///
    /// # Errors
    /// When the file is missing.
    pub fn admin_token(&self) -> Result<Secret, SecretError> {
        Secret::read(&self.folder.admin_token())
    }

    /// A client of its admin API that asks whichever process answers.
    ///
    /// # Errors
    /// When the token cannot be read.
    pub fn admin_client(&self) -> Result<AdminClient, SecretError> {
        self.client_of(self.plan.in_order_of_asking())
    }

    /// The same for what only the processes of the compute service know.
    ///
    /// # Errors
    /// When the token cannot be read.
    pub fn compute_admin_client(&self) -> Result<AdminClient, SecretError> {
        let serving = self
            .plan
            .processes
            .iter()
            .filter(|process| process.serves(Api::COMPUTE));
        self.client_of(serving)
    }

    fn client_of<'a>(&self, processes: impl Iterator<Item = &'a PlannedProcess>) -> Result<AdminClient, SecretError> {
        let token = self.admin_token()?;
        // Whoever owns the token knows it already.
        let owner = self.folder.admin_token().metadata().map_or(0, |file| file.uid());
        let ports = processes.map(|process| NodePort::new(process.admin, owner));
        Ok(AdminClient::of_nodes(ports, token))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::up::plan::{FromBase, Layout, Shape, plan};

    /// Anybody may open the port between a look and a connection, and would get the token.
    #[tokio::test]
    async fn no_connection_is_made_to_a_process_that_does_not_have_its_port() {
        let dir = tempfile::tempdir().expect("a folder");
        let folder = Folder::at(dir.path()).expect("absolute");
        std::fs::create_dir_all(folder.admin_token().parent().expect("a folder")).expect("made");
        std::fs::write(folder.admin_token(), "token").expect("written");
        let layout = Layout {
            nodes: 1,
            devices_per_node: 1,
            shape: Shape::Peers,
            tls: false,
            region: String::new(),
        };
        let mut plan = plan(String::new(), &layout, &mut FromBase(9000)).expect("ports");
        // It keeps the port from other tests, and does not listen.
        let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
        socket.bind(([127, 0, 0, 1], 0).into()).expect("port 0 is free");
        for process in &mut plan.processes {
            process.admin = socket.local_addr().expect("bound");
        }
        let client = Cluster { folder, plan }.admin_client().expect("a token");
        let error = client.get::<String>("/v1/status").await.expect_err("it is down");
        assert!(error.to_string().contains("nothing is listening"), "{error}");
    }
}
