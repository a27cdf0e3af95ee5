//! A mock compute service and image service on loopback, which implement the server side of the protocol.

pub(crate) mod wishes;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use compute_protocol::{
    ANSWER_PATH, Answer, DiskFormat, Event, Machine, Network, POLL_PATH, POLL_WAIT_SECONDS, Poll, Question,
    QuestionKind, REPORT_PATH, Reply, Report, State, StopCause, TICKET_HEADER, Verdict, Wanted, join, plan,
};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use sha2::{Digest, Sha512};
use tokio::net::TcpListener;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;
use uuid::Uuid;

/// How long a test waits for anything.
pub(crate) const PATIENCE: Duration = Duration::from_secs(120);
pub(crate) const HOST: &str = "host-1";
pub(crate) const KEY: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

/// The service. It ends with its runtime.
#[derive(Clone)]
pub(crate) struct ComputeService {
    pub(crate) url: String,
    rows: Arc<Mutex<Rows>>,
    changes: Arc<watch::Sender<u64>>,
}

/// What it keeps, and what it was told.
#[derive(Default)]
pub(crate) struct Rows {
    revision: u64,
    pub(crate) machines: BTreeMap<Uuid, Machine>,
    pub(crate) networks: Vec<Network>,
    pub(crate) reports: Vec<Report>,
    pub(crate) last_poll: Option<Poll>,
    pub(crate) plan_requests: Vec<plan::Request>,
    /// VMs that plans leave out.
    pub(crate) unplanned: BTreeSet<Uuid>,
    pub(crate) release_0_2: bool,
    pub(crate) processes: Vec<String>,
    /// The secrets of join tokens, each with the hash of the key that used it.
    pub(crate) invitations: BTreeMap<String, Option<String>>,
    /// The next join succeeds, but its response says otherwise.
    pub(crate) loses_response: bool,
    questions: Vec<Question>,
    answers: Vec<Answer>,
    images: BTreeMap<Uuid, Bytes>,
    pub(crate) image_requests: usize,
    pub(crate) uploads: Vec<Bytes>,
    /// The statuses of the next uploads, from the end.
    pub(crate) upload_refusals: Vec<u16>,
    /// Tickets that are taken no longer.
    pub(crate) ended_tickets: BTreeSet<String>,
    /// Every ticket counts as ended, and every state brings new ones: the services' clocks differ.
    pub(crate) clocks_differ: bool,
    /// Why no machine may start, if none may.
    pub(crate) refuses_starts: Option<String>,
    /// Nothing is answered.
    pub(crate) away: bool,
    pub(crate) volumes_away: bool,
    /// The next machine whose deletion is reported is wanted again, and its host hears that before the report's answer.
    pub(crate) wants_again: bool,
    /// Reports of deletions get 503.
    pub(crate) loses_deletions: bool,
}

impl Rows {
    /// What was accepted about a machine, in order, without repeats.
    pub(crate) fn events(&self, id: Uuid) -> Vec<Event> {
        let mut events: Vec<Event> = Vec::new();
        for report in self.reports.iter().filter(|report| report.machine == id) {
            if events.last() != Some(&report.event) {
                events.push(report.event.clone());
            }
        }
        events
    }
}

impl ComputeService {
    pub(crate) async fn start() -> Self {
        let mut service = Self {
            url: String::new(),
            rows: Arc::default(),
            changes: Arc::new(watch::channel(0).0),
        };
        service.url = service.serve().await.0;
        service
    }

    /// Serves the rows at a new address, as one more process of the service would, until it is told to go.
    pub(crate) async fn serve(&self) -> (String, Arc<Notify>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has a port");
        let address: SocketAddr = listener.local_addr().expect("it is bound");
        let (service, go) = (self.clone(), Arc::new(Notify::new()));
        let told = Arc::clone(&go);
        tokio::spawn(async move {
            tokio::select! {
                () = service.answer_all(&listener) => {}
                () = told.notified() => {}
            }
            // The port stays taken: agents go on asking there, and the next test's service must not hear them.
            loop {
                drop(listener.accept().await);
            }
        });
        (format!("http://{address}"), go)
    }

