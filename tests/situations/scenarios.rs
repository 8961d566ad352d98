//! The situations that every directive with state goes through.

use std::fs::{self, File, Permissions};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::{DnsClient, LoadGenerator, LoadPlan};
use portolan_testkit::process::{ProcessBuilder, Signal};
use portolan_testkit::program::require_root;
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::directives::{Instance, Setup};
use crate::dns::upstream::ScriptedUpstream;
use crate::server::TestServer;
use crate::support::{dig, portolan};

/// The name that every directive is set up to answer.
pub(super) const NAME: &str = "www.example.org";

/// The address that the first instance of a directive is asked to answer with.
pub(super) const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);

/// The lines that select the clients of the inside and the outside block, and the address at which
/// the outside one listens. The inside one listens at 127.0.0.1.
pub(super) const SELECTORS: [([&str; 2], &str); 3] = [
    (["bind 127.0.0.1", "bind 127.0.0.2"], "127.0.0.2"),
    (
        [
            "bind 127.0.0.1\nview inside {\nexpr client_ip() == '127.0.0.10'\n}",
            "bind 127.0.0.1",
        ],
        "127.0.0.1",
    ),
    (
        [
            "bind 127.0.0.1\nview same {\nexpr client_ip() == '127.0.0.10'\n}",
            "bind 127.0.0.1\nview same {\nexpr client_ip() != '127.0.0.10'\n}",
        ],
        "127.0.0.1",
    ),
];

/// A block with the endpoints that commands use.
const ADMIN_BLOCK: &str =
    "admin.test:@dns {\nbind 127.0.0.1\nhealth 127.0.0.1:@health\nwhoami\n}\n";

pub(super) fn reloads_under_load_lose_no_query(setup: Setup) -> anyhow::Result<()> {
    let site = Site::new(setup)?;
    let server = site.start(site.command(), "")?;
    let expected = [IpAddr::from(site.instance.address)];
    let plan = LoadPlan::new(NAME, 500, Duration::from_mins(2));
    let load = LoadGenerator::start(server.addr(), &plan, move |_, response| {
        (response.addresses == expected)
            .then_some(())
            .ok_or_else(|| format!("{response:?}"))
    })?;
    let await_queries = || {
        let sent = load.sent();
        ensure!(eventually(|| load.sent() > sent + 20));
        Ok(())
    };
    // The third configuration fails late, after the directive has been prepared.
    let occupied = UdpSocket::bind("127.0.0.1:0")?;
    let unusable = format!(
        "late.test:{} {{\nbind 127.0.0.1\nwhoami\n}}\n",
        occupied.local_addr()?.port()
    );
    server.reload(&site.corefile(""))?;
    await_queries()?;
    server.reload(&site.corefile("nsid changed"))?;
    await_queries()?;
    server.rewrite(&(site.corefile("") + &unusable))?;
    server.process.signal(Signal::SIGUSR1)?;
    server.await_count("the old configuration stays", 1)?;
    await_queries()?;
    load.stop().ensure_all_correct(60)?;
    Client::local(&server).expect(&site.instance)
}

pub(super) fn it_ends_when_removed_and_starts_when_added_again(setup: Setup) -> anyhow::Result<()> {
    let site = Site::new(setup)?;
    let mut server = site.start(site.command(), "")?;
    server.reload(&(block("bind 127.0.0.1", "") + ADMIN_BLOCK))?;
    ensure!(server.ports.address(NAME)?.is_none());
    // A writer keeps the lock of its file until it has written the rest, which may be after the reload.
    eventually(|| site.ensure_no_file_is_locked())?;
    server.reload(&site.corefile(""))?;
    Client::local(&server).expect(&site.instance)?;
    server.end()
}

pub(super) fn twin_blocks_keep_their_own_state(setup: Setup) -> anyhow::Result<()> {
    let inside = Site::new(setup)?;
    let outside = Site::with_address(setup, [192, 0, 2, 2].into())?;
    // Views with one name are the harder case of views.
    for ([inside_selector, outside_selector], outside_ip) in [SELECTORS[0], SELECTORS[2]] {
        let first = block(inside_selector, &inside.lines);
        let second = block(outside_selector, &outside.lines);
        let server = TestServer::launch(inside.command(), &format!("{first}{ADMIN_BLOCK}"))?;
        let insider = Client {
            server: &server,
            to: server.addr(),
            from: "127.0.0.10",
        };
        let outsider = Client {
            server: &server,
            to: server.at(outside_ip)?,
            from: "127.0.0.20",
        };
        insider.expect(&inside.instance)?;
        // The new block must not start with the state of the old one.
        server.reload(&format!("{first}{second}{ADMIN_BLOCK}"))?;
        ensure!(outsider.address()? != inside.instance.address.to_string());
        outsider.expect(&outside.instance)?;
        // Both keep their state when they move in the file.
        server.reload(&format!("{ADMIN_BLOCK}{first}{second}"))?;
        for (client, site) in [(insider, &inside), (outsider, &outside)] {
            assert_eq!(client.address()?, site.instance.address.to_string());
            client.expect(&site.instance)?;
        }
    }
    Ok(())
}

pub(super) fn it_works_after_a_switch_of_users(setup: Setup) -> anyhow::Result<()> {
    require_root()?;
    let site = Site::new(setup)?;
    let command = site.command().env("PORTOLAN_USER", "1000:1000");
    for _ in 0..2 {
        let mut server = site.start(command.clone(), "")?;
        open_to_all(&server.process.directory().join("Corefile"))?;
        server.reload(&site.corefile("nsid changed"))?;
        Client::local(&server).expect(&site.instance)?;
        ensure!(server.count("ermission denied") == 0, "{}", server.output());
        server.end()?;
    }
    Ok(())
}

