//! A home network with three hosts and a router, in which the providers answer at their real addresses.
//!
//! Those addresses are on the router's loopback interface, and no route leads further.

use std::net::{Ipv4Addr, SocketAddr};

use anyhow::{Context as _, ensure};
use portolan_testkit::netns::VirtualNetwork;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::servers::{self, OutsideServer};
use portolan_testkit::tls::{CertificateValidity, TestAuthority, TlsFront};
use portolan_testkit::wait::eventually;
use tokio::runtime::Runtime;

use super::host::{Host, names_seen, respond};
use crate::cli::fixture::BINARY;
use crate::dns::upstream::ScriptedUpstream;
use crate::server::ServerPorts;
use crate::support::portolan;

const HOME_COREFILE: &str = include_str!("../../deploy/home/Corefile");

const IP_BATCH: [&str; 3] = ["ip", "-batch", "-"];

/// The address of the router, which is the default gateway of the hosts.
pub(super) const ROUTER: &str = "10.99.0.4";

/// The address of a device that only the router knows by name.
pub(super) const LAPTOP: &str = "10.99.0.50";

pub(super) const QUAD9: Provider = Provider {
    name: "quad9",
    addresses: &["9.9.9.9", "149.112.112.112"],
    certified_name: "dns.quad9.net",
    answer: "192.0.2.9",
    plain_answer: "192.0.2.109",
};

pub(super) const CLOUDFLARE: Provider = Provider {
    name: "cloudflare",
    addresses: &["1.1.1.1", "1.0.0.1"],
    certified_name: "one.one.one.one",
    answer: "192.0.2.1",
    plain_answer: "192.0.2.101",
};

pub(super) const CLOUDFLARE_SECURITY: Provider = Provider {
    name: "cloudflare-security",
    addresses: &["1.1.1.2", "1.0.0.2"],
    certified_name: "security.cloudflare-dns.com",
    answer: "192.0.2.2",
    plain_answer: "192.0.2.102",
};

pub(super) const CLOUDFLARE_FAMILY: Provider = Provider {
    name: "cloudflare-family",
    addresses: &["1.1.1.3", "1.0.0.3"],
    certified_name: "family.cloudflare-dns.com",
    answer: "192.0.2.3",
    plain_answer: "192.0.2.103",
};

pub(super) const GOOGLE: Provider = Provider {
    name: "google",
    addresses: &["8.8.8.8", "8.8.4.4"],
    certified_name: "dns.google",
    answer: "192.0.2.8",
    plain_answer: "192.0.2.108",
};

/// A provider that is not in the catalog.
pub(super) const UNLISTED: Provider = Provider {
    name: "tls://203.0.113.53%dns.example.com",
    addresses: &["203.0.113.53"],
    certified_name: "dns.example.com",
    answer: "192.0.2.53",
    plain_answer: "192.0.2.153",
};

const PROVIDERS: [Provider; 6] = [
    QUAD9,
    CLOUDFLARE,
    CLOUDFLARE_SECURITY,
    CLOUDFLARE_FAMILY,
    GOOGLE,
    UNLISTED,
];

/// A public resolver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Provider {
    /// The word that selects it in `upstreams set`.
    pub(super) name: &'static str,
    pub(super) addresses: &'static [&'static str],
    certified_name: &'static str,
    /// Its answer for every name over TLS.
    pub(super) answer: &'static str,
    /// Its answer for every name on port 53.
    pub(super) plain_answer: &'static str,
}

/// A machine of the house. Its address is 10.99.0.N, counted from 1.
#[derive(Clone, Copy, Debug)]
pub(super) enum Machine {
    Nas,
    Attic,
    Cellar,
    Router,
}

/// The network, with the servers of the providers.
pub(super) struct House {
    sites: Vec<ProviderSite>,
    authority: TestAuthority,
    network: VirtualNetwork,
    _runtime: Runtime,
}

/// The servers at one address of a provider.
struct ProviderSite {
    provider: Provider,
    encrypted: ScriptedUpstream,
    plain: ScriptedUpstream,
    _front: TlsFront,
}

impl House {
    pub(super) fn start() -> anyhow::Result<Self> {
        Self::with_invalid_certificates(&[])
    }

