pub(crate) use portolan_server::https::FORM;
pub use portolan_server::https::HttpsLimits;
pub(crate) use portolan_server::https::setup;
