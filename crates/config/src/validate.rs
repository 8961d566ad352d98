//! What only a whole server block tells, or all of them together.
//!
//! The module of a directive reads its own lines and knows no server block. What has to
//! fit other directives is checked here, in a module of the same name; most need none.

pub(crate) mod dnssec;
pub(crate) mod docker_cluster;
pub(crate) mod external_dns_docker;
pub(crate) mod k8s_gateway;
pub(crate) mod listener;
pub(crate) mod pool;
pub(crate) mod publish;
pub(crate) mod sources;
pub(crate) mod tls;
pub(crate) mod transfer;
pub(crate) mod tsig;
pub(crate) mod wan_address;
pub(crate) mod zone;
