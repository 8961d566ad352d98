pub(crate) use portolan_pool::directive::FORM;
pub(crate) use portolan_pool::directive::setup;
