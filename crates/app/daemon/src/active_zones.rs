pub(crate) use portolan_authority::active_zones::*;
