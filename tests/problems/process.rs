//! Tests of the problems of the process itself, and of the outputs in which every problem appears.

use std::fs::{
    Permissions, {self},
};
use std::net::{TcpListener, UdpSocket};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use parking_lot::Mutex;
use portolan_testkit::http;
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::process::{ProcessBuilder, Signal};
use portolan_testkit::program::{self, require, require_root};
use portolan_testkit::wait::{clock, eventually, pause};

use super::{await_cleared, await_raised};
use crate::cli::fixture::{BINARY, CommandOutput, run, run_to_completion};
use crate::console::lists::api_get;
use crate::dns::upstream::ScriptedUpstream;
use crate::server::{ServerPorts, TestServer};

fn corefile(lines: &str) -> String {
    format!(
        ".:@dns {{
    bind 127.0.0.1
    health 127.0.0.1:@health
    prometheus 127.0.0.1:@metrics
    hosts /dev/null {{
        192.0.2.5 nas.home.arpa
        fallthrough
    }}
    {lines}
}}
"
    )
}

fn command(site: &TestServer, words: &[&str]) -> anyhow::Result<CommandOutput> {
    let at = format!("127.0.0.1:{}", site.ports.health);
    run(&[words, &["--at", &at]].concat(), &[])
}

#[test]
fn a_problem_shows_in_status_explain_the_page_the_metric_and_the_log() -> anyhow::Result<()> {
    let site = TestServer::start(&corefile(""))?;
    site.rewrite(&corefile("errors"))?;
    let problem = await_raised(&site, "config_changed", "SIGHUP")?;
    let title = "Corefile has changed since it was loaded.";
    ensure!(problem["title"] == title && problem["subject"] == "Corefile");
    ensure!(problem["since"].is_string(), "{problem}");

    let status = command(&site, &["status"])?;
    status.ensure_code(4)?;
    ensure!(status.stdout.starts_with(title), "{status:?}");
    let explained = command(&site, &["explain", "tv.home.arpa"])?;
    ensure!(explained.stdout.contains(title), "{explained:?}");
    for path in ["/", "/explain?name=tv.home.arpa"] {
        let (_, page) = http::get(site.ports.health, path)?;
        ensure!(page.replace("<wbr>", "").contains(title), "{page}");
    }
    let series = r#"portolan_problems{code="config_changed",severity="warning"}"#;
    ensure!(site.metric(series)? == 1.0);
    site.await_count("problem=config_changed", 1)?;

    site.process.signal(Signal::SIGHUP)?;
    await_cleared(&site, "config_changed")?;
    command(&site, &["status"])?.ensure_code(0)?;
    ensure!(site.metric("portolan_problems")? == 0.0);
    site.await_count("problem cleared problem=config_changed", 1)?;
    ensure!(site.count(title) == 1, "{}", site.output());
    Ok(())
}

#[test]
fn an_edit_of_an_imported_file_is_noticed_and_a_comment_is_not() -> anyhow::Result<()> {
    let site = TestServer::start_with(&corefile("import extra"), |it, _| {
        it.file("extra", "errors\n")
    })?;
    let extra = site.process.directory().join("extra");
    fs::write(&extra, "errors\nnonsense hunter2\n")?;
    let problem = await_raised(&site, "config_changed", "extra:2")?;
    ensure!(!problem.to_string().contains("nonsense"), "{problem}");
    fs::write(&extra, "# Only a comment is new.\nerrors\n")?;
    await_cleared(&site, "config_changed")
}

#[test]
fn a_failed_reload_is_a_problem_until_the_file_is_restored() -> anyhow::Result<()> {
    let site = TestServer::start(&corefile(""))?;
    site.rewrite(&corefile("nonsense"))?;
    site.process.signal(Signal::SIGHUP)?;
    await_raised(&site, "reload_failed", "Corefile:9")?;
    ensure!(api_get(&site, "status")?["problem_count"] == 1);
    site.rewrite(&corefile(""))?;
    await_cleared(&site, "reload_failed")
}

