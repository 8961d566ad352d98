pub(crate) use portolan_wan::directive::FORM;
pub use portolan_wan::directive::WanAddress;
pub(crate) use portolan_wan::directive::setup;
