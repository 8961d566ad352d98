//! Tests of the upstreams as settings: the command `upstreams`, its routes and its page.
//!
//! Providers and the shipped configurations have public addresses. A test that uses either runs in
//! a [`house::House`], from which no route leads out.

mod api;
mod backup;
mod changes;
mod clock;
mod faults;
pub(crate) mod host;
mod house;
mod loops;
mod members;
mod phone;
mod precedence;
mod providers;
mod refusals;
mod router;