#[test]
fn a_failed_reload_of_an_unchanged_file_stays_a_problem() -> anyhow::Result<()> {
    let lines = "loadbalance weighted weights";
    let weights = "nas.home.arpa\n192.0.2.5 1\n";
    let site = TestServer::start_with(&corefile(lines), |launch, _| {
        launch
            .file("weights", weights)
            .args(["-pidfile", "run/pid"])
    })?;
    let directory = site.process.directory();
    fs::remove_file(directory.join("weights"))?;
    site.process.signal(Signal::SIGHUP)?;
    await_raised(&site, "reload_failed", "could not be applied")?;
    // The inspection that writes the pid file also compares the configuration.
    fs::create_dir(directory.join("run"))?;
    await_cleared(&site, "pid_file_unwritable")?;
    await_raised(&site, "reload_failed", "could not be applied")?;
    fs::write(directory.join("weights"), weights)?;
    site.process.signal(Signal::SIGHUP)?;
    await_cleared(&site, "reload_failed")
}

#[test]
fn an_edit_that_reload_will_apply_leaves_the_server_healthy() -> anyhow::Result<()> {
    let site = TestServer::start(&corefile("reload 1h"))?;
    site.rewrite(&corefile("reload 1h\nerrors"))?;
    await_raised(&site, "reload_pending", "1h")?;
    command(&site, &["status"])?.ensure_code(0)?;
    site.process.signal(Signal::SIGHUP)?;
    await_cleared(&site, "reload_pending")
}

#[test]
fn warnings_about_the_configuration_are_listed() -> anyhow::Result<()> {
    let site = TestServer::start(&corefile("cache 60s"))?;
    await_raised(&site, "config_warnings", "Corefile:9")?;
    site.rewrite(&corefile(""))?;
    site.process.signal(Signal::SIGHUP)?;
    await_cleared(&site, "config_warnings")
}

#[test]
fn a_directive_without_effect_is_a_notice_that_quotes_only_its_name() -> anyhow::Result<()> {
    let site = TestServer::start(&corefile("dnstap ftp://private-word"))?;
    let problem = await_raised(&site, "directive_ignored", "dnstap directive at Corefile:9")?;
    ensure!(problem["severity"] == "notice", "{problem}");
    let status = api_get(&site, "status")?.to_string();
    ensure!(
        !status.contains("private-word") && !status.contains("config_warnings"),
        "{status}"
    );
    site.rewrite(&corefile(""))?;
    site.process.signal(Signal::SIGHUP)?;
    await_cleared(&site, "directive_ignored")
}

#[test]
#[ignore = "needs root"]
fn a_configuration_that_only_root_can_read_does_not_count_as_changed() -> anyhow::Result<()> {
    require_root()?;
    let directory = tempfile::tempdir()?;
    let extra = directory.path().join("extra");
    fs::write(&extra, "errors\n")?;
    fs::set_permissions(directory.path(), Permissions::from_mode(0o700))?;
    let lines = format!("import {}", extra.display());
    let site = TestServer::start_with(&corefile(&lines), |it, _| it.args(["--user", "65534"]))?;
    await_raised(&site, "config_unreadable", "65534")?;
    command(&site, &["status"])?.ensure_code(0)?;
    for path in [directory.path(), site.process.directory()] {
        fs::set_permissions(path, Permissions::from_mode(0o755))?;
    }
    await_cleared(&site, "config_unreadable")?;
    ensure!(site.count("config_changed") == 0, "{}", site.output());
    Ok(())
}

#[test]
#[ignore = "needs root"]
fn the_remedy_for_a_file_that_only_root_can_read_names_the_user() -> anyhow::Result<()> {
    require_root()?;
    let directory = tempfile::tempdir()?;
    fs::set_permissions(directory.path(), Permissions::from_mode(0o755))?;
    let token = directory.path().join("token");
    fs::write(&token, "0123456789abcdef0123456789abcdef")?;
    fs::set_permissions(&token, Permissions::from_mode(0o600))?;
    let site = TestServer::start_with(&corefile(""), |it, _| it.args(["--user", "65534"]))?;
    fs::set_permissions(site.process.directory(), Permissions::from_mode(0o755))?;

    let console = format!("console {{\ntoken_file {}\n}}", token.display());
    site.rewrite(&corefile(&console))?;
    site.process.signal(Signal::SIGHUP)?;
    await_raised(&site, "reload_failed", "user 65534 can read it")?;

    let file = site.process.directory().join("Corefile");
    fs::set_permissions(file, Permissions::from_mode(0o600))?;
    site.process.signal(Signal::SIGHUP)?;
    await_raised(&site, "reload_failed", "Let user 65534 read Corefile")?;
    Ok(())
}

