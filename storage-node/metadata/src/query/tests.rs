//! Tests that compare listings with the simplest possible implementation, and check their cost.

mod cost;
mod objects;
mod pages;
