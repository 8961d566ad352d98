//! The wall clock in the form that DNSSEC keys and signatures use: seconds since 1970.

use portolan_runtime::clock::{unix_seconds, wall_time};

/// Returns the current time in seconds since 1970.
pub fn now() -> u32 {
    unix_seconds(wall_time())
}