#[test]
fn an_admin_port_that_is_taken_is_a_problem_until_it_is_free() -> anyhow::Result<()> {
    let holder = TcpListener::bind("127.0.0.1:0")?;
    let address = holder.local_addr()?.to_string();
    let site = TestServer::start(&corefile(&format!("ready {address}")))?;
    let problem = await_raised(
        &site,
        "admin_port_unavailable",
        "Another program is using the port",
    )?;
    ensure!(problem["subject"] == address, "{problem}");
    drop(holder);
    await_cleared(&site, "admin_port_unavailable")
}

#[test]
fn a_pid_file_is_written_once_its_directory_exists() -> anyhow::Result<()> {
    let site = TestServer::start_with(&corefile(""), |it, _| it.args(["-pidfile", "run/pid"]))?;
    await_raised(&site, "pid_file_unwritable", "run/pid")?;
    fs::create_dir(site.process.directory().join("run"))?;
    await_cleared(&site, "pid_file_unwritable")?;
    let written = fs::read_to_string(site.process.directory().join("run/pid"))?;
    ensure!(written.trim() == site.process.pid().to_string());
    Ok(())
}

#[test]
fn the_command_socket_is_opened_once_a_name_is_free() -> anyhow::Result<()> {
    let holders = Mutex::new(Vec::new());
    let site = TestServer::start_with(&corefile(""), |launch, ports| {
        let suffixes = std::iter::once(String::new()).chain((2..=16).map(|it| format!(".{it}")));
        *holders.lock() = suffixes
            .map(|suffix| SocketAddr::from_abstract_name(format!("portolan/{}{suffix}", ports.dns)))
            .map(|name| UnixListener::bind_addr(&name.unwrap()).unwrap())
            .collect();
        launch
    })?;
    await_raised(&site, "no_command_socket", "--at")?;
    drop(holders);
    await_cleared(&site, "no_command_socket")
}

/// Sends bursts of queries for new names while `work` runs.
fn under_load<T>(
    site: &TestServer,
    burst: usize,
    work: impl FnOnce() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    let server = site.ports.server();
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut numbers = 0_u32..;
            while !is_done.load(Ordering::Relaxed) {
                let start = clock();
                for number in numbers.by_ref().take(burst) {
                    let header = "\0\0\x01\0\0\x01\0\0\0\0\0\0";
                    let query = format!("{header}\x08{number:08x}\x07example\x03net\0\0\x01\0\x01");
                    drop(socket.send_to(query.as_bytes(), server));
                }
                // Leave most of the CPU time to the server.
                pause(
                    (3 * start.elapsed())
                        .clamp(Duration::from_millis(5), Duration::from_millis(100)),
                );
            }
        });
        let result = work();
        is_done.store(true, Ordering::Relaxed);
        result
    })
}

#[test]
fn failed_and_rejected_queries_are_problems_for_a_minute_timing() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::silent()?;
    let lines = format!("forward . {} {{\nmax_fails 0\n}}", upstream.addr());
    let site = TestServer::start(&corefile(&lines))?;
    under_load(&site, 50, || {
        await_raised(&site, "overloaded", "portolan top")?;
        await_raised(&site, "failures", "SERVFAIL")
    })?;
    await_cleared(&site, "overloaded")?;
    await_cleared(&site, "failures")
}

#[test]
fn refusing_every_query_is_a_problem_until_one_is_answered() -> anyhow::Result<()> {
    let site = TestServer::start(&corefile("acl example.net {\nblock\n}"))?;
    under_load(&site, 1, || await_raised(&site, "queries_refused", "acl"))?;
    site.ports.await_address("nas.home.arpa", [192, 0, 2, 5])?;
    await_cleared(&site, "queries_refused")
}

