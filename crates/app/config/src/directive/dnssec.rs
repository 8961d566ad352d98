pub use portolan_authority::dnssec::Dnssec;
pub use portolan_authority::dnssec::DnssecKey;
pub(crate) use portolan_authority::dnssec::FORM;
pub(crate) use portolan_authority::dnssec::note;
pub(crate) use portolan_authority::dnssec::setup;
