//! Tests of the description of reverse proxies, against a fake engine.

#![expect(clippy::unwrap_used, reason = "a test may fail in its helpers too")]

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use portolan_docker::{DockerConfig, DockerHandle, DockerMetrics, EngineEndpoint, EngineSnapshot};
use portolan_runtime::Tasks;
use portolan_sites::{
    ContainerMount, EngineProxies, EngineState, ProxyContainer, ProxyDirectory, ProxyNetwork,
    ProxyProduct, PublishedPort,
};
use portolan_table::{RecordChangeBatch, TableLayerId};
use portolan_testkit::docker::{EngineControl, FakeContainer, FakeDocker};
use prometheus::Registry;
use tokio::sync::mpsc;
use tokio::time::timeout;

const OWN_ID: &str = "0123456789abcdef";

#[tokio::test]
async fn the_first_state_has_the_inspected_proxies_and_nothing_else() {
    let host = FakeHost::new([
        app("app").with_mount("/srv/app", "/data"),
        app("traefik")
            .with_command("traefik")
            .with_variable("TRAEFIK_PROVIDERS_FILE_DIRECTORY=/rules")
            .with_mount("/srv/rules", "/rules")
            .with_port(80, 8080),
    ]);
    host.watch(None);
    assert_eq!(host.directory.state(), EngineState::Pending);

    let listed = host.listed(|_| true).await;
    let expected = ProxyContainer {
        id: "traefik".to_owned(),
        name: "name-traefik".to_owned(),
        product: Some(ProxyProduct::Traefik),
        configuration: Some("/rules".into()),
        mounts: vec![mount("/srv/rules", "/rules")],
        network: published(80, 8080),
    };
    assert_eq!(listed.containers, [Arc::new(expected)]);
    assert_eq!(host.count("/containers/app/"), 0);
    assert_eq!(host.count("/networks"), 0);
}

#[tokio::test]
async fn a_proxy_is_listed_under_its_current_name_while_it_runs() {
    let host = FakeHost::new([]);
    host.watch(None);
    host.with_ids(&[]).await;
    host.control.run(caddy("c1").with_port(80, 80));
    host.with_ids(&["c1"]).await;
    host.control.rename("c1", "front");
    host.listed(|listed| listed.containers[0].name == "front")
        .await;
    host.control.stop("c1");
    host.with_ids(&[]).await;
    host.control.start("c1");
    let listed = host.with_ids(&["c1"]).await;
    assert_eq!(listed.containers[0].network, published(80, 80));
}

#[tokio::test]
async fn other_containers_are_listed_while_they_mount_a_path_that_is_read() {
    let host = FakeHost::new([
        app("above").with_mount("/srv", "/srv"),
        app("below").with_mount("/srv/proxy/sites", "/sites"),
        app("beside").with_mount("/srv/proxy2", "/sites"),
        app("database").with_variable("CADDY_VERSION=2"),
        portolan("other").with_mount("/srv/proxy", "/proxy"),
    ]);
    host.watch(None);
    host.with_ids(&[]).await;

    let paths = host.directory.register_paths(vec!["/srv/proxy".into()]);
    let listed = host
        .listed(|listed| !listed.searched_paths.is_empty())
        .await;
    assert_eq!(ids(&listed), ["below"]);
    assert_eq!(listed.containers[0].product, None);

    host.control.restart("database");
    let late = app("late").with_variable("CADDY_VERSION=2");
    host.control
        .run(late.with_mount("/srv/proxy", "/etc/caddy"));
    let listed = host.with_ids(&["below", "late"]).await;
    assert_eq!(listed.containers[1].product, Some(ProxyProduct::Caddy));

    drop(paths);
    host.with_ids(&[]).await;
}

#[tokio::test]
async fn paths_are_translated_through_the_mounts_of_the_own_container() {
    let host = FakeHost::new([
        app(OWN_ID)
            .with_mount("/srv/caddy", "/proxy")
            .with_mount("/opt/more", "/proxy/more"),
        app("first").with_mount("/srv/caddy/Caddyfile", "/Caddyfile"),
        app("same-text").with_mount("/proxy", "/proxy"),
        app("second").with_mount("/opt/more", "/more"),
    ]);
    let _paths = host.directory.register_paths(vec!["/proxy".into()]);
    host.watch(None);
    let listed = host.listed(|_| true).await;
    assert_eq!(ids(&listed), ["first", "second"]);
    let own = [
        mount("/opt/more", "/proxy/more"),
        mount("/srv/caddy", "/proxy"),
    ];
    assert_eq!(listed.own_mounts, own);
    assert_eq!(listed.searched_paths, [PathBuf::from("/proxy")].into());
}

#[tokio::test]
async fn a_server_in_the_network_of_the_proxy_does_not_take_that_for_itself() {
    let host = FakeHost::new([
        caddy(OWN_ID).with_port(80, 80),
        portolan("dns")
            .in_network_of(OWN_ID)
            .with_mount("/srv/caddy", "/proxy"),
    ]);
    host.watch(None);
    let listed = host.with_ids(&[OWN_ID]).await;
    assert_eq!(listed.own_mounts, [mount("/srv/caddy", "/proxy")]);
}

