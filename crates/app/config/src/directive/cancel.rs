pub(crate) use portolan_server::cancel::FORM;
pub(crate) use portolan_server::cancel::note;
pub(crate) use portolan_server::cancel::setup;