    /// Answers for ever; dropped, it breaks its connections off.
    async fn answer_all(&self, listener: &TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            let (socket, _) = listener.accept().await.expect("it listens");
            let service = self.clone();
            let answer = service_fn(move |request| {
                let service = service.clone();
                async move { Ok::<_, std::convert::Infallible>(service.answer(request).await) }
            });
            connections
                .spawn(hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(socket), answer));
        }
    }

    pub(crate) fn rows(&self) -> MutexGuard<'_, Rows> {
        self.rows.lock().expect("no test panics with it")
    }

    /// Changes what is wanted, and wakes whoever waits.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut Rows) -> T) -> T {
        let changed = change(&mut self.rows());
        self.changes.send_modify(|count| *count += 1);
        changed
    }

    /// Wants a machine, as it is or changed.
    pub(crate) fn want(&self, machine: Machine) {
        self.change(|rows| {
            rows.revision += 1;
            let revision = rows.revision;
            rows.machines.insert(machine.id, Machine { revision, ..machine });
        });
    }

    /// Changes one machine's row.
    pub(crate) fn edit(&self, id: Uuid, edit: impl FnOnce(&mut Machine)) {
        let mut machine = self.rows().machines[&id].clone();
        edit(&mut machine);
        self.want(machine);
    }

    /// Keeps an image, and puts it under a machine.
    pub(crate) fn image(&self, machine: &mut Machine, format: DiskFormat, bytes: impl Into<Bytes>) {
        let bytes = bytes.into();
        let digest = Sha512::digest(&bytes);
        let image = &mut machine.image;
        image.id = Uuid::from_slice(&digest[..16]).expect("16 bytes are one");
        image.size = bytes.len() as u64;
        image.digest = hex::encode(digest);
        image.disk_format = format;
        image.url = format!("{}/v2/images/{}/file", self.url, image.id);
        self.rows().images.insert(image.id, bytes);
    }

    /// Waits until the rows are so.
    pub(crate) async fn until<T>(&self, what: &str, mut so: impl FnMut(&Rows) -> Option<T>) -> T {
        let mut changes = self.changes.subscribe();
        let waiting = async {
            loop {
                changes.borrow_and_update();
                if let Some(found) = so(&self.rows()) {
                    return found;
                }
                changes.changed().await.expect("the service holds the other end");
            }
        };
        let found = timeout(PATIENCE, waiting).await;
        found.unwrap_or_else(|_| panic!("{what}: it never happened; reports: {:#?}", self.rows().reports))
    }

    /// Waits until the last thing accepted about a machine is this.
    pub(crate) async fn until_told(&self, id: Uuid, event: &Event) {
        let last = |rows: &Rows| (rows.events(id).last() == Some(event)).then_some(());
        self.until(&format!("{event:?}"), last).await;
    }

    /// Asks the host for a machine's console.
    pub(crate) async fn console(&self, machine: Uuid, lines: Option<u32>) -> Reply {
        let id = Uuid::from_u128(0x9000 + self.rows().answers.len() as u128);
        let ask = QuestionKind::Console { lines };
        self.change(|rows| rows.questions.push(Question { id, machine, ask }));
        let answered = |rows: &Rows| rows.answers.iter().find(|answer| answer.question == id).cloned();
        self.until("an answer", answered).await.reply
    }

    async fn answer(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        if self.rows().away {
            return status(StatusCode::SERVICE_UNAVAILABLE);
        }
        let path = request.uri().path().to_owned();
        if let Some(image) = path.strip_prefix("/v2/images/") {
            return self.send_image(image.trim_end_matches("/file"), &request);
        }
        if path.starts_with("/export/") {
            return status(match self.rows().volumes_away {
                true => StatusCode::SERVICE_UNAVAILABLE,
                false => StatusCode::NO_CONTENT,
            });
        }
        if path.starts_with("/hosts/images/") {
            return self.receive_image(request).await;
        }
        let known = format!("Bearer {HOST}:{KEY}");
        if path != join::PATH && request.headers().get("authorization").is_none_or(|key| *key != known) {
            return status(StatusCode::UNAUTHORIZED);
        }
        // The agent drops a request for a plan as soon as it is out of date.
        let Ok(body) = request.into_body().collect().await.map(|body| body.to_bytes()) else {
            return status(StatusCode::BAD_REQUEST);
        };
        match path.as_str() {
            POLL_PATH => json(&self.poll(serde_json::from_slice(&body).expect("it is a poll")).await),
            plan::PATH if !self.rows().release_0_2 => {
                json(&self.plan(serde_json::from_slice(&body).expect("it is a request")).await)
            }
            join::PATH => status(
                self.rows()
                    .join(serde_json::from_slice(&body).expect("it is a request")),
            ),
            REPORT_PATH => {
                let report: Report = serde_json::from_slice(&body).expect("it is a report");
                if report.event == Event::Deleted && self.rows().loses_deletions {
                    return status(StatusCode::SERVICE_UNAVAILABLE);
                }
                let wants_again = self.rows().wants_again;
                let verdict = self.report(report);
                if wants_again {
                    let heard = |rows: &Rows| (rows.last_poll.as_ref()?.revision == rows.revision).then_some(());
                    self.until("the next poll", heard).await;
                }
                json(&verdict)
            }
            ANSWER_PATH => {
                let answer: Answer = serde_json::from_slice(&body).expect("it is an answer");
                self.change(|rows| {
                    rows.questions.retain(|question| question.id != answer.question);
                    rows.answers.push(answer);
                });
                status(StatusCode::NO_CONTENT)
            }
            _ => status(StatusCode::NOT_FOUND),
        }
    }

    async fn receive_image(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let ticket = request.headers()[TICKET_HEADER]
            .to_str()
            .expect("it is text")
            .to_owned();
        let Ok(body) = request.into_body().collect().await else {
            return status(StatusCode::BAD_REQUEST);
        };
        let code = self.change(|rows| {
            rows.uploads.push(body.to_bytes());
            let expired = rows.ended_tickets.contains(&ticket).then_some(401);
            expired.or_else(|| rows.upload_refusals.pop()).unwrap_or(200)
        });
        let mut response = json(&serde_json::json!({ "message": "over the limit" }));
        *response.status_mut() = StatusCode::from_u16(code).expect("it is a status");
        response
    }

    fn send_image(&self, id: &str, request: &Request<Incoming>) -> Response<Full<Bytes>> {
        let mut rows = self.rows();
        rows.image_requests += 1;
        let ticket = request
            .headers()
            .get(TICKET_HEADER)
            .and_then(|ticket| ticket.to_str().ok());
        if rows.clocks_differ || ticket.is_none_or(|ticket| rows.ended_tickets.contains(ticket)) {
            return status(StatusCode::FORBIDDEN);
        }
        let image = id.parse().ok().and_then(|id: Uuid| rows.images.get(&id));
        image.map_or_else(
            || status(StatusCode::NOT_FOUND),
            |image| Response::new(Full::new(image.clone())),
        )
    }

    async fn poll(&self, poll: Poll) -> State {
        let mut changes = self.changes.subscribe();
        self.change(|rows| rows.last_poll = Some(poll.clone()));
        changes.borrow_and_update();
        let news = async {
            loop {
                if let Some(state) = self.rows().news_for(&poll) {
                    return state;
                }
                changes.changed().await.expect("the service holds the other end");
            }
        };
        let nothing = State {
            revision: poll.revision,
            ..State::default()
        };
        timeout(Duration::from_secs(POLL_WAIT_SECONDS), news)
            .await
            .unwrap_or(nothing)
    }

    async fn plan(&self, request: plan::Request) -> plan::Response {
        self.change(|rows| rows.plan_requests.push(request.clone()));
        let news = self.until("a new plan", |rows| {
            let plan = wishes::plan(rows.machines.values().filter(|row| !rows.unplanned.contains(&row.id)));
            let digest = hex::encode(Sha512::digest(format!("{plan:?}")));
            (digest != request.digest).then_some(plan::Response {
                digest,
                plan: Some(plan),
            })
        });
        let news = timeout(Duration::from_secs(POLL_WAIT_SECONDS), news).await;
        news.unwrap_or(plan::Response {
            digest: request.digest,
            plan: None,
        })
    }

    fn report(&self, report: Report) -> Verdict {
        self.change(|rows| {
            let verdict = rows.judge(&report);
            if verdict.accepted {
                rows.reports.push(report);
            }
            verdict
        })
    }
}

