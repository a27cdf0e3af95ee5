//! Tests of the device below its async interface, with a writer, a disk that crashes, and a model of the guaranteed state.

mod cached;
mod crash;
mod kit;
mod opening;
mod padding;
mod reclaiming;
mod rot;
mod voiding;
mod writing;
mod zeros;
