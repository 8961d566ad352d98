pub(crate) use portolan_files::hosts::directive::FORM;
pub use portolan_files::hosts::directive::Hosts;
pub(crate) use portolan_files::hosts::directive::is_further_file;
pub(crate) use portolan_files::hosts::directive::setup;
