pub(crate) use portolan_server::tsig::FORM;
pub use portolan_server::tsig::Tsig;
pub use portolan_server::tsig::TsigRequirement;
pub(crate) use portolan_server::tsig::note;
pub(crate) use portolan_server::tsig::setup;
pub(crate) use portolan_tsig::key_file;
pub(crate) use portolan_tsig::key_file::decode_secret;
pub(crate) use portolan_tsig::key_file::parse_key_name;
