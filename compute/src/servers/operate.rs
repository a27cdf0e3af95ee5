//! Starts operations on a server's present host.

use openstack::Refusal;
use uuid::Uuid;

use super::Origin;
use crate::desired_state::require_host;
use crate::entry::Entry;
use crate::operations::{Request, begin, check};
use crate::rows::{Host, Image, Server, Verb, names};
use crate::service::Compute;

impl Compute {
    /// Refuses an operation before anything is looked up or created for it. The commit checks lock and state again.
    pub(crate) async fn check_operation(&self, server: &Server, verb: Verb, origin: &Origin) -> Result<(), Refusal> {
        origin.check_lock(server)?;
        check(server, verb)?;
        self.require_agent(server).await
    }

    /// Commits an operation, and whatever `edit` changes with it.
    pub(crate) async fn operate(
        &self,
        checked: &Server,
        request: Request,
        origin: &Origin,
        edit: impl Fn(&mut Server, &mut Entry),
    ) -> Result<Server, Refusal> {
        let id = self.ledger.new_id();
        let change = |server: &Server, entry: &mut Entry| {
            let mut after = begin(server, &request, id, origin)?;
            if (&server.flavor, &server.image) != (&checked.flavor, &checked.image) {
                return Err(Refusal::Conflict(
                    "Another request has just resized or rebuilt the server. Try again.".into(),
                ));
            }
            edit(&mut after, entry);
            Ok(after)
        };
        self.update_server_with(checked.id, origin, Some(request.verb()), change)
            .await
    }

    /// 400 unless the server's host has the hardware that an image asks for.
    pub(crate) async fn check_hardware(&self, server: &Server, image: &Image) -> Result<(), Refusal> {
        let host = self.ledger.get::<Host>(&names::host(require_host(server)?)).await?;
        let missing = image
            .hardware
            .missing(&host.map(|host| host.row.features).unwrap_or_default());
        match missing.is_empty() {
            true => Ok(()),
            false => Err(Refusal::BadRequest(format!(
                "Image {} needs {}, which the server's host does not support. Choose another image.",
                image.id,
                missing.join(", ")
            ))),
        }
    }

    /// A lock does not prevent a snapshot, which changes nothing.
    pub(crate) async fn check_snapshot(&self, server: &Server) -> Result<(), Refusal> {
        check(server, Verb::CreateImage)?;
        self.require_agent(server).await
    }

    /// Has the host upload the root disk into an empty image.
    pub(crate) async fn begin_snapshot(&self, server: Uuid, image: Uuid, origin: &Origin) -> Result<(), Refusal> {
        let (id, origin) = (
            self.ledger.new_id(),
            Origin {
                overrides_lock: true,
                ..origin.clone()
            },
        );
        let change = |server: &Server| begin(server, &Request::Snapshot { image }, id, &origin);
        self.update_server(server, &origin, Some(Verb::CreateImage), change)
            .await
            .map(drop)
    }
}
