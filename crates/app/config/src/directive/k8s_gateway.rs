pub(crate) use portolan_kubernetes::directive::FORM;
pub use portolan_kubernetes::directive::K8sGateway;
pub(crate) use portolan_kubernetes::directive::setup;
