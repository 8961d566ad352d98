pub(crate) use portolan_server::rrl::FORM;
pub use portolan_server::rrl::RateLimits as Rrl;
pub(crate) use portolan_server::rrl::setup;
