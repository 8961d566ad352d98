//! Tests that the startup log shows where DNS and the console are listening, and that
//! `scripts/serve` writes it as text.

use std::fs::{
    Permissions, {self},
};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;

use anyhow::ensure;
use portolan_testkit::process::{ProcessBuilder, Signal};
use portolan_testkit::program::require;

use crate::cli::fixture::BINARY;
use crate::server::{ServerPorts, TestServer};

#[test]
fn a_listener_is_logged_once_when_it_opens() -> anyhow::Result<()> {
    let site = TestServer::start(".:@dns {\n whoami\n health :@health\n}")?;
    let dns = site.ports.dns;
    let health = site.ports.health;
    let line = format!("DNS is listening on port {dns} of all addresses (UDP and TCP)");
    site.await_count(&line, 1)?;
    site.await_count(&format!("all addresses (http://localhost:{health}/)"), 1)?;

    site.rewrite(".:@dns {\n whoami\n health :@health\n console 127.0.0.1:@ready\n}")?;
    site.process.signal(Signal::SIGHUP)?;
    site.await_count("Reloading complete", 1)?;
    site.await_count(&format!("(http://127.0.0.1:{}/)", site.ports.ready), 1)?;
    ensure!(site.count("DNS is listening") == 1, "{}", site.output());
    ensure!(site.count("console is listening") == 2, "{}", site.output());
    Ok(())
}

#[test]
fn the_log_names_the_address_families_of_wildcard_listeners_once() -> anyhow::Result<()> {
    for (bind, place) in [
        ("0.0.0.0 ::", "all addresses"),
        ("0.0.0.0", "all IPv4 addresses"),
        ("::", "all IPv6 addresses"),
    ] {
        let site = TestServer::start(&format!(".:@dns {{\n bind {bind}\n whoami\n}}"))?;
        site.await_count(&format!("port {} of {place} (", site.ports.dns), 1)?;
        site.await_count("Portolan-", 1)?;
        ensure!(site.count("DNS is listening") == 1, "{}", site.output());
    }
    Ok(())
}

#[test]
fn a_disabled_console_is_not_logged() -> anyhow::Result<()> {
    let site =
        TestServer::start(".:@dns {\n bind 127.0.0.1\n whoami\n health :@health\n console off\n}")?;
    let line = format!("DNS is listening on 127.0.0.1:{} (", site.ports.dns);
    site.await_count(&line, 1)?;
    site.await_count("Portolan-", 1)?;
    ensure!(site.count("console is listening") == 0, "{}", site.output());
    Ok(())
}

#[test]
fn a_console_whose_port_is_in_use_is_logged_when_the_port_is_free() -> anyhow::Result<()> {
    let other_program = TcpListener::bind("127.0.0.1:0")?;
    let address = other_program.local_addr()?;
    let site = TestServer::start(&format!(".:@dns {{\n whoami\n console {address}\n}}"))?;
    site.await_count("Portolan-", 1)?;
    ensure!(site.count("console is listening") == 0, "{}", site.output());
    drop(other_program);
    site.await_count(&format!("console is listening on {address}"), 1)
}

#[test]
#[ignore = "needs cc, curl, git"]
fn the_serve_script_logs_text_unless_json_is_requested() -> anyhow::Result<()> {
    // The script would install these.
    require(&["cc", "curl", "git"])?;
    // This toolchain provides the binary under test instead of building one.
    let home = tempfile::tempdir()?;
    let toolchain = home.path().join(".cargo/bin");
    fs::create_dir_all(&toolchain)?;
    let paths = serde_json::json!({"target_directory": home.path(), "executable": BINARY});
    let cargo = format!("mkdir -p ~/quick; echo '{paths}'");
    for (name, script) in [("cargo", cargo.as_str()), ("rustc", "echo rustc 1.999.0")] {
        fs::write(toolchain.join(name), format!("#!/bin/sh\n{script}\n"))?;
        fs::set_permissions(toolchain.join(name), Permissions::from_mode(0o755))?;
    }
    for (arguments, start) in [
        (&[][..], "[INFO] "),
        (&["-log-format", "json"], "{"),
        (&["--log-format=json"], "{"),
    ] {
        let process = ProcessBuilder::new(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/serve"))
            .env("HOME", &home.path().to_string_lossy())
            .env("PATH", "/usr/local/bin:/usr/bin:/bin")
            .corefile(&ServerPorts::choose().fill(".:@dns {\n bind 127.0.0.1\n whoami\n}"))
            .args(arguments.iter().copied())
            .start()?;
        let line = process.wait_for_line("DNS is listening")?;
        ensure!(line.starts_with(start), "{arguments:?}: {line}");
    }
    Ok(())
}
