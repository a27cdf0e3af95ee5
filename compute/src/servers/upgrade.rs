//! Keeps new features disabled while a compute process or an agent of an older release could lose or ignore them.

use compute_protocol::ACTIONS_FEATURE;
use ledger::LedgerError;
use openstack::Refusal;

use crate::desired_state::require_host;
use crate::rows::{Host, Server, names};
use crate::service::Compute;

pub(crate) fn old_agent(server: uuid::Uuid) -> Refusal {
    Refusal::Conflict(format!(
        "The host of instance {server} runs an agent that is too old for this action. Ask an operator to upgrade it."
    ))
}

fn require(is_upgraded: bool) -> Result<(), Refusal> {
    let sentence = "This feature becomes available a day after the last node's upgrade, or once an operator has run \
                    `halo admin upgrade finish`.";
    is_upgraded
        .then_some(())
        .ok_or_else(|| Refusal::Conflict(sentence.into()))
}

impl Compute {
    /// Whether the network records are migrated, after which release 0.2 can read no host. A forgotten process could
    /// still rewrite a server, so those that use new features are hidden from it too.
    pub(crate) async fn is_upgraded(&self) -> Result<bool, LedgerError> {
        if self.network.current().await?.is_migrated() {
            return Ok(true);
        }
        // A new cluster looks like an unfinished upgrade for its first seconds.
        Ok(self.ledger.is_upgraded(true).await? && self.network.current().await?.is_migrated())
    }

    pub(crate) async fn require_upgraded(&self) -> Result<(), Refusal> {
        require(self.is_upgraded().await?)
    }

    /// For what release 0.3 would not read, or would drop from a row.
    pub(crate) async fn require_0_4(&self) -> Result<(), Refusal> {
        require(self.is_upgraded().await? && self.ledger.has_left_0_3().await?)
    }

    /// 409 unless both the cluster and the agent of the server's host are upgraded.
    pub(crate) async fn require_agent(&self, server: &Server) -> Result<(), Refusal> {
        self.require_feature(server, ACTIONS_FEATURE).await
    }

    pub(crate) async fn require_feature(&self, server: &Server, feature: &str) -> Result<(), Refusal> {
        self.require_upgraded().await?;
        match self.supports(require_host(server)?, feature).await? {
            true => Ok(()),
            false => Err(old_agent(server.id)),
        }
    }

    pub(crate) async fn supports(&self, host: &str, feature: &str) -> Result<bool, LedgerError> {
        let host = self.ledger.get::<Host>(&names::host(host)).await?;
        Ok(host.is_some_and(|host| host.row.features.iter().any(|has| has == feature)))
    }
}