pub(super) fn it_applies_to_a_rewritten_name(setup: Setup) -> anyhow::Result<()> {
    let site = Site::new(setup)?;
    let server = site.start(
        site.command(),
        &format!("rewrite name alias.example.org {NAME}"),
    )?;
    assert_eq!(
        server.ports.address("alias.example.org")?,
        Some(site.instance.address)
    );
    Ok(())
}

pub(super) fn it_outlives_the_deletion_of_the_state_directory(setup: Setup) -> anyhow::Result<()> {
    let site = Site::new(setup)?;
    let mut server = site.start(site.command(), "")?;
    fs::rename(
        site.state.path().join("state"),
        site.state.path().join("deleted"),
    )?;
    server.reload(&site.corefile("nsid changed"))?;
    Client::local(&server).expect(&site.instance)?;
    server.end()?;
    site.start(site.command(), "")?.end()
}

pub(super) fn silent_peers_of_other_directives_do_not_hold_it_up(
    setup: Setup,
) -> anyhow::Result<()> {
    let site = Site::new(setup)?;
    let silent_dns = ScriptedUpstream::silent()?;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let dns = silent_dns.addr();
    let http = listener.local_addr()?;
    let others = format!(
        "a.test:@dns {{\nbind 127.0.0.1\nsecondary {{\ntransfer from {dns}\n}}\n}}\n\
         b.test:@dns {{\nbind 127.0.0.1\netcd {{\nendpoint http://{http}\n}}\n}}\n\
         c.test:@dns {{\nbind 127.0.0.1\nblocklist http://{http}/list\nforward . {dns}\n}}\n"
    );
    let mut server = TestServer::launch(site.command(), &(others + &site.corefile("")))?;
    Client::local(&server).expect(&site.instance)?;
    server.end()
}

/// Lets any user use a file and the directory that contains it.
pub(super) fn open_to_all(path: &Path) -> anyhow::Result<()> {
    for path in path.ancestors().take(2) {
        fs::set_permissions(path, Permissions::from_mode(0o777))?;
    }
    Ok(())
}

fn block(selector: &str, lines: &str) -> String {
    format!("example.org:@dns {{\n{selector}\n{lines}\n}}\n")
}

/// A directive that has been set up, and the state directory of its server.
struct Site {
    lines: String,
    instance: Instance,
    state: TempDir,
}

impl Site {
    fn new(setup: Setup) -> anyhow::Result<Self> {
        Self::with_address(setup, FIRST_ADDRESS)
    }

    fn with_address(setup: Setup, address: Ipv4Addr) -> anyhow::Result<Self> {
        let state = TempDir::new()?;
        for name in ["files", "state"] {
            fs::create_dir(state.path().join(name))?;
            open_to_all(&state.path().join(name))?;
        }
        let directory = state.path().join("files");
        let mut instance = Instance {
            directory,
            address,
            effect: None,
            peers: Vec::new(),
        };
        let lines = setup(&mut instance)?;
        Ok(Self {
            lines,
            instance,
            state,
        })
    }

    fn command(&self) -> ProcessBuilder {
        portolan().env(
            "STATE_DIRECTORY",
            &self.state.path().join("state").to_string_lossy(),
        )
    }

    /// Returns a Corefile with `other` directives beside the one under test.
    fn corefile(&self, other: &str) -> String {
        block("bind 127.0.0.1", &format!("{other}\n{}", self.lines)) + ADMIN_BLOCK
    }

    /// Starts a server and waits until the directive works.
    fn start(&self, command: ProcessBuilder, other: &str) -> anyhow::Result<TestServer> {
        let server = TestServer::launch(command, &self.corefile(other))?;
        Client::local(&server).expect(&self.instance)?;
        Ok(server)
    }

    fn ensure_no_file_is_locked(&self) -> anyhow::Result<()> {
        for entry in fs::read_dir(&self.instance.directory)? {
            let path = entry?.path();
            if path.is_file() {
                let is_free = File::open(&path)?.try_lock().is_ok();
                ensure!(is_free, "{} is locked", path.display());
            }
        }
        Ok(())
    }
}

/// A client that reaches one block of a server.
#[derive(Clone, Copy)]
pub(super) struct Client<'a> {
    pub(super) server: &'a TestServer,
    to: SocketAddr,
    from: &'static str,
}

impl<'a> Client<'a> {
    fn local(server: &'a TestServer) -> Self {
        Self {
            server,
            to: server.addr(),
            from: "127.0.0.1",
        }
    }

    pub(super) fn dig(&self, question: &[&str]) -> anyhow::Result<String> {
        dig(self.to, &[&["-b", self.from], question].concat())
    }

    /// Queries a name that no earlier query had, and returns its first label.
    pub(super) fn query_new_name(&self) -> anyhow::Result<String> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let label = format!("probe-{:04}", COUNT.fetch_add(1, Ordering::Relaxed));
        self.dig(&[&format!("{label}.example.org")])?;
        Ok(label)
    }

    /// Returns the address of [`NAME`] as text, which is empty if there is none.
    fn address(&self) -> anyhow::Result<String> {
        let client = DnsClient::udp(self.to).source(self.from.parse()?);
        let answers = client.query(NAME, RecordType::A)?.answers;
        Ok(answers
            .first()
            .map(|it| it.data.to_string())
            .unwrap_or_default())
    }

    /// Waits until the directive answers and has its effect.
    fn expect(&self, instance: &Instance) -> anyhow::Result<()> {
        eventually(|| {
            let address = self.address()?;
            ensure!(
                address == instance.address.to_string(),
                "{address:?}\n{}",
                self.server.output()
            );
            Ok(())
        })?;
        instance
            .effect
            .as_ref()
            .map_or(Ok(()), |effect| effect(self))
    }
}
