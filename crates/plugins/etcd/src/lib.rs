//! The `etcd` directive.
