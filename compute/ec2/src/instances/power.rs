//! Starts, stops, reboots and terminates instances. All are checked before the first changes, and repeating is safe.

use compute::{Instance, Phase};
use futures::{StreamExt, stream};
use serde_json::{Value, json};

use super::{CODES, INSTANCE, authorized, state, wrong_state};
use crate::call::Call;
use crate::error::{Error, Result};

const INSTANCES_MAX: usize = 1000;
/// Nova waits up to two seconds for each deletion.
const IN_FLIGHT: usize = 64;

/// What an instance needs.
enum Step {
    Nothing,
    /// An action of Nova, and the state that it begins.
    Act(Value, Phase),
    Delete,
}

pub(crate) async fn start(call: &Call<'_>) -> Result<Value> {
    change(call, |instance| match (instance.phase, instance.state) {
        (Phase::Pending | Phase::Running, _) => Ok(Step::Nothing),
        (Phase::Stopped, _) if instance.next_flavor.is_some() => Err(wrong_state(
            instance,
            "be started while its type changes. Repeat ModifyInstanceAttribute to finish that",
        )),
        (Phase::Stopped, "paused") => Ok(Step::Act(json!({ "unpause": null }), Phase::Pending)),
        (Phase::Stopped, "suspended") => Ok(Step::Act(json!({ "resume": null }), Phase::Pending)),
        (Phase::Stopped, "error") => Ok(Step::Act(json!({ "reboot": { "type": "HARD" } }), Phase::Pending)),
        (Phase::Stopped, _) => Ok(Step::Act(json!({ "os-start": null }), Phase::Pending)),
        _ => Err(wrong_state(instance, "be started")),
    })
    .await
}

pub(crate) async fn stop(call: &Call<'_>) -> Result<Value> {
    call.params
        .only(&[("Hibernate", "false"), ("SkipOsShutdown", "false")])?;
    // A guest that does not shut down is always forced off.
    call.params.flag("Force")?;
    change(call, |instance| match instance.phase {
        Phase::Stopping | Phase::Stopped => Ok(Step::Nothing),
        Phase::Running => Ok(Step::Act(json!({ "os-stop": null }), Phase::Stopping)),
        _ => Err(wrong_state(instance, "be stopped")),
    })
    .await
}

pub(crate) async fn reboot(call: &Call<'_>) -> Result<Value> {
    change(call, |instance| match (instance.phase, instance.task) {
        (Phase::Terminated, _) | (Phase::Running, Some("rebooting" | "rebooting_hard")) => Ok(Step::Nothing),
        (Phase::Running, _) => Ok(Step::Act(json!({ "reboot": { "type": "SOFT" } }), Phase::Running)),
        _ => Err(wrong_state(instance, "be rebooted")),
    })
    .await?;
    Ok(json!({ "return": true }))
}

pub(crate) async fn terminate(call: &Call<'_>) -> Result<Value> {
    // A deleted VM is always forced off at once.
    call.params.flag("Force")?;
    call.params.flag("SkipOsShutdown")?;
    change(call, |instance| match instance.phase {
        Phase::ShuttingDown | Phase::Terminated => Ok(Step::Nothing),
        _ if instance.settings.is_protected => Err(Error::new(
            "OperationNotPermitted",
            format!(
                "The instance {} may not be terminated. Set its attribute disableApiTermination to false first.",
                INSTANCE.id(instance.id)
            ),
        )),
        _ => Ok(Step::Delete),
    })
    .await
}

async fn change(call: &Call<'_>, decide: impl Fn(&Instance) -> Result<Step> + Sync) -> Result<Value> {
    let ids = INSTANCE.take_all(&call.params, "InstanceId")?;
    if !(1..=INSTANCES_MAX).contains(&ids.len()) {
        return Err(Error::combination(format!("Give 1 to {INSTANCES_MAX} instance ids.")));
    }
    let instances = authorized(call, &ids).await?;
    call.proceed()?;
    let mut steps = Vec::new();
    for instance in &instances {
        let step = decide(instance)?;
        if instance.is_locked && !matches!(step, Step::Nothing) {
            let message = format!(
                "The instance is locked. Run `openstack server unlock {}` first.",
                instance.id
            );
            return Err(Error::new("OperationNotPermitted", message));
        }
        steps.push(take(call, instance, step, &decide));
    }
    // Every step runs to its end, even if another fails.
    let changes: Vec<_> = stream::iter(steps).buffered(IN_FLIGHT).collect().await;
    Ok(json!({ "instancesSet": changes.into_iter().collect::<Result<Value>>()? }))
}

async fn take(
    call: &Call<'_>,
    instance: &Instance,
    step: Step,
    decide: &(impl Fn(&Instance) -> Result<Step> + Sync),
) -> Result<Value> {
    let id = [instance.id];
    let (result, mut phase) = match step {
        Step::Nothing => (Ok(Value::Null), instance.phase),
        Step::Act(body, phase) => (
            call.compute
                .send("POST /v2.1/servers/{server_id}/action", &id, body)
                .await,
            phase,
        ),
        Step::Delete => (
            call.compute
                .send("DELETE /v2.1/servers/{server_id}", &id, Value::Null)
                .await,
            Phase::ShuttingDown,
        ),
    };
    if let Err(refusal) = result {
        // Another request may have done the same a moment earlier.
        let now = call
            .compute
            .find(&id)
            .await?
            .pop()
            .filter(|now| matches!(decide(now), Ok(Step::Nothing)));
        phase = now.ok_or_else(|| Error::rename(CODES)(refusal))?.phase;
    }
    Ok(
        json!({ "instanceId": INSTANCE.id(instance.id), "previousState": state(instance.phase), "currentState": state(phase) }),
    )
}
