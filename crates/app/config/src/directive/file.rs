pub(crate) use portolan_authority::file::FORM;
pub use portolan_authority::file::ZoneFile;
pub(crate) use portolan_authority::file::setup;
