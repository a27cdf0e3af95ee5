//! Tests of the HTTP API, with an in-memory cluster and simulated hosts that apply their desired state.

mod actions;
mod edits;
mod flavors;
mod guarded;
mod history;
mod image_formats;
mod life;
mod lists;
mod networks;
mod parts;
mod quotas;
mod scheduling;
mod small;
mod snapshots;
mod sorting;
