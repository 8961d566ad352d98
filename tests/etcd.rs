//! Tests of the `etcd` directive against a real etcd.

mod answers;
mod connection;
mod exact;
mod fixture;
mod reports;
mod watch;
