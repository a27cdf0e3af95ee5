//! Test support: compares the encoded messages between nodes with those of earlier releases.
//!
//! ```text
//! line = message | how it differs from the sample that has the first variant everywhere | its bytes in hex
//! ```

#![allow(clippy::unwrap_used, reason = "a test that cannot go on panics")]

mod connections;
mod sampler;

use std::collections::{BTreeSet, VecDeque};
use std::fmt::Debug;

use bytes::Bytes;
use serde::de::DeserializeOwned;

use crate::admin::{AdminAnswer, AdminCall};
use crate::status::NodeStatus;
use crate::{blob_http, calls};
use sampler::{Choice, Plan};

/// A kind of message.
pub struct Message {
    name: &'static str,
    write: Box<Write>,
    rewrite: Box<Rewrite>,
}

/// Writes the sample that a plan describes.
type Write = dyn Fn(&Plan) -> (String, Vec<Choice>);
/// Reads bytes, and writes again what they say.
type Rewrite = dyn Fn(&str) -> Result<String, String>;

impl Message {
    /// A message that `encode` writes and `decode` reads.
    #[must_use]
    pub fn new<T: DeserializeOwned + 'static, E: ToString + 'static>(
        name: &'static str,
        encode: fn(&T) -> Bytes,
        decode: fn(&[u8]) -> Result<T, E>,
    ) -> Self {
        let write = move |plan: &Plan| {
            let (value, choices) = sampler::sample(name, plan);
            (hex::encode(encode(&value)), choices)
        };
        let rewrite = move |bytes: &str| {
            let value = decode(&hex::decode(bytes).unwrap()).map_err(|error| error.to_string())?;
            Ok(hex::encode(encode(&value)))
        };
        Self {
            name,
            write: Box::new(write),
            rewrite: Box::new(rewrite),
        }
    }

    /// A message that is not postcard's, in each of its kinds.
    #[must_use]
    pub fn listed<T: Copy + Debug + 'static, const N: usize>(
        name: &'static str,
        all: [T; N],
        encode: fn(T) -> Bytes,
        decode: fn(&[u8]) -> Option<T>,
    ) -> Self {
        let write = move |plan: &Plan| {
            let choice = plan.choose(name, None, &all.map(|kind| format!("{kind:?}")));
            (hex::encode(encode(all[choice.taken])), vec![choice])
        };
        let rewrite = move |bytes: &str| {
            let kind = decode(&hex::decode(bytes).unwrap()).ok_or("it is not known")?;
            Ok(hex::encode(encode(kind)))
        };
        Self {
            name,
            write: Box::new(write),
            rewrite: Box::new(rewrite),
        }
    }
}

/// The messages of this crate.
#[must_use]
pub fn messages() -> Vec<Message> {
    let own = [
        Message::new::<NodeStatus, _>("node-status", calls::encode, calls::decode),
        Message::new::<AdminCall, _>("admin", calls::encode, calls::decode),
        Message::new::<AdminAnswer, _>("admin-answer", calls::encode, calls::decode),
    ];
    let others = [connections::messages(), blob_http::released::messages()];
    others.into_iter().flatten().chain(own).collect()
}

/// A line of the files.
struct Line<'a> {
    message: &'a str,
    plan: Plan,
    bytes: &'a str,
}

fn lines(text: &str) -> impl Iterator<Item = Line<'_>> {
    text.lines().map(|line| {
        let [message, plan, bytes] = line.split('|').map(str::trim).collect::<Vec<_>>()[..] else {
            panic!("three fields are expected: {line}");
        };
        let plan = Plan::parse(plan);
        Line { message, plan, bytes }
    })
}

/// Panics unless each line of `texts` is what its message is written as, and read as.
pub fn assert_unchanged(messages: &[Message], texts: [&str; 2]) {
    for Line { message, plan, bytes } in texts.into_iter().flat_map(lines) {
        let known = messages.iter().find(|known| known.name == message).unwrap();
        let (written, _) = (known.write)(&plan);
        assert_eq!(written, bytes, "{message} is written otherwise: {plan}");
        assert_eq!(
            (known.rewrite)(bytes).as_deref(),
            Ok(bytes),
            "{message} is read otherwise: {plan}"
        );
    }
}

/// A line for each choice that no line shows.
#[must_use]
pub fn missing(messages: &[Message], texts: [&str; 2]) -> Vec<String> {
    let lines: Vec<Line<'_>> = texts.into_iter().flat_map(lines).collect();
    let of = |name: &'static str| lines.iter().filter(move |line| line.message == name);
    let mut shown = BTreeSet::new();
    for message in messages {
        let choices = of(message.name).flat_map(|line| (message.write)(&line.plan).1);
        shown.extend(choices.map(|choice| choice.taken()));
    }
    let mut missing = Vec::new();
    for message in messages {
        let plans = of(message.name).map(|line| line.plan.clone());
        let mut open: VecDeque<Plan> = [Plan::default()].into_iter().chain(plans).collect();
        while let Some(plan) = open.pop_front() {
            let (bytes, choices) = (message.write)(&plan);
            for choice in choices {
                shown.insert(choice.taken());
                let others = choice
                    .all
                    .iter()
                    .filter(|other| shown.insert((choice.of.clone(), (*other).clone())));
                open.extend(others.map(|other| plan.with(&choice.place, other)));
            }
            if !of(message.name).any(|line| line.plan == plan) {
                missing.push(format!("{} | {plan} | {bytes}", message.name));
            }
        }
    }
    missing
}
