//! Opens the tunnel of a VNC session or a migration.

use std::collections::BTreeSet;

use compute_protocol::vnc;
use futures::future::select_ok;
use hyper::StatusCode;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use uuid::Uuid;

use super::{ClientError, ComputeClient, unreachable};

impl ComputeClient {
    /// Offers it to every process, because the URL that sent the request may be a load balancer's. Only one accepts.
    pub(crate) async fn vnc_tunnel(&self, session: Uuid) -> Result<TokioIo<Upgraded>, ClientError> {
        let processes: BTreeSet<String> = self.processes.borrow().all().cloned().collect();
        let offers = processes
            .into_iter()
            .map(|process| Box::pin(self.tunnel(format!("{process}{}/{session}", vnc::PATH), vnc::PROTOCOL)));
        Ok(select_ok(offers).await?.0)
    }

    pub(crate) async fn tunnel(&self, url: String, protocol: &str) -> Result<TokioIo<Upgraded>, ClientError> {
        let headers = [
            ("authorization", self.authorization.as_str()),
            ("connection", "upgrade"),
            ("upgrade", protocol),
        ];
        // The path has the secret of a VNC session.
        let process = url.split("/agent/").next().unwrap_or_default();
        let response = self.transport.get(&url, &headers).await;
        let response = response.map_err(|error| unreachable(process, error.to_string()))?;
        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            return Err(unreachable(process, format!("it returned {}", response.status())));
        }
        let upgraded = hyper::upgrade::on(response).await;
        upgraded
            .map(TokioIo::new)
            .map_err(|error| unreachable(process, error.to_string()))
    }
}
