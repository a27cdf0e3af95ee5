//! The request to rebuild a server of a forced-down host on another host.

use openstack::fields::ReadField;
use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use crate::api::check::{name, truth};
use crate::api::servers::origin;
use crate::api::version::Version;
use crate::api::{Call, attributes, version_of};
use crate::rows::Server;
use crate::servers::Evacuation;

const FIELDS: &[(&str, u16, u16)] = &[
    ("host", 1, 96),
    ("adminPass", 1, 96),
    ("onSharedStorage", 1, 13),
    ("force", 29, 67),
];
const EMPTY_RESPONSE: Version = Version(14);
const STAYS_OFF: Version = Version(95);

pub(super) async fn evacuate(call: &Call, server: &Server, value: &Value) -> Result<Answer, Refusal> {
    super::require_admin(call, "evacuate a server")?;
    let fields = super::fields(call, "evacuate", value, FIELDS)?;
    for (field, why) in [
        (
            "onSharedStorage",
            "disks are local to their host, and are not carried over",
        ),
        ("force", "the scheduler always checks the destination"),
    ] {
        if fields.read(field, truth)? == Some(true) {
            return Err(Refusal::invalid(field, why));
        }
    }
    let evacuation = Evacuation {
        host: fields.read("host", name)?,
        admin_password: attributes::admin_password(&fields)?,
        stays_off: version_of(call) >= STAYS_OFF,
    };
    require_images(call, server).await?;
    call.service
        .evacuate(server.id, &evacuation, &origin(call, &server.project)?)
        .await?;
    Ok(match version_of(call) >= EMPTY_RESPONSE {
        true => Answer::empty(http::StatusCode::OK),
        false => Answer::ok(json!({})),
    })
}

/// A server that cannot be rebuilt is better off with its old disk, in case the host returns.
async fn require_images(call: &Call, server: &Server) -> Result<(), Refusal> {
    let image = &server.image;
    for id in [image.shown_id(), image.kernel_id(), image.ramdisk_id()]
        .into_iter()
        .flatten()
    {
        let facts = call.service.images.show(id, call.caller()?).await;
        let facts = facts.map_err(|error| Refusal::Unreachable(error.into()))?;
        if !facts.is_some_and(|facts| facts.active) {
            return Err(Refusal::BadRequest(format!(
                "The server's image {id} was deleted or deactivated. Request a rebuild with another image, then evacuate \
                 the server."
            )));
        }
    }
    Ok(())
}