#[test]
fn a_log_that_is_not_read_is_a_problem_timing() -> anyhow::Result<()> {
    let ports = ServerPorts::choose();
    // The reader of the log starts when the file `go` exists.
    let script = r#"mkfifo log; (until [ -e go ]; do sleep 0.1; done; cat) <log >/dev/null &
        exec "$0" >log"#;
    let launch = ProcessBuilder::new("/bin/sh").args(["-c", script, BINARY]);
    // With long lines, a thousand queries fill the log's queue.
    let lines = format!("log . {}\nwhoami", "x".repeat(4000));
    let process = launch.corefile(&ports.fill(&corefile(&lines))).start()?;
    let site = TestServer { ports, process };
    under_load(&site, 5, || await_raised(&site, "log_stalled", "lost"))?;
    fs::write(site.process.directory().join("go"), "")?;
    await_cleared(&site, "log_stalled")
}

/// A server in a network namespace of its own, in which even the loopback interface is down.
struct IsolatedServer(portolan_testkit::process::TestProcess);

impl IsolatedServer {
    /// Starts the server through `wrapper`, which begins with options for unshare(1).
    fn start(wrapper: &[&str], corefile: &str) -> anyhow::Result<Self> {
        require_root()?;
        require(&["nsenter", "ip", "ss", "setpriv"])?;
        let launch = ProcessBuilder::program("unshare")?
            .args(["--net"])
            .args(wrapper.iter().copied())
            .args([BINARY]);
        let process = launch.corefile(corefile).start()?;
        process.wait_for_line("Portolan-")?;
        Ok(Self(process))
    }

    fn run(&self, words: &[&str]) -> anyhow::Result<CommandOutput> {
        let mut command = program::command("nsenter");
        command.args(["--net", "--target", &self.0.pid().to_string()]);
        command.args(words);
        run_to_completion(command, "")
    }

    fn await_listed(&self, code: &str, expected: bool) -> anyhow::Result<()> {
        let field = format!("\"code\":\"{code}\"");
        eventually(|| {
            let status = self
                .run(&[BINARY, "status", "--json", "--at", "portolan/54"])
                .ok()?
                .stdout;
            (status.contains("\"problems\"") && status.contains(&field) == expected).then_some(())
        })
        .with_context(|| format!("{code} listed is not {expected}: {:#?}", self.0.lines()))
    }
}

#[test]
#[ignore = "needs namespaces, ip"]
fn endpoints_wait_for_the_network_of_the_host() -> anyhow::Result<()> {
    let corefile = ".:54 {\nhealth :8080\nready 192.0.2.77:8181\nwhoami\n}\n";
    // Linux binds to any address until an interface has been up once.
    let script = r#"ip link set lo up; ip link set lo down; ip address flush lo; exec "$0""#;
    let server = IsolatedServer::start(&["/bin/sh", "-c", script], corefile)?;
    let codes = ["health_check_fails", "admin_port_unavailable"];
    for code in codes {
        server.await_listed(code, true)?;
    }
    server
        .run(&["ip", "link", "set", "lo", "up"])?
        .ensure_code(0)?;
    let address = ["ip", "address", "add", "192.0.2.77/32", "dev", "lo"];
    server.run(&address)?.ensure_code(0)?;
    codes
        .iter()
        .try_for_each(|it| server.await_listed(it, false))
}

#[test]
#[ignore = "needs namespaces, ip, procps"]
fn the_default_version_port_is_tried_again_on_reload() -> anyhow::Result<()> {
    let corefile = ".:54 {
    docker-cluster {
        host_ip 192.0.2.10
        docker_socket unix:///nonexistent
    }
}
";
    // Another server holds the port.
    let script = r#"echo '.:8081' | "$0" -conf stdin >other & echo $! >holder
        until grep -q Portolan- other; do sleep 0.1; done
        COREDNS_VERSION_PORT=:8081 exec "$0""#;
    let server = IsolatedServer::start(&["/bin/sh", "-c", script], corefile)?;
    let holder = fs::read_to_string(server.0.directory().join("holder"))?;
    let listed = server.await_listed("version_port_taken", true);
    server
        .run(&["kill", "-KILL", holder.trim()])?
        .ensure_code(0)?;
    listed?;
    // `kill` returns before the holder has closed its sockets.
    eventually(|| {
        let listening = server.run(&["ss", "-ltnH"])?.stdout;
        ensure!(!listening.contains(":8081"), "{listening}");
        Ok(())
    })?;
    server.0.signal(Signal::SIGHUP)?;
    server.await_listed("version_port_taken", false)
}

