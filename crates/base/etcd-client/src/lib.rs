//! A client for etcd.
