//! Import tasks. A user who can see a project's images can list an image's tasks; administrators can list all tasks.

use std::sync::Arc;

use identity::policy::Target;
use openstack::form::moment_seconds;
use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::list::turn;
use super::{Call, seen};
use crate::document::STORE;
use crate::task::{TASK_MS, Task, TaskId, TaskStatus};

/// Tasks on a page, unless asked for another number.
const PAGE: usize = 100;
/// The most tasks on a page.
const PAGE_MAX: usize = 1000;
/// Tasks shown of one image.
const OF_IMAGE_MAX: usize = 100;
/// What all tasks are, as clients ask for them.
const KIND: &str = "api_image_import";
/// What a list leaves out.
const DETAILS: [&str; 3] = ["input", "result", "message"];

pub(super) async fn of_image(call: Arc<Call>) -> Result<Answer, Refusal> {
    let _turn = turn(&call).await?;
    let image = seen(&call).await?;
    let tasks = call.service.tasks_of(image.id, OF_IMAGE_MAX).await?;
    // Who only may look at an image has no business with how it came.
    let own = tasks.iter().filter(|(_, task)| call.may(&Target::project(&task.owner)));
    let own: Vec<Value> = own.map(|(id, task)| shown(*id, task)).collect();
    Ok(Answer::ok(json!({ "tasks": own })))
}

pub(super) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    let text = call.parameter("task_id");
    let task = match TaskId::parse(text) {
        Some(id) => call.service.task(id).await?.map(|task| shown(id, &task)),
        None => None,
    };
    let task = task.ok_or_else(|| Refusal::NotFound(format!("No task found with ID {text}")))?;
    Ok(Answer::ok(task))
}

pub(super) async fn create(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    Err(Refusal::BadRequest(
        "Tasks are created only by imports: use `openstack image import` (POST /v2/images/ID/import).".into(),
    ))
}

pub(super) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    check_order(&call)?;
    let page = call.page(PAGE, PAGE_MAX)?;
    let marker = page.marker.as_deref().map(|marker| {
        let id = TaskId::parse(marker);
        id.ok_or_else(|| Refusal::BadRequest(format!("The marker task {marker} could not be found.")))
    });
    let _turn = turn(&call).await?;
    let (mut after, mut found, mut more) = (marker.transpose()?, Vec::new(), page.limit > 0);
    while more && found.len() < page.limit {
        let (tasks, others) = call.service.tasks(after, PAGE_MAX).await?;
        let last = tasks.last().map(|(id, _)| *id);
        found.extend(tasks.into_iter().filter(|(_, task)| is_asked(&call, task)));
        (after, more) = (last, others && last.is_some());
    }
    more |= found.len() > page.limit;
    found.truncate(page.limit);
    let mut body = json!({ "first": "/v2/tasks", "schema": "/v2/schemas/tasks" });
    if let Some((last, _)) = found.last().filter(|_| more) {
        body["next"] = json!(call.next(&last.to_string()));
    }
    let rows = found.iter().map(|(id, task)| {
        let mut row = shown(*id, task);
        if let Some(row) = row.as_object_mut() {
            row.retain(|name, _| !DETAILS.contains(&name.as_str()));
        }
        row
    });
    body["tasks"] = rows.collect();
    Ok(Answer::ok(body))
}

/// The newest come first; there is no other order. glanceclient asks for one by status unless it is told another: it gets this one.
fn check_order(call: &Call) -> Result<(), Refusal> {
    for (name, taken) in [("sort_key", &["created_at", "status"][..]), ("sort_dir", &["desc"][..])] {
        if call.filter(name).is_some_and(|asked| !taken.contains(&asked)) {
            return Err(Refusal::invalid(name, "tasks can only be sorted newest first"));
        }
    }
    Ok(())
}

fn is_asked(call: &Call, task: &Task) -> bool {
    let kind = call.filter("type").is_none_or(|kind| kind == KIND || kind == "import");
    kind && call.filter("status").is_none_or(|status| status == task.status.name())
}

fn shown(id: TaskId, task: &Task) -> Value {
    let mut method = json!({ "name": task.method });
    if let Some(uri) = task.shown_uri() {
        method["uri"] = json!(uri);
    }
    let result = (task.status == TaskStatus::Success).then(|| json!({ "image_id": task.image }));
    json!({
        "id": id.to_string(),
        "type": KIND,
        "status": task.status.name(),
        "owner": task.owner,
        "image_id": task.image,
        "user_id": task.user,
        "request_id": task.request,
        "input": {
            "image_id": task.image,
            "import_req": { "method": method },
            "backend": [STORE],
        },
        "result": result,
        "message": task.message,
        "created_at": moment_seconds(task.created_ms),
        "updated_at": moment_seconds(task.changed_ms),
        "expires_at": moment_seconds(task.created_ms + TASK_MS),
        "self": format!("/v2/tasks/{id}"),
        "schema": "/v2/schemas/task",
    })
}
