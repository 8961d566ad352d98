pub(crate) use portolan_server::tsig::FORM;
pub use portolan_server::tsig::Tsig;
pub use portolan_server::tsig::TsigRequirement;
pub(crate) use portolan_server::tsig::note;
pub(crate) use portolan_server::tsig::setup;
