pub(crate) use portolan_authority::secondary::FORM;
pub use portolan_authority::secondary::Primary;
pub use portolan_authority::secondary::SecondaryZones;
pub(crate) use portolan_authority::secondary::setup;
