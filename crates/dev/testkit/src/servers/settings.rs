//! The configuration files of the outside servers.
//!
//! The programs are unpacked and not installed, so these files use no account or directory of
//! their packages.

use std::net::SocketAddr;

use super::{ServerBuilder, ServerKind};

/// Returns the configuration file of a server that listens on `addr`.
pub(super) fn render(builder: &ServerBuilder, addr: SocketAddr) -> String {
    let options = builder.options.join("\n  ");
    let config = builder.config.join("\n");
    let render = match builder.kind {
        ServerKind::Bind => bind,
        ServerKind::Knot => knot,
        ServerKind::Nsd => nsd,
        ServerKind::Unbound => unbound,
        ServerKind::Dnsmasq => dnsmasq,
        ServerKind::Haproxy => haproxy,
        ServerKind::Nginx => nginx,
    };
    render(addr, &options, &config)
}

fn bind(addr: SocketAddr, options: &str, config: &str) -> String {
    let ip = addr.ip();
    let port = addr.port();
    // BIND rejects an option that is set twice. By default, each of these contacts other servers.
    let defaults: String = ["recursion", "dnssec-validation", "notify"]
        .into_iter()
        .filter(|name| !options.split([' ', '\n', ';']).any(|word| word == *name))
        .flat_map(|name| [name, " no; "])
        .collect();
    format!(
        r#"options {{
  directory ".";
  managed-keys-directory ".";
  pid-file none;
  session-keyfile "session.key";
  listen-on port {port} {{ {ip}; }};
  listen-on-v6 {{ none; }};
  {defaults}
  {options}
}};
controls {{ }};
{config}
"#
    )
}

fn knot(addr: SocketAddr, options: &str, config: &str) -> String {
    let ip = addr.ip();
    let port = addr.port();
    format!(
        "server:
  rundir: .
  listen: {ip}@{port}
  udp-workers: 1
  tcp-workers: 2
  background-workers: 1
  tcp-io-timeout: 0
  {options}
log:
  - target: stderr
    any: info
database:
  storage: .
template:
  - id: default
    storage: .
    semantic-checks: off
{config}
"
    )
}

fn nsd(addr: SocketAddr, options: &str, config: &str) -> String {
    let ip = addr.ip();
    let port = addr.port();
    format!(
        r#"server:
  ip-address: {ip}@{port}
  username: ""
  chroot: ""
  zonesdir: .
  database: ""
  pidfile: nsd.pid
  xfrdfile: xfrd.state
  xfrdir: .
  zonelistfile: zone.list
  verbosity: 2
  {options}
remote-control:
  control-enable: no
{config}
"#
    )
}

fn unbound(addr: SocketAddr, options: &str, config: &str) -> String {
    let ip = addr.ip();
    let port = addr.port();
    format!(
        r#"server:
  interface: {ip}@{port}
  username: ""
  chroot: ""
  directory: "."
  pidfile: ""
  use-syslog: no
  verbosity: 1
  num-threads: 1
  module-config: "iterator"
  do-not-query-localhost: no
  do-ip6: no
  {options}
remote-control:
  control-enable: no
{config}
"#
    )
}

fn dnsmasq(addr: SocketAddr, options: &str, config: &str) -> String {
    let ip = addr.ip();
    let port = addr.port();
    let mut text = format!("no-resolv\nno-hosts\nlog-facility=-\nuser=root\nport={port}\n");
    if !ip.is_unspecified() {
        text += &format!("bind-interfaces\nlisten-address={ip}\n");
    }
    for line in options.lines().chain(config.lines()) {
        text.extend([line.trim().trim_start_matches("--"), "\n"]);
    }
    text
}

fn haproxy(addr: SocketAddr, options: &str, config: &str) -> String {
    let options = options.replace('\n', " ");
    // Without `maxconn`, HAProxy allocates for as many connections as it may open files.
    format!(
        "global
  maxconn 200
defaults
  timeout connect 1m
  timeout client 10m
  timeout server 10m
listen front
  bind {addr} {options}
{config}
"
    )
}

fn nginx(addr: SocketAddr, options: &str, config: &str) -> String {
    format!(
        "daemon off;
master_process off;
pid nginx.pid;
events {{}}
http {{
  access_log access.log;
  client_body_temp_path tmp;
  fastcgi_temp_path tmp;
  proxy_temp_path tmp;
  scgi_temp_path tmp;
  uwsgi_temp_path tmp;
  {options}
  server {{
    listen {addr};
    {config}
  }}
}}
"
    )
}
