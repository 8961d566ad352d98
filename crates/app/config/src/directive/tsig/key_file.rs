//! Moved to `portolan_tsig`.

pub(crate) use portolan_tsig::key_file::*;
