//! Tests of the sites that outlast a restart.

use std::collections::BTreeMap;
use std::fs;

use parking_lot::Mutex;
use portolan_corefile::host_ip::HostAddresses;
use portolan_state::StateDirectory;
use portolan_table::{RecordChangeBatch, RecordRow, RecordSource};
use tokio::sync::mpsc;

use super::*;
use crate::ProxyNames;
use crate::fixture::{ITEM_SETTINGS, ProxyFixture};

const CADDY_A: &str = "a.example.org {\n\treverse_proxy a:80\n}\n";
const NGINX_A: &str = "server { server_name a.example.org; }\n";
const NGINX_B: &str = "server { server_name b.example.org; }\n";
const TRAEFIK_A: &str = "http:\n  routers:\n    a: {rule: Host(`a.example.org`)}\n";

#[tokio::test]
async fn a_path_that_is_empty_keeps_its_names_also_across_a_restart() {
    for (file, text) in [
        ("Caddyfile", CADDY_A),
        ("a.conf", NGINX_A),
        ("a.yml", TRAEFIK_A),
    ] {
        let fixture = ProxyFixture::new(&[(file, text)]);
        let emptied = ["file_missing: /proxy is empty, but had sites."];
        let mut server = TestServer::start(&fixture).await;
        fs::remove_file(fixture.path(file)).unwrap();
        server.task.reader.request_search();
        server.scan().await;
        assert_eq!(server.names(), "a", "{file}");
        assert_eq!(fixture.problems(), emptied, "{file}");

        server.stop().await;
        let server = TestServer::start(&fixture).await;
        assert_eq!(server.names(), "a", "{file}");
        assert_eq!(fixture.problems(), emptied, "{file}");
    }
}

#[tokio::test]
async fn a_file_of_zeros_keeps_its_names_across_a_restart() {
    for (file, text) in [
        ("a.caddy", CADDY_A),
        ("a.conf", NGINX_A),
        ("a.yml", TRAEFIK_A),
    ] {
        let fixture = ProxyFixture::new(&[(file, text)]);
        for _ in 0..3 {
            assert_eq!(names_of_one_run(&fixture).await, "a", "{file}");
            fixture.write(file, &"\0".repeat(text.len()));
        }
        let server = TestServer::start(&fixture).await;
        assert_eq!(server.task.reader.broken().len(), 1, "{file}");
    }
}

#[tokio::test]
async fn a_site_from_a_snippet_that_is_broken_at_a_restart_keeps_its_name() {
    let snippet = "(site) {\n{args[0]}.example.org {\nreverse_proxy a:80\n}\n}\n";
    let fixture = ProxyFixture::new(&[
        ("Caddyfile", "import snippets\nimport site a\n"),
        ("snippets", snippet),
    ]);
    for _ in 0..3 {
        assert_eq!(names_of_one_run(&fixture).await, "a");
        fixture.write("snippets", "}\n");
    }
}

#[tokio::test]
async fn the_stored_sites_of_one_path_are_kept_apart_by_their_domains() {
    let mut fixture = ProxyFixture::new(&[("a.conf", "server { server_name a.*; }\n")]);
    for is_missing in [false, true] {
        if is_missing {
            fs::remove_dir_all(fixture.path("")).unwrap();
        }
        for domain in ["one.test", "two.test"] {
            fixture.settings.domains = vec![domain.parse().unwrap()];
            assert_eq!(names_of_one_run(&fixture).await, format!("a.{domain}"));
        }
    }
}

#[tokio::test]
async fn a_site_whose_variables_are_missing_at_a_restart_keeps_its_name() {
    let mut fixture = ProxyFixture::new(&[
        ("Caddyfile", "{$SITE} {\nreverse_proxy a:80\n}\n"),
        ("../env", "SITE=a.example.org\n"),
    ]);
    fixture.settings.env_files = vec![fixture.path("../env")];
    names_of_one_run(&fixture).await;
    fs::remove_file(fixture.path("../env")).unwrap();
    assert_eq!(names_of_one_run(&fixture).await, "a");
}

#[tokio::test]
async fn a_stored_site_can_be_removed_while_another_file_is_broken() {
    let fixture = ProxyFixture::new(&[
        ("sites-enabled/a", NGINX_A),
        ("sites-enabled/b", "-> ../b"),
        ("b", NGINX_B),
    ]);
    names_of_one_run(&fixture).await;
    fixture.write("sites-enabled/a", "}\n");
    let mut server = TestServer::start(&fixture).await;
    assert_eq!(server.names(), "a b");

    fs::remove_file(fixture.path("sites-enabled/b")).unwrap();
    while server.names() == "a b" {
        server.task.reader.wait_for_change().await;
        server.scan().await;
    }
    assert_eq!(server.names(), "a");
}

