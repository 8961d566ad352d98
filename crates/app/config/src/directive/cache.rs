//! Moved to `portolan_forward`.

pub use portolan_forward::CacheConfig as CacheSettings;
pub(crate) use portolan_forward::cache_setup::FORM;
pub(crate) use portolan_forward::cache_setup::is_ttl;
pub(crate) use portolan_forward::cache_setup::setup;