#[tokio::test]
async fn the_network_follows_connections_and_asks_once_for_each_new_driver() {
    let host = FakeHost::new([caddy("c1")]);
    host.control.set_network_driver("lan", "macvlan");
    host.watch(None);
    let listed = host.listed(|_| true).await;
    assert_eq!(listed.containers[0].network, closed());

    host.control.move_to("c1", "lan", "192.0.2.7");
    let listed = host
        .listed(|listed| listed.containers[0].network != closed())
        .await;
    let own = ProxyNetwork::Own(vec!["192.0.2.7".parse().unwrap()]);
    assert_eq!(listed.containers[0].network, own);

    host.control.run(caddy("c2").in_network("lan", "192.0.2.8"));
    host.with_ids(&["c1", "c2"]).await;
    assert_eq!(host.count("/networks"), 2);
}

#[tokio::test]
async fn a_shared_network_is_that_of_its_owner_and_a_task_has_none() {
    let host = FakeHost::new([
        app("tunnel"),
        app("vpn").with_port(80, 8080),
        caddy("c1").in_network_of("tunnel"),
        caddy("c2").in_network_of("name-vpn"),
        caddy("c3").in_network("host", ""),
        caddy("c4").with("com.docker.swarm.service.name", "proxy"),
        app("c5").with_command("caddy docker-proxy --mode controller"),
    ]);
    host.watch(None);
    let listed = host.listed(|_| true).await;
    let expected = [
        closed(),
        published(80, 8080),
        ProxyNetwork::Host,
        ProxyNetwork::Unknown,
        ProxyNetwork::Unknown,
    ];
    assert_eq!(networks(&listed), expected);
}

#[tokio::test]
async fn a_proxy_that_loses_its_ports_before_it_ends_is_not_closed() {
    let host = FakeHost::new([caddy("c1").with_port(80, 80)]);
    host.watch(None);
    host.with_ids(&["c1"]).await;
    host.control.put(caddy("c1").in_network("web", ""));
    host.control.move_to("c1", "web", "");
    while host.count("/networks") == 0 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    host.control.run(caddy("c2"));
    let listed = host.with_ids(&["c1", "c2"]).await;
    assert_eq!(networks(&listed), [published(80, 80), closed()]);
}

#[tokio::test]
async fn behind_a_strict_socket_proxy_the_list_is_used() {
    let filters: [fn(&str) -> bool; 2] = [
        |path| !path.contains("/containers/c"),
        |path| !path.ends_with("/networks"),
    ];
    for filter in filters {
        let host = FakeHost::new([caddy("c1").with_port(80, 80), caddy("c2")]);
        host.control.restrict_paths(filter);
        host.watch(None);
        let listed = host.listed(|_| true).await;
        let expected = [published(80, 80), ProxyNetwork::Unknown];
        assert_eq!(networks(&listed), expected);
        let configuration = listed.containers[0].configuration.clone();
        assert_eq!(configuration, Some("/etc/caddy/Caddyfile".into()));

        host.control.run(caddy("c3").with_port(81, 80));
        host.with_ids(&["c1", "c2", "c3"]).await;
    }
}

#[tokio::test]
async fn a_failed_inspection_is_repeated() {
    let host = FakeHost::new([caddy("c1")]);
    host.control.fail_inspections(2);
    host.watch(None);
    host.listed(|listed| networks(listed) == [closed()]).await;
}

#[tokio::test]
async fn an_engine_that_is_away_is_unknown() {
    let mut host = FakeHost::new([caddy("c1")]);
    host.docker.stop();
    host.watch(None);
    host.unknown().await;
    host.docker.resume().unwrap();
    host.with_ids(&["c1"]).await;
    host.docker.stop();
    host.unknown().await;
}

#[tokio::test]
async fn too_many_proxies_are_unknown() {
    let host = FakeHost::new((0..=1_000).map(|number| caddy(&format!("c{number}"))));
    host.watch(None);
    host.unknown().await;
}

#[tokio::test]
async fn a_reload_keeps_the_state_and_the_last_watcher_takes_it_away() {
    let host = FakeHost::new([
        portolan(OWN_ID).with_mount("/srv/caddy", "/proxy"),
        caddy("c1"),
        app("c2").with_mount("/srv/caddy", "/etc/proxy"),
    ]);
    let _paths = host.directory.register_paths(vec!["/proxy".into()]);
    let (old, old_tasks) = host.watch(None);
    let before = host.with_ids(&["c1", "c2"]).await;

    host.control.delay_lists(Duration::from_millis(100));
    let (_, tasks) = host.watch(old.snapshot().await);
    old_tasks.cancel();
    host.control.run(caddy("c3"));
    let mut changes = host.directory.state_changes();
    loop {
        let EngineState::Listed(listed) = host.directory.state() else {
            panic!("{:?}", host.directory.state());
        };
        assert_eq!(listed.containers[..2], before.containers);
        if listed.containers.len() == 3 {
            break;
        }
        changes.changed().await;
    }

    tasks.cancel();
    host.unknown().await;
}

