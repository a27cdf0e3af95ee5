//! Reserves quota in steps while a body of unknown length arrives.
//!
//! ```text
//! body --a piece beyond the claim waits--> RoomRequest --> Images::reserve --one entry--> the piece continues
//!                                                                 `- limit reached: the upload fails
//! ```

use std::ops::ControlFlow::{Break, Continue};

use futures::{StreamExt, stream};
use ledger::retry_from;
use openstack::Refusal;
use store::{Body, BodyError, RecordCondition, RecordRefusal, StoreError};
use tokio::sync::{mpsc, oneshot};

use crate::quota::{Claim, Limits, claimed, over};
use crate::rows;
use crate::service::Images;
use crate::upload::Upload;

/// From so many bytes on, more is claimed than a piece needs: a sixteenth of what came. So the number of steps grows with
/// the length's logarithm alone.
const AHEAD_FROM: u64 = 1 << 20;
/// The same after so many steps: each is an entry in the log that all images share, and a piece may be one byte.
const EXACT_STEPS_MAX: u64 = 64;

/// A piece waits for room.
pub(crate) struct RoomRequest {
    /// Bytes of the body up to its end.
    needed: u64,
    /// Answered with what is claimed then.
    granted: oneshot::Sender<u64>,
}

/// The same body; each piece beyond what is claimed asks first.
pub(crate) fn metered(body: Body, asks: mpsc::Sender<RoomRequest>) -> Body {
    let pieces = stream::unfold((body, asks, 0, 0), |(mut body, asks, mut came, mut held)| async move {
        let mut piece = body.next().await?;
        came += piece.as_ref().map_or(0, |piece| piece.len() as u64);
        if came > held {
            match ask(&asks, came).await {
                Some(granted) => held = granted,
                None => piece = Err(refused()),
            }
        }
        Some((piece, (body, asks, came, held)))
    });
    pieces.boxed()
}

/// None when nobody grants any more: the upload is over.
async fn ask(asks: &mpsc::Sender<RoomRequest>, needed: u64) -> Option<u64> {
    let (granted, answer) = oneshot::channel();
    asks.send(RoomRequest { needed, granted }).await.ok()?;
    answer.await.ok()
}

fn refused() -> BodyError {
    BodyError {
        code: "no-room",
        message: "Could not reserve quota for the rest of the upload.".to_owned(),
    }
}

impl Images {
    /// Claims what a body asks for, for as long as it comes in; returns why there is no more.
    pub(crate) async fn reserve(
        &self,
        upload: &Upload,
        limits: &Limits,
        mut asks: mpsc::Receiver<RoomRequest>,
    ) -> Refusal {
        let mut steps = 0;
        while let Some(ask) = asks.recv().await {
            steps += 1;
            let is_exact = ask.needed < AHEAD_FROM && steps <= EXACT_STEPS_MAX;
            let ahead = if is_exact { 0 } else { ask.needed / 16 };
            match self.claim(upload, limits, ask.needed, ahead).await {
                // Whoever asked may be gone; then the upload is over.
                Ok(granted) => drop(ask.granted.send(granted)),
                Err(refusal) => return refusal,
            }
        }
        // The body has ended; what becomes of it others say.
        std::future::pending().await
    }

    /// Claims at least `needed` bytes, and `ahead` more where there is room; answers how many.
    async fn claim(&self, upload: &Upload, limits: &Limits, needed: u64, ahead: u64) -> Result<u64, Refusal> {
        let attempt = |wanted| async move {
            let now = upload.claim();
            let then = Claim::new(&now.owner, upload.way, wanted);
            let mut changes = vec![rows::under_way(&upload.image)];
            let name = rows::claim(upload.image.id, upload.attempt);
            changes.extend(claimed(name, RecordCondition::Any, Some(&now), Some(&then), limits));
            match self.change(changes, None).await {
                Ok(_) => {
                    upload.set_claim(then);
                    Ok(Break(wanted))
                }
                Err(error) => match room(&error).map(|room| now.bytes + room) {
                    Some(most) if most >= needed => Ok(Continue(most)),
                    _ => Err(over(&error).unwrap_or_else(|| upload.ended(error))),
                },
            }
        };
        retry_from(needed + ahead, || Refusal::Unavailable, attempt).await
    }
}

/// What a limit leaves, when it stood in the way.
fn room(error: &StoreError) -> Option<u64> {
    match error {
        StoreError::RecordRefused {
            why: RecordRefusal::Full { value, most },
            ..
        } => Some(most.saturating_sub(*value)),
        _ => None,
    }
}