    /// Starts a house for which the certificates of these providers are not valid yet.
    pub(super) fn with_invalid_certificates(invalid: &[Provider]) -> anyhow::Result<Self> {
        let network = VirtualNetwork::start(4)?;
        for host in 0..Machine::Router as usize {
            connect_to_router(&network, host)?;
        }
        let router = network.namespace(Machine::Router as usize);
        let mut commands = vec![
            "route delete default".to_owned(),
            format!("addr add {LAPTOP}/24 dev eth0"),
        ];
        for address in PROVIDERS.iter().flat_map(|provider| provider.addresses) {
            commands.push(format!("addr add {address}/32 dev lo"));
        }
        router.run(&IP_BATCH, &(commands.join("\n") + "\n"))?;

        let authority = TestAuthority::new()?;
        // The runtime's threads connect to the backends, so they must be in the router's network.
        let runtime = router.enter(|| Ok(Runtime::new()?))?;
        let mut sites = Vec::new();
        for provider in PROVIDERS {
            let validity = if invalid.contains(&provider) {
                CertificateValidity::Future
            } else {
                CertificateValidity::Current
            };
            let identity = authority.issue(&[provider.certified_name], validity)?;
            for address in provider.addresses {
                let ip = address.parse()?;
                sites.push(router.enter(|| {
                    let encrypted = answer_at(servers::free_address(), provider.answer)?;
                    let tls = SocketAddr::new(ip, 853);
                    let front = TlsFront::start_at(tls, &identity, encrypted.addr());
                    Ok(ProviderSite {
                        provider,
                        plain: answer_at(SocketAddr::new(ip, 53), provider.plain_answer)?,
                        _front: runtime.block_on(front)?,
                        encrypted,
                    })
                })?);
            }
        }
        Ok(Self {
            sites,
            authority,
            network,
            _runtime: runtime,
        })
    }

    /// Starts the home set-up on a machine, as a member of the house's cluster.
    pub(super) fn home(&self, machine: Machine) -> anyhow::Result<Host> {
        self.home_with(machine, &[])
    }

    /// Like [`Self::home`], with further environment variables.
    pub(super) fn home_with(
        &self,
        machine: Machine,
        variables: &[(&str, &str)],
    ) -> anyhow::Result<Host> {
        let mut command = member(portolan(), machine).corefile(HOME_COREFILE);
        for (name, value) in variables {
            command = command.env(name, value);
        }
        self.launch(machine, command, 53)
    }

    /// Like [`Self::home`], with the server as the only resolver of its machine.
    pub(super) fn home_that_resolves_through_itself(
        &self,
        machine: Machine,
    ) -> anyhow::Result<Host> {
        let script = "mount --bind resolv.conf /etc/resolv.conf && exec \"$0\"";
        let command = ProcessBuilder::program("unshare")?
            .args(["--mount", "sh", "-c", script, BINARY])
            .file("resolv.conf", "nameserver 127.0.0.1\n");
        self.launch(
            machine,
            member(command, machine).corefile(HOME_COREFILE),
            53,
        )
    }