#[tokio::test]
async fn variables_are_fetched_by_name() {
    let proxy = caddy("c1")
        .with_variable("DOMAIN=example.org")
        .with_variable("API_TOKEN=hunter2");
    let mut host = FakeHost::new([proxy]);
    let (handle, _tasks) = host.watch(None);
    host.with_ids(&["c1"]).await;

    let names = BTreeSet::from(["DOMAIN".to_owned(), "UNSET".to_owned()]);
    let expected = [("DOMAIN".to_owned(), "example.org".to_owned())];
    let variables = host.directory.variables("c1", &names).await;
    assert_eq!(variables, Some(expected.into()));
    assert!(!format!("{:?}", handle.snapshot().await).contains("hunter2"));

    host.docker.stop();
    assert_eq!(host.directory.variables("c1", &names).await, None);
}

/// A fake engine, and the directory that its watchers fill.
struct FakeHost {
    docker: FakeDocker,
    control: EngineControl,
    directory: ProxyDirectory,
    tasks: Tasks,
    _socket_directory: tempfile::TempDir,
}

impl FakeHost {
    fn new(containers: impl IntoIterator<Item = FakeContainer>) -> Self {
        let socket_directory = tempfile::tempdir().unwrap();
        let docker = FakeDocker::start(socket_directory.path().join("docker.sock")).unwrap();
        let control = docker.control();
        for container in containers {
            control.put(container);
        }
        Self {
            docker,
            control,
            directory: ProxyDirectory::default(),
            tasks: Tasks::default(),
            _socket_directory: socket_directory,
        }
    }

    /// Starts a watcher, and returns it with its tasks.
    fn watch(&self, previous: Option<EngineSnapshot>) -> (DockerHandle, Tasks) {
        let endpoint = EngineEndpoint::Unix(self.docker.path().to_owned());
        let addresses = vec!["192.0.2.1".parse().unwrap()];
        let config = DockerConfig {
            proxies: self.directory.clone(),
            own_container: Some(OWN_ID.into()),
            ..DockerConfig::new(TableLayerId(1), Arc::from("m"), endpoint, addresses)
        };
        let metrics = DockerMetrics::register(&Registry::new()).unwrap();
        let tasks = self.tasks.child();
        let (sender, mut batches) = mpsc::channel::<RecordChangeBatch>(16);
        tasks.spawn(async move {
            while let Some(batch) = batches.recv().await {
                if let Some(published) = batch.published {
                    published();
                }
            }
        });
        let handle = DockerHandle::spawn(config, previous, sender, metrics, &tasks);
        (handle, tasks)
    }

    /// Returns the number of requests whose path contains `part`.
    fn count(&self, part: &str) -> usize {
        let requests = self.docker.requests().into_iter();
        requests
            .filter(|request| request.target.contains(part))
            .count()
    }

    async fn with_ids(&self, expected: &[&str]) -> EngineProxies {
        self.listed(|listed| ids(listed) == expected).await
    }

    async fn listed(&self, is_right: impl Fn(&EngineProxies) -> bool) -> EngineProxies {
        self.wait(|state| match state {
            EngineState::Listed(listed) if is_right(&listed) => Some(listed),
            _ => None,
        })
        .await
    }

    async fn unknown(&self) {
        self.wait(|state| (state == EngineState::Unknown).then_some(()))
            .await;
    }

    async fn wait<T>(&self, find: impl Fn(EngineState) -> Option<T>) -> T {
        let mut changes = self.directory.state_changes();
        let search = async {
            loop {
                match find(self.directory.state()) {
                    Some(found) => return found,
                    None => changes.changed().await,
                }
            }
        };
        // The list of every minute must not be what brings the result.
        let found = timeout(Duration::from_secs(50), search).await;
        found.unwrap_or_else(|_| panic!("{:?}", self.directory.state()))
    }
}

/// Returns a container in a bridge network that publishes no port.
fn app(id: &str) -> FakeContainer {
    FakeContainer::new(id, "team", "web").in_network("web", "172.18.0.2")
}

fn caddy(id: &str) -> FakeContainer {
    app(id).with_command("caddy run --config /etc/caddy/Caddyfile")
}

fn portolan(id: &str) -> FakeContainer {
    app(id).with_command("/bin/portolan")
}

fn mount(source: &str, destination: &str) -> ContainerMount {
    ContainerMount {
        source: source.into(),
        destination: destination.into(),
    }
}

fn published(host: u16, container: u16) -> ProxyNetwork {
    ProxyNetwork::Bridge(vec![PublishedPort {
        host: format!("[::]:{host}").parse().unwrap(),
        container,
    }])
}

fn closed() -> ProxyNetwork {
    ProxyNetwork::Bridge(Vec::new())
}

fn ids(listed: &EngineProxies) -> Vec<&str> {
    let containers = listed.containers.iter();
    containers.map(|container| &*container.id).collect()
}

fn networks(listed: &EngineProxies) -> Vec<ProxyNetwork> {
    let containers = listed.containers.iter();
    containers
        .map(|container| container.network.clone())
        .collect()
}