impl Rows {
    fn join(&mut self, request: join::Request) -> StatusCode {
        let key = self.invitations.get_mut(&request.secret);
        if key.is_none_or(|key| *key.get_or_insert(request.key_sha256.clone()) != request.key_sha256) {
            StatusCode::UNAUTHORIZED
        } else if std::mem::take(&mut self.loses_response) {
            StatusCode::BAD_GATEWAY
        } else {
            StatusCode::NO_CONTENT
        }
    }

    fn news_for(&self, poll: &Poll) -> Option<State> {
        let machines = self.machines.values();
        let mut machines: Vec<Machine> = machines.filter(|row| row.revision > poll.revision).cloned().collect();
        machines.sort_by_key(|row| row.revision);
        if self.clocks_differ {
            for machine in &mut machines {
                machine.image.ticket = format!("ticket {}", self.image_requests);
            }
        }
        let questions = self
            .questions
            .iter()
            .filter(|question| !poll.heard.contains(&question.id));
        let questions: Vec<Question> = questions.copied().collect();
        (!machines.is_empty() || !questions.is_empty()).then(|| State {
            revision: self.revision,
            more: false,
            machines,
            networks: self.networks.clone(),
            questions,
            processes: self.processes.clone(),
        })
    }

    fn judge(&mut self, report: &Report) -> Verdict {
        let refused = |why: &str| Verdict {
            accepted: false,
            why: Some(why.into()),
            revision: 0,
        };
        let Some(row) = self.machines.get_mut(&report.machine) else {
            return refused("there is no such machine");
        };
        if report.generation < row.generation {
            return refused("that was an earlier try");
        }
        match &report.event {
            Event::Starting => {
                let polled_last = self.last_poll.as_ref().map(|poll| poll.agent);
                if let Some(why) = &self.refuses_starts {
                    return refused(why);
                }
                if row.wanted != Wanted::Running || polled_last != Some(report.agent) {
                    return refused("it should not run there");
                }
            }
            Event::Running => row.keeps_disk = true,
            Event::Stopped {
                cause: StopCause::Guest | StopCause::Crashed,
            } => {
                self.revision += 1;
                row.revision = self.revision;
                row.wanted = Wanted::Stopped;
            }
            Event::Deleted if self.wants_again => {
                (self.wants_again, self.revision) = (false, self.revision + 1);
                (row.revision, row.generation, row.wanted) = (self.revision, row.generation + 1, Wanted::Running);
            }
            Event::Deleted => {
                self.machines.remove(&report.machine);
            }
            _ => {}
        }
        Verdict {
            accepted: true,
            why: None,
            revision: self.revision,
        }
    }
}

fn json(document: &impl serde::Serialize) -> Response<Full<Bytes>> {
    Response::new(Full::new(
        serde_json::to_vec(document).expect("it can be written").into(),
    ))
}

fn status(status: StatusCode) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::default());
    *response.status_mut() = status;
    response
}
