//! A restart during which one source is late or permanently broken, as a secondary and a provider see it.

use std::net::SocketAddr;
use std::panic::resume_unwind;
use std::time::Duration;
use std::{fs, thread};

use anyhow::{Context as _, ensure};
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::kubernetes::objects::ingress;
use portolan_testkit::kubernetes::{ApiFault, FakeKubernetes};
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::process::free_port;
use portolan_testkit::servers::free_address;
use portolan_testkit::wait::{TEST_TIMEOUT, clock, eventually, eventually_within};
use tempfile::TempDir;

use crate::dns::transfers::peer::{SECRET, TransferPeer, transfer};
use crate::docker::fake::FakeEngine;
use crate::docker::server::stored_items;
use crate::dynupdate::fixture::{SEED, run_updater};
use crate::pools::service::FakeHttpService;
use crate::problems::{await_cleared, await_raised};
use crate::publish::fixture::with_key;
use crate::publish::peer::{UpdateServer, UpdateServerKind};
use crate::server::{ServerPorts, TestServer};
use crate::support::{dig, portolan};

const NAME: &str = "app.example.org";

/// The address of [`NAME`] before the restart.
const OLD: &str = "192.0.2.2";

/// Its address when the source is back.
const NEW: &str = "192.0.2.3";

/// The longest wait whose end a test sees.
const LONGEST_TESTED_WAIT: Duration = Duration::from_mins(5);

/// The directive of an engine that does not exist.
const ABSENT_ENGINE: &str =
    "docker-cluster {; docker_socket unix:///absent.sock; host_ip 192.0.2.1; }";