/// Only a restart with the missing capabilities ends this state.
#[test]
#[ignore = "needs namespaces, ip"]
fn container_that_cannot_change_its_user_reports_it() -> anyhow::Result<()> {
    let wrapper = [
        "--pid",
        "--fork",
        "--kill-child",
        "setpriv",
        "--bounding-set=-setuid",
    ];
    let server = IsolatedServer::start(&wrapper, ".:54 {\nwhoami\n}\n")?;
    server.await_listed("running_as_root", true)?;
    server.run(&[BINARY, "status"])?.ensure_code(0)
}

#[test]
#[ignore = "needs namespaces"]
fn status_reports_that_no_server_is_running() -> anyhow::Result<()> {
    require_root()?;
    require(&["unshare"])?;
    let mut command = program::command("unshare");
    command.args(["--net", BINARY, "status"]);
    let ended = run_to_completion(command, "")?;
    ended.ensure_code(3)?;
    let summary = "No server is running on this host.";
    ensure!(ended.stderr.starts_with(summary), "{ended:?}");
    ensure!(ended.stderr.lines().count() == 1, "{ended:?}");
    Ok(())
}

#[test]
fn commands_reach_a_server_whose_health_endpoint_has_no_console() -> anyhow::Result<()> {
    let corefile =
        ".:@dns {\n bind 127.0.0.1\n whoami\n health 127.0.0.1:@health\n console off\n}\n";
    let site = TestServer::start(corefile)?;
    let files = [("Corefile", &*site.ports.fill(corefile))];
    for command in [
        "status",
        "members",
        "flush example.org",
        "records",
        "publish --take-over example.org",
    ] {
        let ended = run(&command.split(' ').collect::<Vec<_>>(), &files)?;
        ensure!(
            ended.code != Some(2) && ended.code != Some(3) && !ended.stderr.contains("404"),
            "{command}: {ended:?}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces"]
fn a_command_for_a_stopped_configuration_does_not_reach_another_server() -> anyhow::Result<()> {
    NetworkNamespace::new()?.enter(|| {
        let _site = TestServer::start(".:@dns {\n bind 127.0.0.1\n whoami\n}\n")?;
        let files = [("other", ".:55 {\n whoami\n}\n")];
        let ended = run(&["-conf", "other", "status"], &files)?;
        ensure!(ended.stderr.contains("cannot connect"), "{ended:?}");
        Ok(())
    })
}

#[test]
#[ignore = "needs namespaces"]
fn commands_reach_the_only_server_if_they_cannot_load_its_configuration() -> anyhow::Result<()> {
    NetworkNamespace::new()?.enter(|| {
        let _site = TestServer::start(".:@dns {\n bind 127.0.0.1\n whoami\n}\n")?;
        let files = [(
            "Corefile",
            ".:53 {\n forward . {$ONLY_THE_SERVER_HAS_THIS}\n}\n",
        )];
        for command in ["status", "members", "flush example.org", "health"] {
            run(&command.split(' ').collect::<Vec<_>>(), &files)?.ensure_code(0)?;
        }
        let ended = run(&["publish", "--take-over", "example.org"], &files)?;
        ensure!(ended.stderr.contains("no publisher"), "{ended:?}");
        Ok(())
    })
}

#[test]
fn only_health_ignores_portolan_at() -> anyhow::Result<()> {
    let corefile = ".:@dns {\n bind 127.0.0.1\n whoami\n health 127.0.0.1:@health\n}\n";
    let site = TestServer::start(corefile)?;
    for arguments in [&["health"][..], &["members"], &["flush", "example.org"]] {
        let mut process = crate::support::portolan()
            .env("PORTOLAN_AT", "portolan/0")
            .corefile(&site.ports.fill(corefile))
            .args(arguments.iter().copied())
            .start()?;
        let status = process.wait()?;
        let text = process.lines().concat();
        let is_health = arguments == ["health"];
        ensure!(status.success() == is_health, "{text}");
        ensure!(text.contains("portolan/0") != is_health, "{text}");
    }
    Ok(())
}
