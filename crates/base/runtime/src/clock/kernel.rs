//! The system calls with which the kernel describes its clocks.

#![expect(unsafe_code, reason = "the standard library wraps neither call")]

use std::time::Duration;

/// The maximum error, in microseconds, that the kernel states for a clock that nothing synchronizes.
const UNSYNCHRONIZED_ERROR: libc::c_long = 16_000_000;

/// Returns whether a time service keeps the clock right. Setting the clock by hand ends that state.
pub(super) fn is_synchronized() -> bool {
    // SAFETY: the struct consists of integers, for which zero is valid.
    let mut state: libc::timex = unsafe { std::mem::zeroed() };
    // SAFETY: the pointer is valid for the call. With `modes` at zero, it changes no clock.
    let result = unsafe { libc::adjtimex(&raw mut state) };
    // `timedatectl` also goes by the error, because chrony can leave the flag STA_UNSYNC set.
    result >= 0 && state.maxerror < UNSYNCHRONIZED_ERROR
}

/// Returns the time for which the host has been suspended since it booted.
pub(super) fn suspended_time() -> Option<Duration> {
    // In this order, a delay between the readings cannot look like a suspend.
    read(libc::CLOCK_BOOTTIME)?.checked_sub(read(libc::CLOCK_MONOTONIC)?)
}

fn read(clock: libc::clockid_t) -> Option<Duration> {
    // SAFETY: the struct consists of integers, for which zero is valid.
    let mut time: libc::timespec = unsafe { std::mem::zeroed() };
    // SAFETY: the pointer is valid for the call.
    let result = unsafe { libc::clock_gettime(clock, &raw mut time) };
    let time = Duration::new(time.tv_sec.try_into().ok()?, time.tv_nsec.try_into().ok()?);
    (result == 0).then_some(time)
}
