//! Integration tests of the web console and the API.

mod access;
mod agreement;
mod blocking;
pub(crate) mod browser;
mod causes;
mod container;
mod containers;
mod directives;
pub(crate) mod dynamic;
mod events;
mod explain;
mod family;
pub(crate) mod fixture;
mod home;
pub(crate) mod lists;
mod pages;
mod paging;
mod proxy;
mod ranks;
mod records;
mod remedies;
mod routing;
pub(crate) mod schema;
mod services;
mod shipped;
mod size;
mod split;
mod welcome;
mod zones;

use std::time::Duration;

/// Scales a time limit for release builds to the current build, because debug builds are slower.
fn for_this_build(time: Duration) -> Duration {
    if cfg!(debug_assertions) {
        time * 10
    } else {
        time
    }
}
