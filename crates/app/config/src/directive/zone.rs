pub(crate) use portolan_authority::zone::FORM;
pub use portolan_authority::zone::SynthesizedZone;
pub use portolan_authority::zone::ZoneServer;
pub use portolan_authority::zone::ZoneTimes;
pub(crate) use portolan_authority::zone::setup;
