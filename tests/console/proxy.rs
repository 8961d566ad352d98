//! A reverse proxy in front of the console.

use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use std::process::Child;

use anyhow::Context as _;
use portolan_testkit::process::free_port;
use portolan_testkit::program;
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

/// An haproxy configuration that serves the console under `/a/b/`, and a page that embeds it in a
/// frame.
const PROXY: &str = "\
defaults
    mode http
    timeout connect 5s
    timeout client 1m
    timeout server 1m
frontend all
    bind 127.0.0.1:PORT
    http-request return status 200 content-type text/html string '<!doctype html><link rel=icon href=data:><iframe src=/a/b/>' if { path / }
    http-request replace-path /a/b/(.*) /\\1
    default_backend pages
backend pages
    server pages 127.0.0.1:PAGES
";

/// An haproxy process that is killed when dropped.
pub(super) struct HaproxyProcess {
    pub(super) port: u16,
    child: Child,
    _directory: TempDir,
}

impl HaproxyProcess {
    /// Starts a proxy for the console on the port `console`.
    pub(super) fn start(console: u16) -> anyhow::Result<Self> {
        let (directory, port) = (TempDir::new()?, free_port());
        let rules = directory.path().join("haproxy.cfg");
        let text = PROXY
            .replace("PORT", &port.to_string())
            .replace("PAGES", &console.to_string());
        fs::write(&rules, text)?;
        let child = program::command("haproxy")
            .args(["-db", "-f"])
            .arg(&rules)
            .spawn()?;
        let proxy = Self {
            port,
            child,
            _directory: directory,
        };
        eventually(|| TcpStream::connect((Ipv4Addr::LOCALHOST, port)).ok()).context("no proxy")?;
        Ok(proxy)
    }
}

impl Drop for HaproxyProcess {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}
