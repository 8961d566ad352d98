pub(crate) use portolan_authority::auto::FORM;
pub use portolan_authority::auto::ZoneDirectory;
pub(crate) use portolan_authority::auto::setup;
