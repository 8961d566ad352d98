//! Two hosts with real engines and the Corefile of `deploy/home`, as a client sees them through a
//! caching dnsmasq.

use std::net::{IpAddr, SocketAddr};
use std::process::Child;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_proto::Rcode;
use portolan_testkit::client::DnsClient;
use portolan_testkit::process::{Signal, TestProcess};
use portolan_testkit::program;
use portolan_testkit::servers::{self, OutsideServer};
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::{TEST_TIMEOUT, clock, eventually, pause, time_limit};
use tempfile::TempDir;

use super::engine::IMAGE;
use super::machine::SimulatedLan;
use super::server::{addresses, stored_items};
use crate::cli::fixture::run_with_input;
use crate::dns::upstream::ScriptedUpstream;
use crate::support::portolan;

/// Two members, the public DNS, and a router that has the members as its upstreams.
struct House {
    servers: [Option<TestProcess>; 2],
    router: OutsideServer,
    public: ScriptedUpstream,
    lan: SimulatedLan,
    /// The Compose file and the state directories.
    files: TempDir,
}

const NAS: usize = 0;
const PI: usize = 1;
const ROUTER: usize = 2;

/// The names of the application. In public, the first has another address and the second does not exist.
const NAMES: [&str; 2] = ["shop.example.org", "shop.example.net"];

/// An application that waits for a database, which takes `DELAY` seconds to become healthy.
const COMPOSE_FILE: &str = r#"
name: shop
x-service: &service
  image: ${IMAGE}
  network_mode: none
  restart: always
  stop_signal: SIGKILL
  command: [sh, -c, "busybox sleep ${DELAY}; busybox touch /ready; busybox sleep 1000"]
services:
  db:
    <<: *service
    healthcheck: {test: "test -e /ready", interval: 1s, retries: 100}
  app:
    <<: *service
    labels: {coredns.host.name: "${NAMES}"}
    depends_on: {db: {condition: service_healthy}}
"#;

const QUERY_INTERVAL: Duration = Duration::from_millis(100);

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, busybox, compose, current-compose, dig, dnsmasq, ip, iptables"]
fn no_answer_is_wrong_during_an_update_with_a_slow_dependency() -> anyhow::Result<()> {
    let house = House::start()?;
    let mut update = house.compose(NAS, 15)?;
    let mut is_explained = false;
    let deadline = clock() + 2 * TEST_TIMEOUT;
    loop {
        ensure!(clock() < deadline, "the hold does not end");
        // The router is asked only once the hold has begun, or its cache would bridge a gap.
        is_explained = is_explained
            || house
                .explain(PI, NAMES[0])?
                .contains("replacement has been created");
        let router = is_explained.then_some(ROUTER);
        let mut ttls = Vec::new();
        for server in [NAS, PI].into_iter().chain(router) {
            for name in NAMES {
                let (found, ttl) = house.ask(server, name)?;
                ensure!(
                    found == [house.address(NAS)],
                    "{name} at {server}: {found:?}"
                );
                ttls.push(ttl);
            }
        }
        if let Some(status) = update.try_wait()? {
            ensure!(status.success() && is_explained);
            // Only a running container has the full TTL.
            if ttls.iter().all(|ttl| *ttl > 5) {
                return Ok(());
            }
        }
        pause(QUERY_INTERVAL);
    }
}

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, busybox, compose, current-compose, dig, dnsmasq, ip, iptables"]
fn timing_a_moved_name_is_right_within_its_ttl() -> anyhow::Result<()> {
    let mut house = House::start()?;
    let [cached, held] = NAMES;
    house.await_right(cached, NAS, 0)?;
    house.lan.machines[NAS].dockerd().stop()?;
    ensure!(eventually(|| house
        .ask(PI, held)
        .is_ok_and(|(_, ttl)| ttl == 5)));
    house.await_right(held, NAS, 0)?;
    ensure!(house.compose(PI, 0)?.wait()?.success());
    house.await_right(held, PI, 5)?;
    house.await_right(cached, PI, 60)
}

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, busybox, compose, current-compose, dig, dnsmasq, ip, iptables"]
fn timing_names_are_right_soon_after_a_power_cut_in_both_orders_of_booting() -> anyhow::Result<()> {
    let mut house = House::start()?;

    house.cut_power()?;
    house.start_server(NAS)?;
    for name in NAMES {
        house.await_right(name, NAS, 0)?;
    }
    house.start_engine(NAS)?;
    house.start_engine(PI)?;
    house.start_server(PI)?;
    house.await_members()?;
    for name in NAMES {
        house.await_right(name, NAS, 0)?;
    }

    house.cut_power()?;
    house.start_engine(PI)?;
    house.start_server(PI)?;
    // The short TTLs of a starting server would hide the lack of memory.
    ensure!(eventually(|| house
        .ask(PI, "www.example.org")
        .is_ok_and(|(_, ttl)| ttl > 30)));
    for name in NAMES {
        let (_, ttl) = house.ask(ROUTER, name)?;
        ensure!(ttl <= 30, "{name}: {ttl}");
    }
    house.start_engine(NAS)?;
    house.start_server(NAS)?;
    NAMES
        .into_iter()
        .try_for_each(|name| house.await_right(name, NAS, 30))
}

