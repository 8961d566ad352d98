//! Names of containers in the zones of BIND, Knot DNS and PowerDNS.

mod beside;
mod command;
mod environment;
mod explain;
mod faults;
mod latency;
mod mistakes;
mod peer;
mod records;
mod site;
