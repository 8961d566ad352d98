//! The keys of `dnssec` directives and the commands that report on them. Zones are signed in
//! `pipeline::zones::signing`.

mod check;
mod clock;
mod ds;
mod keys;

pub(crate) use self::check::PRESIGNED;
pub(crate) use self::check::check;
pub(crate) use self::clock::earliest_plausible;
pub(crate) use self::clock::now;
pub(crate) use self::ds::ds;
pub(crate) use self::keys::KeyFiles;
