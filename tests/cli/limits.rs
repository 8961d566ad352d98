//! Inputs that exceed the limits of docs/operate/limits.md get a clear error, under a memory cap.
//!
//! The test runner sets the cap: see `memory-cap` in .config/nextest.toml.

mod configuration;
mod inputs;
mod server;