#[tokio::test]
async fn a_stored_site_follows_the_address_of_the_host() {
    let fixture = ProxyFixture::new(&[("a.conf", NGINX_A)]);
    names_of_one_run(&fixture).await;
    fixture.write("a.conf", "}\n");
    let mut server = TestServer::start(&fixture).await;

    let moved: IpAddr = [192, 168, 1, 99].into();
    server.usual.send_replace(vec![moved]);
    server.task.reader.request_search();
    server.scan().await;
    let rows = server.rows.lock();
    let values: Vec<_> = rows.values().flatten().map(|row| &row.rdata).collect();
    assert_eq!(values, [&moved.into()]);
}

#[tokio::test]
async fn the_sites_of_a_broken_path_stay_when_the_list_of_paths_changes() {
    let mut fixture = ProxyFixture::new(&[("a.conf", NGINX_A), ("../other/b.conf", NGINX_B)]);
    let [first, second] = ["", "../other"].map(|tail| fixture.path(tail));
    fixture.settings.paths = vec![first.clone()];
    names_of_one_run(&fixture).await;
    fixture.write("a.conf", "}\n");
    fixture.settings.paths = vec![first.clone(), second.clone()];
    assert_eq!(names_of_one_run(&fixture).await, "a b");

    // A reload pairs the directive with one that has never had this path.
    fixture.settings.paths = vec![second];
    let predecessor = TestServer::start(&fixture).await;
    fixture.settings.paths = vec![first];
    let server = TestServer::start_after(Some(&predecessor), &fixture).await;
    assert_eq!(server.names(), "a");
}

#[tokio::test]
async fn a_reload_keeps_the_sites_of_a_broken_file_unless_it_changes_their_domain() {
    let mut fixture = ProxyFixture::new(&[("a.conf", "server { server_name a.*; }\n")]);
    fixture.settings.domains = vec!["one.test".parse().unwrap()];
    let predecessor = TestServer::start(&fixture).await;
    fixture.write("a.conf", "}\n");
    for (domain, expected) in [("one.test", "a.one.test"), ("two.test", "")] {
        fixture.settings.domains = vec![domain.parse().unwrap()];
        let server = TestServer::start_after(Some(&predecessor), &fixture).await;
        assert_eq!(server.names(), expected);
    }
}

/// A task with its inventory and its store, whose scans the test starts.
struct TestServer {
    task: ProxyTask,
    tasks: Tasks,
    usual: watch::Sender<Vec<IpAddr>>,
    rows: Arc<Mutex<BTreeMap<RecordSource, Vec<RecordRow>>>>,
}

impl TestServer {
    /// Starts with what the last server has stored, and scans once.
    async fn start(fixture: &ProxyFixture) -> Self {
        Self::start_after(None, fixture).await
    }

    async fn start_after(predecessor: Option<&Self>, fixture: &ProxyFixture) -> Self {
        let reader = fixture.settings.reader_settings();
        let settings = inventory_settings::<ProxyNames>(&reader);
        let layers = [ITEM_SETTINGS.any_depth, ITEM_SETTINGS.one_label];
        fs::create_dir_all(fixture.path("../state")).unwrap();
        let directory = StateDirectory::new(Some(fixture.path("../state")));

        let tasks = Tasks::default();
        let (batches, mut received) = mpsc::channel::<RecordChangeBatch>(1);
        let rows = Arc::new(Mutex::new(BTreeMap::new()));
        let table = Arc::clone(&rows);
        tasks.spawn(async move {
            while let Some(batch) = received.recv().await {
                let changes = batch.changes.into_iter();
                table
                    .lock()
                    .extend(changes.map(|change| (change.source, change.rows)));
                batch.published.into_iter().for_each(|done| done());
            }
        });
        let inventory = Inventory::spawn(settings, &layers, batches, &tasks);
        let predecessor = predecessor.map(|server| &server.task.inventory);
        inventory
            .take_over(predecessor, &directory, &tasks)
            .await
            .unwrap();

        let usual = watch::Sender::new(vec![[192, 168, 1, 10].into()]);
        let addresses = SiteAddresses {
            usual: usual.subscribe(),
            own: [usual.subscribe(), usual.subscribe()],
            policy: AddressPolicy::of_host(&HostAddresses::detected(), false),
        };
        let mut server = Self {
            task: ProxyTask::new(inventory, reader, ITEM_SETTINGS, addresses),
            tasks,
            usual,
            rows,
        };
        server.scan().await;
        server
    }

    async fn scan(&mut self) {
        self.task.scan_and_report().await.unwrap();
        self.task.inventory.served().await;
    }

    /// Returns the sorted names that are not held, without the domain `example.org`.
    fn names(&self) -> String {
        let rows = self.rows.lock();
        let mut names: Vec<_> = rows
            .values()
            .flatten()
            .filter(|row| row.is_active())
            .map(|row| row.owner.to_string().replace(".example.org", ""))
            .map(|name| name.trim_end_matches('.').to_owned())
            .collect();
        names.sort();
        names.join(" ")
    }

    async fn stop(self) {
        self.tasks.cancel();
        self.tasks.wait().await;
    }
}

async fn names_of_one_run(fixture: &ProxyFixture) -> String {
    let server = TestServer::start(fixture).await;
    let names = server.names();
    server.stop().await;
    names
}
