//! Image members: the projects that an image is shared with. The owner adds them, and each accepts or rejects the image.

use std::sync::Arc;

use identity::policy::Target;
use openstack::form::{is_id, moment_seconds};
use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::{Call, changeable, seen};
use crate::image::{Image, Member, MemberStatus, Visibility};

/// The most projects that one image is shared with.
const MEMBERS_MAX: usize = 128;

pub(super) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    let image = read(&call).await?;
    let members = image.about.members.iter();
    let members = members.filter(|(project, _)| may_see(&call, &image, project));
    let members: Vec<Value> = members
        .map(|(project, member)| shown(&image, project, member))
        .collect();
    Ok(Answer::ok(
        json!({ "members": members, "schema": "/v2/schemas/members" }),
    ))
}

pub(super) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (image, project) = (read(&call).await?, call.parameter("member_id"));
    let member = image.about.members.get(project);
    let member = member.filter(|_| may_see(&call, &image, project));
    let member = member.ok_or_else(|| no_member(&image, project))?;
    Ok(Answer::ok(shown(&image, project, member)))
}

async fn read(call: &Call) -> Result<Image, Refusal> {
    let image = seen(call).await?;
    call.allow(&image.about.read_as(call.caller.as_deref()))?;
    check_shared(&image)?;
    Ok(image)
}

/// Whoever reads the owner's images sees all members; a member sees itself.
fn may_see(call: &Call, image: &Image, project: &str) -> bool {
    let own = call.caller.as_deref().and_then(|caller| caller.project());
    call.may(&Target::project(&image.about.owner)) || own.is_some_and(|own| own.id == project)
}

pub(super) async fn add(call: Arc<Call>) -> Result<Answer, Refusal> {
    let image = changeable(&call).await?;
    let project = call.body["member"].as_str().filter(|project| is_id(project));
    let project = project.ok_or_else(|| Refusal::invalid("member", "it is not a valid project id"))?;
    let now_ms = call.service.clock.now_ms();
    let member = Member {
        status: MemberStatus::Pending,
        created_ms: now_ms,
        changed_ms: now_ms,
    };
    let change = |image: &Image| {
        call.allow(&Target::project(&image.about.owner))?;
        check_shared(image)?;
        let mut about = image.about.clone();
        if project == about.owner || about.members.contains_key(project) {
            let id = image.id;
            return Err(Refusal::Conflict(format!(
                "Project {project} already has access to image {id}."
            )));
        }
        if about.members.len() >= MEMBERS_MAX {
            return Err(Refusal::TooLarge(format!(
                "An image can be shared with at most {MEMBERS_MAX} projects."
            )));
        }
        about.members.insert(project.to_owned(), member);
        Ok(about)
    };
    let image = call.service.retell(image, change).await?;
    Ok(Answer::ok(shown(&image, project, &member)))
}

/// What a project says to an image that is shared with it: nobody else says it, the image's owner neither.
pub(super) async fn answer(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (image, project) = (seen(&call).await?, call.parameter("member_id"));
    call.allow(&Target::project(project))?;
    let status = call.body["status"].as_str().and_then(MemberStatus::named);
    let status = status.ok_or_else(|| Refusal::invalid("status", "it is not one of pending, accepted, rejected"))?;
    let now_ms = call.service.clock.now_ms();
    let change = |image: &Image| {
        check_shared(image)?;
        let mut about = image.about.clone();
        let member = about
            .members
            .get_mut(project)
            .ok_or_else(|| no_member(image, project))?;
        if member.status != status {
            (member.status, member.changed_ms) = (status, now_ms);
        }
        Ok(about)
    };
    let image = call.service.retell(image, change).await?;
    let member = image
        .about
        .members
        .get(project)
        .ok_or_else(|| no_member(&image, project))?;
    Ok(Answer::ok(shown(&image, project, member)))
}

pub(super) async fn remove(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (image, project) = (changeable(&call).await?, call.parameter("member_id"));
    let change = |image: &Image| {
        call.allow(&Target::project(&image.about.owner))?;
        check_shared(image)?;
        let mut about = image.about.clone();
        about.members.remove(project).ok_or_else(|| no_member(image, project))?;
        Ok(about)
    };
    call.service.retell(image, change).await?;
    Ok(Answer::nothing())
}

fn check_shared(image: &Image) -> Result<(), Refusal> {
    if image.about.visibility == Visibility::Shared {
        return Ok(());
    }
    let visibility = image.about.visibility.name();
    Err(Refusal::Forbidden(format!(
        "Only shared images have members, and this one is {visibility}."
    )))
}

fn no_member(image: &Image, project: &str) -> Refusal {
    let id = image.id;
    Refusal::NotFound(format!("{project} not found in the member list of the image {id}."))
}

fn shown(image: &Image, project: &str, member: &Member) -> Value {
    json!({
        "member_id": project,
        "image_id": image.id.to_string(),
        "status": member.status.name(),
        "created_at": moment_seconds(member.created_ms),
        "updated_at": moment_seconds(member.changed_ms),
        "schema": "/v2/schemas/member",
    })
}