impl House {
    /// Starts both hosts, with the application on the first.
    fn start() -> anyhow::Result<Self> {
        program::require(&["current-compose"])?;
        let lan = SimulatedLan::start(2)?;
        let files = TempDir::new()?;
        std::fs::write(files.path().join("compose.yml"), COMPOSE_FILE)?;
        let address = SocketAddr::new(lan.client_address().parse()?, 5300);
        let public = lan.enter(|| {
            ScriptedUpstream::start_at(address, |query| {
                let reply = ReplyBuilder::to(query);
                if query.qname.to_string().ends_with(".org.") {
                    reply.a([203, 0, 113, 80], 300).send()
                } else {
                    reply.rcode(Rcode::NXDOMAIN).soa(1_800, 1_800).send()
                }
            })
        })?;
        let mut house = Self {
            servers: [None, None],
            router: start_router(&lan)?,
            public,
            lan,
            files,
        };
        house.start_server(NAS)?;
        house.start_server(PI)?;
        ensure!(house.compose(NAS, 0)?.wait()?.success());
        house.await_members()?;
        Ok(house)
    }

    fn start_server(&mut self, host: usize) -> anyhow::Result<()> {
        self.lan.network.plug(host)?;
        let machine = &self.lan.machines[host];
        let command = portolan()
            .corefile(include_str!("../../deploy/home/Corefile"))
            .env(
                "STATE_DIRECTORY",
                &format!("{}/{host}", self.files.path().display()),
            )
            .env("DOCKER_SOCKET", machine.engine().host())
            .env("UPSTREAMS", &self.public.addr().to_string())
            .env("NODE_NAME", ["nas", "pi"][host])
            .env("CLUSTER_ENABLED", "true")
            .env("CLUSTER_SECRET", "0123456789abcdef");
        let server = self.servers[host].insert(machine.enter(|| command.start())?);
        server.wait_for_line("Portolan-").map(drop)
    }

    fn start_engine(&mut self, host: usize) -> anyhow::Result<()> {
        let dockerd = self.lan.machines[host].dockerd();
        dockerd.resume()?;
        dockerd.await_api()
    }

    /// Kills everything once the names are stored, and starts the router again.
    fn cut_power(&mut self) -> anyhow::Result<()> {
        let own_records = self.files.path().join(NAS.to_string());
        ensure!(eventually(|| stored_items(&own_records).contains(NAMES[0])));
        for host in [NAS, PI] {
            let file = self
                .files
                .path()
                .join(format!("{host}/recovery/containers"));
            ensure!(eventually(
                || std::fs::read_to_string(&file).is_ok_and(|text| text.contains(NAMES[0]))
            ));
        }
        for host in [NAS, PI] {
            self.lan.network.unplug(host)?;
            self.servers[host]
                .take()
                .context("no server")?
                .signal(Signal::SIGKILL)?;
            self.lan.machines[host].dockerd().cut_power()?;
        }
        self.router = start_router(&self.lan)?;
        Ok(())
    }

    /// Starts `docker compose up -d`. A new `delay` replaces both containers.
    fn compose(&self, host: usize, delay: u32) -> anyhow::Result<Child> {
        Ok(program::command("current-compose")
            .args(["up", "--detach"])
            .env("DOCKER_HOST", self.lan.machines[host].engine().host())
            .envs([
                ("IMAGE", IMAGE),
                ("NAMES", &NAMES.join(",")),
                ("DELAY", &delay.to_string()),
            ])
            .current_dir(self.files.path())
            .spawn()?)
    }

    /// Waits until both members know that the application runs.
    fn await_members(&self) -> anyhow::Result<()> {
        eventually(|| {
            for host in [NAS, PI] {
                let answer = self.ask(host, NAMES[0])?;
                ensure!(answer == (vec![self.address(NAS)], 60), "{answer:?}");
            }
            Ok(())
        })
    }

    /// Waits until the router points `name` to `host`. Neither that nor the TTL of a wrong answer may
    /// take more than `seconds`.
    fn await_right(&self, name: &str, host: usize, seconds: u32) -> anyhow::Result<()> {
        // dnsmasq counts in whole seconds.
        let deadline = clock() + time_limit(Duration::from_secs(u64::from(seconds) + 1));
        loop {
            let (found, ttl) = self.ask(ROUTER, name)?;
            if found == [self.address(host)] {
                return Ok(());
            }
            ensure!(
                seconds > 0 && ttl <= seconds && clock() < deadline,
                "{name}: {found:?} for {ttl} s"
            );
            pause(QUERY_INTERVAL);
        }
    }

    /// Returns the addresses of a name and the TTL, which is 0 for a denial from dnsmasq's cache.
    fn ask(&self, host: usize, name: &str) -> anyhow::Result<(Vec<IpAddr>, u32)> {
        let server = match host {
            ROUTER => self.router.addr,
            _ => SocketAddr::from(([127, 0, 0, 1], 53)),
        };
        let response = self
            .lan
            .network
            .namespace(host)
            .enter(|| DnsClient::udp(server).query(name, RecordType::A))?;
        let records = response.answers.iter().chain(&response.authorities);
        Ok((
            addresses(&response),
            records.map(|record| record.ttl).max().unwrap_or(0),
        ))
    }

    fn explain(&self, host: usize, name: &str) -> anyhow::Result<String> {
        Ok(self.lan.machines[host]
            .enter(|| run_with_input(&["explain", name], &[], ""))?
            .stdout)
    }

    fn address(&self, host: usize) -> IpAddr {
        self.lan.network.address(host).into()
    }
}

fn start_router(lan: &SimulatedLan) -> anyhow::Result<OutsideServer> {
    let [nas, pi] = [NAS, PI].map(|host| lan.machines[host].address());
    let config = format!("all-servers\ncache-size=1000\nserver={nas}\nserver={pi}");
    lan.enter(|| servers::dnsmasq().config(&config).start())
}