/// The state of a source when the server starts.
#[derive(Clone, Copy)]
enum Source {
    At(&'static str),
    Late,
    Empty,
}

/// Puts a source into a state, and returns its directives, in which a semicolon ends a line.
type SourceControl<'a> = &'a mut dyn FnMut(Source) -> anyhow::Result<String>;

/// A row of the table: a kind of source, which it passes to [`restart_with`].
type Row = fn(Column) -> anyhow::Result<()>;

/// A column of the table: what becomes of a source that is missing at a start.
#[derive(Clone, Copy)]
enum Column {
    Late,
    Broken,
}

/// The expected behavior of one source in the table of test cases.
#[derive(Clone, Copy)]
struct Expected {
    /// The words with which `status` names it.
    subject: &'static str,
    /// The time for which a secondary waits for it.
    wait: Duration,
    /// Whether a publisher waits for it too. Others only lack an address.
    has_unknown_names: bool,
}

/// The servers that keep what they are told about `example.org`.
struct Peers {
    ports: ServerPorts,
    secondary: TransferPeer,
    provider: UpdateServer,
    /// The server's state directory, if it has one.
    state: Option<TempDir>,
}

#[test]
#[ignore = "needs namespaces, bind, dig, ip"]
fn a_late_source_changes_nothing_elsewhere_and_an_empty_or_removed_one_does() -> anyhow::Result<()>
{
    run_rows(
        Column::Late,
        &[
            ("engine", engine),
            ("engine with a state directory", engine_with_state),
            ("Kubernetes", kubernetes),
            ("pool", pool),
            ("public address", public_address),
            ("file", hosts_file),
        ],
    )
}

#[test]
#[ignore = "needs namespaces, bind, dig, ip"]
fn a_broken_file_or_pool_holds_up_other_names_for_a_minute_and_a_known_engine_not_at_all()
-> anyhow::Result<()> {
    run_rows(
        Column::Broken,
        &[
            ("engine with a state directory", engine_with_state),
            ("pool", pool),
            ("file", hosts_file),
        ],
    )
}

#[test]
#[ignore = "takes six minutes: just test-long"]
fn other_broken_sources_hold_up_other_names_only_for_their_stated_time() -> anyhow::Result<()> {
    run_rows(
        Column::Broken,
        &[
            ("engine", engine),
            ("Kubernetes", kubernetes),
            ("public address", public_address),
        ],
    )
}

/// Runs the rows of one column side by side.
fn run_rows(column: Column, rows: &[(&'static str, Row)]) -> anyhow::Result<()> {
    // The targets of the pool must answer its probes, and no loopback address is ever published.
    let namespace = NetworkNamespace::new()?;
    namespace.run(&["ip", "link", "set", "lo", "up"], "")?;
    namespace.run(&["ip", "address", "add", "192.0.2.1/24", "dev", "lo"], "")?;
    namespace.enter(|| {
        thread::scope(|scope| {
            let threads: Vec<_> = rows
                .iter()
                .map(|&(kind, row)| (kind, scope.spawn(move || row(column))))
                .collect();
            threads.into_iter().try_for_each(|(kind, thread)| {
                thread
                    .join()
                    .unwrap_or_else(|panic| resume_unwind(panic))
                    .context(kind)
            })
        })
    })
}

#[test]
#[ignore = "needs dig"]
fn a_source_that_stays_away_does_not_let_the_zone_expire() -> anyhow::Result<()> {
    let zone = SEED.replace("86400", "60");
    let launch = portolan().file("db", &zone);
    let site = TestServer::launch(
        launch,
        &block(&format!("file db; {ABSENT_ENGINE}; transfer {{; to *; }}")),
    )?;
    eventually(|| transfer(site.addr(), &[]))?;
    site.await_count("zone is transferred without a late source", 1)
}

#[test]
#[ignore = "needs dig"]
fn an_engine_is_awaited_if_the_state_directory_lacks_some_of_its_names() -> anyhow::Result<()> {
    let mut engine = FakeEngine::in_temp_dir()?;
    let app = FakeContainer::new("app", "joyride.host.name", NAME);
    engine.control().put(app);
    let state = TempDir::new()?;
    let ports = ServerPorts::choose();
    let start = |socket: &str, host_ips: &str| {
        let launch = portolan().env("STATE_DIRECTORY", &state.path().to_string_lossy());
        let directives = format!(
            "zone; docker-cluster {{; {socket}; host_ip {host_ips}; }}; transfer {{; to *; }}"
        );
        TestServer::spawn(launch, ports, &block(&directives))
    };
    let stored_socket = engine.property();
    let stored_ips = "192.0.2.1 2001:db8::1";
    let mut site = start(&stored_socket, stored_ips)?;
    await_stored(&state, NAME)?;
    site.end()?;
    engine.end();

    for (socket, host_ips) in [
        ("docker_socket unix:///absent.sock", stored_ips),
        (&stored_socket, "192.0.2.2 2001:db8::1"),
    ] {
        let mut site = start(socket, host_ips)?;
        await_raised(&site, "transfer_waits", "the container engine")?;
        ensure!(transfer(site.addr(), &[]).is_err(), "{socket}, {host_ips}");
        site.end()?;
    }
    let site = start(&stored_socket, stored_ips)?;
    eventually(|| transfer(site.addr(), &[]))?;
    Ok(())
}

#[test]
#[ignore = "needs dig"]
fn a_zone_is_sent_at_once_if_it_has_nothing_to_lose() -> anyhow::Result<()> {
    let api = FakeKubernetes::start()?;
    api.fail("Ingress", ApiFault::Status(403));
    let service = FakeHttpService::start("127.0.0.1", free_port())?;
    service.respond("200 OK", OLD);
    let lacks_ipv6 = format!(
        "pool {NAME} {{; target wan4 wan6; }}; wan-address {{; http {}; allow_private; }}",
        service.url()?
    );
    for (directive, state) in [
        ("pool app.example.org {; target wan4; }", "state"),
        ("pool app.example.net {; target wan4; }", ""),
        (lacks_ipv6.as_str(), ""),
        ("hosts /etc/hosts.d/hosts", ""),
        ("k8s_gateway example.org {; kubeconfig kubeconfig; }", ""),
    ] {
        let launch = portolan()
            .env("STATE_DIRECTORY", state)
            .file("kubeconfig", &api.kubeconfig());
        let corefile = block(&format!(
            "zone example.org; {directive}; transfer {{; to *; }}"
        ));
        let site = TestServer::launch(launch, &corefile.replace("example.org:", ".:"))?;
        eventually(|| transfer(site.addr(), &[])).with_context(|| directive.to_owned())?;
    }
    Ok(())
}

#[test]
#[ignore = "takes two minutes: just test-long"]
fn an_update_or_an_edit_is_sent_although_a_source_stays_away() -> anyhow::Result<()> {
    let api = FakeKubernetes::start()?;
    api.fail("*", ApiFault::Disconnect);
    let directives = format!(
        "file db; hosts hosts; dynupdate {{; allow admin * *; database updates; }}
         tsig {{; secret admin {SECRET}; }}; transfer {{; to *; }}
         k8s_gateway {{; kubeconfig kubeconfig; }}"
    );
    let start = || {
        TestServer::launch(
            portolan()
                .file("db", SEED)
                .file("hosts", "")
                .file("kubeconfig", &api.kubeconfig()),
            &block(&directives),
        )
    };
    let untouched = start()?;
    let zone_file = start()?;
    let hosts = start()?;
    let updated = start()?;
    await_raised(&updated, "transfer_waits", "Kubernetes")?;
    fs::write(
        zone_file.process.directory().join("db"),
        format!("{SEED}app A {NEW}\n"),
    )?;
    fs::write(
        hosts.process.directory().join("hosts"),
        format!("{NEW} {NAME}\n"),
    )?;
    run_updater(
        "nsupdate",
        updated.addr(),
        Some("admin"),
        &format!("zone example.org\nupdate add {NAME} 60 A {NEW}"),
    )?
    .ensure_code(0)?;
    for site in [&zone_file, &hosts, &updated] {
        let records = eventually_within(Duration::from_mins(3), || transfer(site.addr(), &[]))?;
        ensure!(
            records.iter().any(|record| record.ends_with(NEW)),
            "{records:?}"
        );
    }
    ensure!(transfer(untouched.addr(), &[]).is_err());
    Ok(())
}

fn engine(column: Column) -> anyhow::Result<()> {
    engine_that_is_awaited_for(column, Duration::from_mins(2))
}

fn engine_with_state(column: Column) -> anyhow::Result<()> {
    engine_that_is_awaited_for(column, Duration::ZERO)
}

fn engine_that_is_awaited_for(column: Column, wait: Duration) -> anyhow::Result<()> {
    let mut engine = FakeEngine::in_temp_dir()?;
    let expected = Expected {
        subject: "the container engine",
        wait,
        has_unknown_names: true,
    };
    restart_with(column, expected, &mut |source| {
        engine.end();
        engine.control().forget("app");
        if let Source::At(address) = source {
            engine.control().put(container(address));
        }
        if !matches!(source, Source::Late) {
            engine.restart()?;
        }
        Ok(docker_cluster(&engine))
    })
}

fn kubernetes(column: Column) -> anyhow::Result<()> {
    let api = FakeKubernetes::start()?;
    let directory = TempDir::new()?;
    let kubeconfig = directory.path().join("kubeconfig");
    fs::write(&kubeconfig, api.kubeconfig())?;
    let expected = Expected {
        subject: "the Kubernetes cluster",
        wait: Duration::from_hours(1),
        has_unknown_names: true,
    };
    restart_with(column, expected, &mut |source| {
        match source {
            Source::At(address) => api.put(&ingress("app", NAME, address)),
            Source::Empty => api.delete(&ingress("app", NAME, NEW)),
            Source::Late => api.fail("*", ApiFault::Disconnect),
        }
        if !matches!(source, Source::Late) {
            api.recover();
        }
        Ok(format!(
            "k8s_gateway {{; kubeconfig {}; linger 0s; }}",
            kubeconfig.display()
        ))
    })
}

/// The pool has failed over to [`OLD`], and needs long to find out again that [`NEW`] is down.
fn pool(column: Column) -> anyhow::Result<()> {
    let port = free_port();
    let mut services = vec![FakeHttpService::start(OLD, port)?];
    let expected = Expected {
        subject: "the pool app.example.org",
        wait: Duration::from_mins(1),
        has_unknown_names: false,
    };
    restart_with(column, expected, &mut |source| {
        let (name, fall) = match source {
            Source::At(OLD) => (NAME, 1),
            Source::At(_) | Source::Late => (NAME, 100),
            Source::Empty => ("other.example.org", 1),
        };
        if matches!(source, Source::At(NEW)) && services.len() == 1 {
            services.push(FakeHttpService::start(NEW, port)?);
        }
        Ok(format!(
            "pool {name} {{; target {NEW}; backup {OLD}; check tcp {port}; interval 2s; rise 1; fall {fall}; }}"
        ))
    })
}

fn public_address(column: Column) -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let service = FakeHttpService::start("127.0.0.1", free_port())?;
    let expected = Expected {
        subject: "the address of app.example.org",
        wait: Duration::from_mins(5),
        has_unknown_names: false,
    };
    restart_with(column, expected, &mut |source| {
        engine.control().put(container("wan4"));
        match source {
            Source::At(address) => service.respond("200 OK", address),
            Source::Late => service.respond("503 Service Unavailable", ""),
            Source::Empty => engine.control().forget("app"),
        }
        Ok(format!(
            "{}; wan-address {{; http {}; interval 1s; allow_private; }}",
            docker_cluster(&engine),
            service.url()?
        ))
    })
}

fn hosts_file(column: Column) -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let path = directory.path().join("hosts");
    let expected = Expected {
        subject: "the hosts files",
        wait: Duration::from_mins(1),
        has_unknown_names: true,
    };
    restart_with(column, expected, &mut |source| {
        match source {
            Source::At(address) => fs::write(&path, format!("{address} {NAME}\n"))?,
            Source::Late => fs::remove_file(&path)?,
            Source::Empty => fs::write(&path, "")?,
        }
        Ok(format!("hosts {} {{; fallthrough; }}", path.display()))
    })
}

/// Lets a server tell its peers about [`NAME`], and restarts it without the source of that name.
fn restart_with(
    column: Column,
    expected: Expected,
    control: SourceControl<'_>,
) -> anyhow::Result<()> {
    let ports = ServerPorts::choose();
    let peers = Peers {
        ports,
        secondary: TransferPeer::eager_secondary(free_address(), &[ports.dns])?,
        provider: UpdateServerKind::Bind.start()?,
        state: expected.wait.is_zero().then(TempDir::new).transpose()?,
    };
    let mut site = peers.start(&control(Source::At(OLD))?)?;
    peers.await_address(OLD).with_context(|| site.output())?;
    if let Some(state) = &peers.state {
        await_stored(state, OLD)?;
    }
    site.end()?;
    match column {
        Column::Late => check_late(&peers, expected, control),
        Column::Broken => check_broken(&peers, expected, control),
    }
}

/// Starts the server while its source is late, and then while it is removed and empty.
fn check_late(peers: &Peers, expected: Expected, control: SourceControl<'_>) -> anyhow::Result<()> {
    let serials = peers.serials()?;
    let mut site = peers.start(&control(Source::Late)?)?;
    if expected.wait.is_zero() {
        await_raised(&site, "publish_waits", expected.subject)?;
        peers.await_address(OLD)?;
    } else {
        await_raised(&site, "transfer_waits", expected.subject)?;
        ensure!(peers.serials()? == serials, "{}", site.output());
    }
    let directives = control(Source::At(NEW))?;
    peers.await_address(NEW).with_context(|| site.output())?;
    await_cleared(&site, "transfer_waits")?;
    await_cleared(&site, "publish_waits")?;
    site.end()?;

    peers.start_and_expect("", "").context("removed")?;
    peers.start_and_expect(&directives, NEW)?;
    peers
        .start_and_expect(&control(Source::Empty)?, "")
        .context("empty")
}

/// Starts the server with a new name, while its source stays away.
fn check_broken(
    peers: &Peers,
    expected: Expected,
    control: SourceControl<'_>,
) -> anyhow::Result<()> {
    const OTHER: &str = "other.example.org";
    let directives = format!(
        "{}; pool {OTHER} {{; target {NEW}; }}",
        control(Source::Late)?
    );
    let began = clock();
    let site = peers.start(&directives)?;
    let secondary = peers.secondary.addr();
    let provider = peers.provider.addr();

    eventually(|| ensure_address(provider, OTHER, NEW)).with_context(|| site.output())?;
    if expected.has_unknown_names {
        await_raised(&site, "publish_waits", expected.subject)?;
    }
    let arrival = eventually_within(
        expected.wait.min(LONGEST_TESTED_WAIT) + TEST_TIMEOUT,
        || ensure_address(secondary, OTHER, NEW),
    );
    if expected.wait > LONGEST_TESTED_WAIT {
        ensure!(arrival.is_err(), "{}", site.output());
        ensure_address(secondary, NAME, OLD)?;
    } else {
        arrival.with_context(|| site.output())?;
        ensure!(began.elapsed() >= expected.wait, "{}", site.output());
        await_cleared(&site, "transfer_waits")?;
    }
    if expected.wait.is_zero() {
        ensure_address(secondary, NAME, OLD)?;
        ensure!(
            site.count("without a late source") == 0,
            "{}",
            site.output()
        );
    }
    ensure_address(provider, NAME, OLD)
}

impl Peers {
    fn start(&self, directives: &str) -> anyhow::Result<TestServer> {
        let corefile = block(&format!(
            "{directives}; zone {{; ns ns.example.net; }}; \
             pool stays.example.org {{; target 192.0.2.9; }}
             transfer {{; to {}; }}
             publish rfc2136 {} {{; owner home; zone example.org; key_file portolan.key; \
             names all; linger 0s; }}",
            self.secondary.addr(),
            self.provider.addr()
        ));
        let mut launch = with_key(portolan());
        if let Some(state) = &self.state {
            launch = launch.env("STATE_DIRECTORY", &state.path().to_string_lossy());
        }
        TestServer::spawn(launch, self.ports, &corefile)
    }

