pub(crate) use portolan_files::traefik::directive::FORM;
pub use portolan_files::traefik::directive::TraefikExternals;
pub(crate) use portolan_files::traefik::directive::setup;
