//! The table of the directives that keep state. A line in it gives a directive all tests of
//! [`scenarios`].

use std::any::Any;
use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};

use anyhow::ensure;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::kubernetes::FakeKubernetes;
use portolan_testkit::kubernetes::objects::ingress;
use portolan_testkit::process::free_port;
use portolan_testkit::proxmox::FakeProxmox;
use portolan_testkit::tls::PemIdentity;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::eventually;

use super::scenarios::{self, Client, NAME};
use crate::cli::fixture::run;
use crate::dns::upstream::ScriptedUpstream;
use crate::docker::fake::FakeEngine;
use crate::publish::mock::{MockProviders, TOKEN};
use crate::server::TestServer;
use crate::support::portolan;

/// Creates the tests of each directive from the function that sets it up.
/// A directive whose set-up has needs gives them twice: as they are, and for the scenario that also needs root.
macro_rules! directives {
    ($($name:literal => $setup:ident $($needs:literal)*,)*) => {
        const LISTED: &[&str] = &[$($name),*];
        $(mod $setup {
            directives!(@needs $setup $($needs)*);
        })*
    };
    (@needs $setup:ident) => {
        directives!(@scenarios $setup [] ["needs root"]);
    };
    (@needs $setup:ident $needs:literal $with_root:literal) => {
        directives!(@scenarios $setup [$needs] [$with_root]);
    };
    (@scenarios $setup:ident $needs:tt $with_root:tt) => {
        directives!(@tests $setup:
            reloads_under_load_lose_no_query $needs
            it_ends_when_removed_and_starts_when_added_again $needs
            twin_blocks_keep_their_own_state $needs
            it_works_after_a_switch_of_users $with_root
            it_applies_to_a_rewritten_name $needs
            it_outlives_the_deletion_of_the_state_directory $needs
            silent_peers_of_other_directives_do_not_hold_it_up $needs
        );
    };
    (@tests $setup:ident: $($scenario:ident [$($needs:literal)?])*) => {
        $(#[test]
        $(#[ignore = $needs])?
        fn $scenario() -> anyhow::Result<()> {
            super::scenarios::$scenario(super::$setup)
        })*
    };
}

directives! {
    "auto" => auto,
    "blocklist" => blocklist,
    "cache" => cache,
    "custom-records" => custom_records "needs dig" "needs root, dig",
    "device-names" => device_names "needs dig" "needs root, dig",
    "dnssec" => dnssec "needs dig" "needs root, dig",
    "dnstap" => dnstap "needs dig" "needs root, dig",
    "docker-cluster" => docker_cluster,
    "dynupdate" => dynupdate,
    "etcd" => etcd "needs etcd" "needs root, etcd",
    "file" => file,
    "forward" => forward,
    "hosts" => hosts,
    "k8s_gateway" => k8s_gateway,
    "pool" => pool,
    "proxmox" => proxmox,
    "proxy-names" => proxy_names,
    "publish" => publish "needs python" "needs root, python",
    "querylog" => querylog "needs dig" "needs root, dig",
    "secondary" => secondary,
    "traefik-externals" => traefik_externals,
    "transfer" => transfer "needs dig" "needs root, dig",
    "zone" => zone,
}

/// The directives that keep no state, or keep it for a listener or the process and not for a block.
const WITHOUT_BLOCK_STATE: &str = "acl allow_private any bind bufsize cancel chaos clients console \
    debug dns64 erratic errors header health https loadbalance local log loop metadata minimal \
    multisocket nsid prometheus proxyproto quic ready reload rewrite root rrl template timeouts \
    tls tsig view wan-address whoami";

#[test]
fn every_directive_is_in_the_table_or_keeps_no_state() -> anyhow::Result<()> {
    let plugins = run(&["-plugins"], &[])?.stdout;
    let mut known = LISTED.to_vec();
    known.extend(WITHOUT_BLOCK_STATE.split_whitespace());
    known.sort_unstable();
    assert_eq!(Vec::from_iter(plugins.split_whitespace()), known);
    Ok(())
}

/// Sets up a directive in a block for `example.org`, and returns the lines of that block.
pub(super) type Setup = fn(&mut Instance) -> anyhow::Result<String>;

/// One use of a directive, with its own files and peers.
pub(super) struct Instance {
    /// A directory that the server may write to.
    pub(super) directory: PathBuf,
    /// The answer for [`NAME`] once the directive works. Each instance gets another one.
    pub(super) address: Ipv4Addr,
    /// Checks an effect of the directive that the answer does not show.
    pub(super) effect: Option<Effect>,
    /// The peers, which stop when they are dropped.
    pub(super) peers: Vec<Box<dyn Any>>,
}

type Effect = Box<dyn Fn(&Client<'_>) -> anyhow::Result<()>>;

impl Instance {
    /// Writes a file and returns its path.
    fn write(&self, name: &str, text: &str) -> anyhow::Result<String> {
        let path = self.directory.join(name);
        fs::write(&path, text)?;
        Ok(path.display().to_string())
    }

    fn zone_file(&self) -> anyhow::Result<String> {
        let text = format!(
            "@ 60 SOA ns admin 1 60 60 600 60\n@ NS ns.example.net.\nwww A {}\n",
            self.address
        );
        self.write("db.example.org", &text)
    }

    /// Expects `text` in the output of `dig` for `question`.
    fn expect_dig(&mut self, question: &'static [&'static str], text: String) {
        self.effect = Some(Box::new(move |client| {
            let output = client.dig(question)?;
            ensure!(output.contains(&text), "{output}");
            Ok(())
        }));
    }
}

fn auto(it: &mut Instance) -> anyhow::Result<String> {
    it.zone_file()?;
    Ok(format!("auto {{\ndirectory {}\n}}", it.directory.display()))
}

/// Blocks the name in the first instance only.
fn blocklist(it: &mut Instance) -> anyhow::Result<String> {
    let upstream = forward(it)?;
    let mut listed = "ads.example.org";
    if it.address == scenarios::FIRST_ADDRESS {
        listed = NAME;
        it.address = Ipv4Addr::UNSPECIFIED;
    }
    let list = it.write("list", &format!("{listed}\n"))?;
    Ok(format!(
        "blocklist {list} {{\nblock_response null\n}}\n{upstream}"
    ))
}

fn cache(it: &mut Instance) -> anyhow::Result<String> {
    Ok(format!("cache\n{}", forward(it)?))
}

fn custom_records(it: &mut Instance) -> anyhow::Result<String> {
    let address = it.address.to_string();
    it.effect = Some(Box::new(move |client| {
        let socket = format!("portolan/{}", client.server.ports.dns);
        run(
            &[
                "record",
                "set",
                "nas.example.org",
                "A",
                &address,
                "--at",
                &socket,
            ],
            &[],
        )?
        .ensure_code(0)?;
        let output = client.dig(&["nas.example.org"])?;
        ensure!(output.contains(&address), "{output}");
        Ok(())
    }));
    Ok(format!(
        "custom-records\n{} {{\nfallthrough\n}}",
        hosts(it)?
    ))
}

fn device_names(it: &mut Instance) -> anyhow::Result<String> {
    // All blocks know the same clients, so each instance names another one.
    let number = it.address.octets()[3];
    let name = format!("nas{number}");
    let address = format!("198.51.100.{number}");
    it.effect = Some(Box::new(move |client| {
        let socket = format!("portolan/{}", client.server.ports.dns);
        run(&["client", "set", &name, &address, "--at", &socket], &[])?.ensure_code(0)?;
        eventually(|| {
            let output = client.dig(&[&format!("{name}.example.org")])?;
            ensure!(output.contains(&address), "{output}");
            Ok(())
        })
    }));
    Ok(format!(
        "device-names {{name}}.example.org\nblocklist\n{}",
        forward(it)?
    ))
}

fn dnssec(it: &mut Instance) -> anyhow::Result<String> {
    let key = it.write("key.pem", &PemIdentity::self_signed(&[NAME])?.key)?;
    it.expect_dig(&["+dnssec", NAME], "RRSIG".to_owned());
    Ok(format!(
        "dnssec {{\npem_key {key} ECDSAP256SHA256\n}}\n{}",
        zone(it)?
    ))
}

fn dnstap(it: &mut Instance) -> anyhow::Result<String> {
    let path = it.directory.join("queries.tap");
    let lines = format!("dnstap file://{} full\n{}", path.display(), hosts(it)?);
    it.effect = Some(Box::new(move |client| {
        let label = client.query_new_name()?;
        eventually(|| {
            ensure!(
                String::from_utf8_lossy(&fs::read(&path)?).contains(&label),
                "no {label}"
            );
            Ok(())
        })
    }));
    Ok(lines)
}

fn docker_cluster(it: &mut Instance) -> anyhow::Result<String> {
    let engine = FakeEngine::in_temp_dir()?;
    let container =
        FakeContainer::new("www", "coredns.host.name", NAME).with("external-dns.io/hostname", NAME);
    engine.control().run(container);
    scenarios::open_to_all(Path::new(engine.host().trim_start_matches("unix://")))?;
    let lines = format!(
        "docker-cluster {{\n{}\nhost_ip {}\n}}",
        engine.property(),
        it.address
    );
    it.peers.push(Box::new(engine));
    Ok(lines)
}

fn dynupdate(it: &mut Instance) -> anyhow::Result<String> {
    let seed = it.zone_file()?;
    let directory = it.directory.display();
    Ok(format!(
        "dynupdate {{\nfile {seed}\ndatabase {directory}/records\n}}"
    ))
}

fn etcd(it: &mut Instance) -> anyhow::Result<String> {
    let etcd = EtcdCluster::start(1)?;
    etcd.put(
        "/skydns/org/example/www",
        &format!(r#"{{"host":"{}"}}"#, it.address),
    )?;
    let lines = format!("etcd {{\n{}\n}}", etcd.endpoint_property());
    it.peers.push(Box::new(etcd));
    Ok(lines)
}

fn file(it: &mut Instance) -> anyhow::Result<String> {
    Ok(format!("file {}", it.zone_file()?))
}

fn forward(it: &mut Instance) -> anyhow::Result<String> {
    let address = it.address.octets();
    let upstream =
        ScriptedUpstream::start(move |query| ReplyBuilder::to(query).a(address, 60).send())?;
    let lines = format!("forward . {}", upstream.addr());
    it.peers.push(Box::new(upstream));
    Ok(lines)
}

fn hosts(it: &mut Instance) -> anyhow::Result<String> {
    Ok(format!(
        "hosts {}",
        it.write("hosts", &format!("{} {NAME}\n", it.address))?
    ))
}

fn k8s_gateway(it: &mut Instance) -> anyhow::Result<String> {
    let api = FakeKubernetes::start()?;
    api.put(&ingress("default/www", NAME, &it.address.to_string()));
    let kubeconfig = it.write("kubeconfig", &api.kubeconfig())?;
    it.peers.push(Box::new(api));
    Ok(format!(
        "k8s_gateway {{\nkubeconfig {kubeconfig}\nresources Ingress\n}}"
    ))
}

/// Answers with the backup, which takes a failed health check of the target.
fn pool(it: &mut Instance) -> anyhow::Result<String> {
    it.address = Ipv4Addr::new(127, 0, 1, it.address.octets()[3]);
    let backup = TcpListener::bind((it.address, free_port()))?;
    let port = backup.local_addr()?.port();
    it.peers.push(Box::new(backup));
    Ok(format!(
        "pool {NAME} {{\ntarget 127.0.1.9\nbackup {}\ncheck tcp {port}\ninterval 1s\nfall 1\n}}",
        it.address
    ))
}

fn proxmox(it: &mut Instance) -> anyhow::Result<String> {
    let api = FakeProxmox::start()?;
    api.add_container(100, "www", &it.address.to_string());
    let token = it.write("token", FakeProxmox::TOKEN)?;
    let lines = format!(
        "proxmox {} {{\ntoken_file {token}\nfingerprint {}\nnames {{name}}.example.org\n}}",
        api.url(),
        api.fingerprint()
    );
    it.peers.push(Box::new(api));
    Ok(lines)
}

fn proxy_names(it: &mut Instance) -> anyhow::Result<String> {
    it.write("Caddyfile", &format!("{NAME} {{\n}}\n"))?;
    Ok(format!(
        "proxy-names {} {{\naddress {}\n}}",
        it.directory.display(),
        it.address
    ))
}

fn publish(it: &mut Instance) -> anyhow::Result<String> {
    let provider = MockProviders::start()?;
    let address = it.address;
    let token = it.write("token", TOKEN)?;
    let account = format!("cloudflare-{}", address.octets()[3]);
    let lines = provider
        .directive(&account, "networks any")
        .replace("token_file token", &format!("token_file {token}"));
    it.effect = Some(Box::new(move |_| {
        provider.await_values(&account, "www", &format!("A {address}"))
    }));
    Ok(lines + &docker_cluster(it)?)
}

fn querylog(it: &mut Instance) -> anyhow::Result<String> {
    it.effect = Some(Box::new(|client| {
        let label = client.query_new_name()?;
        let socket = format!("portolan/{}", client.server.ports.dns);
        eventually(|| {
            let ended = run(&["queries", "--at", &socket], &[])?;
            ensure!(ended.stdout.contains(&label), "{ended:?}");
            Ok(())
        })
    }));
    Ok(format!("querylog\n{}", hosts(it)?))
}

fn secondary(it: &mut Instance) -> anyhow::Result<String> {
    let corefile = format!(
        "example.org:@dns {{\nbind 127.0.0.1\n{}\ntransfer {{\nto *\n}}\n}}\n",
        file(it)?
    );
    let primary = TestServer::launch(portolan(), &corefile)?;
    let from = primary.addr();
    let store = it.directory.display();
    let lines = format!("secondary {{\ntransfer from {from}\nstore {store}\n}}");
    it.peers.push(Box::new(primary));
    Ok(lines)
}

fn traefik_externals(it: &mut Instance) -> anyhow::Result<String> {
    it.write(
        "www.yml",
        &format!("http:\n  routers:\n    www:\n      rule: Host(`{NAME}`)\n"),
    )?;
    Ok(format!(
        "traefik-externals {{\ndirectory {}\nhost_ip {}\n}}",
        it.directory.display(),
        it.address
    ))
}

fn transfer(it: &mut Instance) -> anyhow::Result<String> {
    it.expect_dig(&["example.org", "axfr"], format!("A\t{}", it.address));
    Ok(format!("transfer {{\nto *\n}}\n{}", zone(it)?))
}

fn zone(it: &mut Instance) -> anyhow::Result<String> {
    Ok(format!("zone\n{}", hosts(it)?))
}