    fn start_and_expect(&self, directives: &str, address: &str) -> anyhow::Result<()> {
        let mut site = self.start(directives)?;
        self.await_address(address).with_context(|| site.output())?;
        site.end()
    }

    fn addresses(&self) -> [SocketAddr; 2] {
        [self.secondary.addr(), self.provider.addr()]
    }

    fn await_address(&self, address: &str) -> anyhow::Result<()> {
        self.addresses()
            .into_iter()
            .try_for_each(|server| eventually(|| ensure_address(server, NAME, address)))
    }

    fn serials(&self) -> anyhow::Result<Vec<String>> {
        self.addresses()
            .into_iter()
            .map(|server| dig(server, &["example.org", "SOA", "+short"]))
            .collect()
    }
}

/// Waits until the records of containers in the state directory contain `text`.
fn await_stored(state: &TempDir, text: &str) -> anyhow::Result<()> {
    eventually(|| {
        ensure!(stored_items(state.path()).contains(text));
        Ok(())
    })
}

fn ensure_address(server: SocketAddr, name: &str, address: &str) -> anyhow::Result<()> {
    let found = dig(server, &[name, "+short"])?;
    ensure!(
        found.trim() == address,
        "{server} has {found:?} for {name}, not {address:?}"
    );
    Ok(())
}

fn block(directives: &str) -> String {
    format!("example.org:@dns {{; bind 127.0.0.1; health 127.0.0.1:@health; {directives}; }}")
        .replace(';', "\n")
}

fn docker_cluster(engine: &FakeEngine) -> String {
    format!(
        "docker-cluster {{; {}; host_ip 192.0.2.1; }}",
        engine.property()
    )
}

fn container(target: &str) -> FakeContainer {
    FakeContainer::new("app", "joyride.host.name", NAME).with("portolan.target", target)
}
