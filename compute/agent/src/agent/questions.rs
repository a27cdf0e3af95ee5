//! Replies to the compute service's calls, regardless of the transport that delivered them.

use compute_protocol::bounds::{REASON_BYTES_MAX, beginning};
use compute_protocol::vnc::Device;
use compute_protocol::{Question, QuestionKind, Reply};

use super::Agent;
use crate::{blocking, console};

pub(super) async fn reply(agent: &Agent, question: Question) -> Reply {
    let refused = |why: &str| Reply::Refused {
        why: beginning(why, REASON_BYTES_MAX).to_owned(),
    };
    match question.ask {
        QuestionKind::Console { lines } => {
            let folder = agent.host.folder.machine(question.machine);
            match blocking(move || console::tail(&folder, lines)).await {
                Ok(text) => Reply::Console { text },
                Err(error) => {
                    tracing::warn!(machine = %question.machine, %error, "cannot read the VM's console log");
                    refused("the host cannot read the console log")
                }
            }
        }
        QuestionKind::Diagnostics => {
            let host = agent.host.clone();
            blocking(move || crate::statistics::diagnostics(&host, question.machine)).await
        }
        QuestionKind::Vnc { session } => {
            crate::vnc::reply(&agent.host, question.machine, Device::Screen, session).await
        }
        QuestionKind::Serial { session } => {
            crate::vnc::reply(&agent.host, question.machine, Device::Serial, session).await
        }
        QuestionKind::History => agent.host.vm_history.reply(question.machine),
        QuestionKind::Migration => {
            let driver = agent.host.driver.clone();
            let progress = blocking(move || driver.libvirt()?.progress(question.machine)).await;
            progress
                .ok()
                .flatten()
                .map_or_else(|| refused("the VM is not being copied"), Reply::Migration)
        }
        QuestionKind::Hold { hold } => crate::holds::begin(&agent.host, question.machine, hold).await,
        QuestionKind::Release { hold } => agent.host.holds.release(question.machine, hold).await,
        QuestionKind::Other => refused("the host's agent is too old for this request"),
    }
}