    /// Starts `program` as a member whose Corefile takes no upstream settings, and forwards to
    /// [`UNLISTED`] without encryption.
    pub(super) fn member_without_settings(
        &self,
        machine: Machine,
        program: ProcessBuilder,
    ) -> anyhow::Result<Host> {
        let corefile = ".:53 {
            custom-records
            docker-cluster {
                fallthrough
            }
            blocklist
            querylog
            forward . 203.0.113.53
            health :8080
        }";
        self.launch(machine, member(program, machine).corefile(corefile), 53)
    }

    /// Starts a server without a Corefile.
    pub(super) fn built_in(&self, machine: Machine) -> anyhow::Result<Host> {
        self.launch(machine, portolan().env("DOCKER_SOCKET", "off"), 54)
    }

    fn launch(&self, machine: Machine, command: ProcessBuilder, dns: u16) -> anyhow::Result<Host> {
        let ports = ServerPorts {
            dns,
            health: 8080,
            ready: 8181,
            metrics: 9153,
        };
        let command = command
            .file("authority.pem", self.authority.pem())
            .env("SSL_CERT_FILE", "authority.pem");
        let namespace = self.network.namespace(machine as usize);
        Host::launch(command, ports, Some(namespace))
    }

    /// Starts dnsmasq as `OpenWrt` sets it up, with the first host as its upstream. It knows that
    /// host and the laptop in `domain`.
    pub(super) fn openwrt(&self, domain: &str) -> anyhow::Result<OutsideServer> {
        self.dnsmasq(&format!(
            "server=10.99.0.1
            local=/{domain}/
            domain-needed
            bogus-priv
            host-record=nas.{domain},nas,10.99.0.1
            host-record=laptop.{domain},laptop,{LAPTOP}"
        ))
    }

    /// Starts dnsmasq on the router, with a log of its queries.
    pub(super) fn dnsmasq(&self, config: &str) -> anyhow::Result<OutsideServer> {
        let dnsmasq = servers::dnsmasq()
            .at(SocketAddr::new(ROUTER.parse()?, 53))
            .config("log-queries")
            .config(config);
        self.on(Machine::Router, || dnsmasq.start())
    }

    /// Runs `work` in the network of a machine.
    pub(super) fn on<T: Send>(
        &self,
        machine: Machine,
        work: impl FnOnce() -> anyhow::Result<T> + Send,
    ) -> anyhow::Result<T> {
        self.network.namespace(machine as usize).enter(work)
    }

    /// Runs lines of `ip` commands on a machine.
    pub(super) fn ip(&self, machine: Machine, commands: &str) -> anyhow::Result<()> {
        let namespace = self.network.namespace(machine as usize);
        namespace.run(&IP_BATCH, commands).map(drop)
    }

    /// Returns the names that a provider has received in any way.
    pub(super) fn names_at(&self, provider: Provider) -> Vec<String> {
        self.sites
            .iter()
            .filter(|site| site.provider == provider)
            .flat_map(|site| [&site.encrypted, &site.plain])
            .flat_map(names_seen)
            .collect()
    }

    /// Returns the names that have left the house without encryption.
    pub(super) fn names_in_the_clear(&self) -> Vec<String> {
        self.sites
            .iter()
            .flat_map(|site| names_seen(&site.plain))
            .collect()
    }
}

/// Waits until each of `hosts` has the reports of all others.
pub(super) fn await_cluster(hosts: &[&Host]) -> anyhow::Result<()> {
    for host in hosts {
        eventually(|| {
            let page = host.get("/cluster", &[])?;
            let is_well = page.contains("members are in sync") && !page.contains("not reporting");
            ensure!(is_well, "{page}");
            Ok(())
        })
        .with_context(|| host.server.output())?;
    }
    Ok(())
}

/// Makes the router the default gateway of a host.
///
/// The address moves to a bridge. If the tests run in a container, a server whose default route uses
/// a veth interface would believe that it is on Docker's bridge.
fn connect_to_router(network: &VirtualNetwork, host: usize) -> anyhow::Result<()> {
    let address = network.address(host);
    let commands = format!(
        "addr flush dev eth0
        link add lan0 type bridge
        link set eth0 master lan0
        addr add {address}/24 brd + dev lan0
        link set lan0 up
        route replace default via {ROUTER}\n"
    );
    let namespace = network.namespace(host);
    namespace.run(&IP_BATCH, &commands)?;
    eventually(|| {
        let link = namespace.run(&["ip", "-brief", "link", "show", "lan0"], "")?;
        ensure!(link.contains(" UP "), "{link}");
        Ok(())
    })
}

fn member(command: ProcessBuilder, machine: Machine) -> ProcessBuilder {
    command
        .env("DOCKER_SOCKET", "off")
        .env("NODE_NAME", &format!("{machine:?}").to_lowercase())
        .env("CLUSTER_ENABLED", "true")
        .env("CLUSTER_SECRET", "0123456789abcdef")
}

/// Starts a server that gives `answer` to every name except that of [`UNLISTED`].
fn answer_at(address: SocketAddr, answer: &str) -> anyhow::Result<ScriptedUpstream> {
    let answer: Ipv4Addr = answer.parse()?;
    let unlisted: Ipv4Addr = UNLISTED.addresses[0].parse()?;
    ScriptedUpstream::start_at(address, move |query| {
        let is_unlisted = query.qname.to_string().starts_with(UNLISTED.certified_name);
        let answer = if is_unlisted { unlisted } else { answer };
        respond(query, answer.octets())
    })
}
