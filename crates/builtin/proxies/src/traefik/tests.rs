use std::fs;
use std::net::IpAddr;
use std::os::unix::fs::symlink;
use std::time::Duration;

use portolan_sites::AddressPolicy;
use portolan_source::Inventory;
use portolan_table::{LoadState, TableLayerId};
use tokio::sync::watch;

use super::fixture::{RunningTask, TraefikFixture};
use super::*;
use crate::environment::EnvVariables;
use crate::task::{ProxyTask, SiteAddresses};

/// The inputs of a task that do not come from the configuration.
struct TraefikTaskInputs {
    variables: EnvVariables,
    host_ips: watch::Receiver<Vec<IpAddr>>,
}

#[tokio::test]
async fn all_files_come_in_the_first_batch() {
    let mut fixture = TraefikFixture::new();
    fixture.write("d/a.yml", &rule("a"));
    fixture.write("d/b.yaml", &rule("b"));
    fixture.write(
        "d/c.toml",
        "[http.routers.r]\nrule = \"Host(`c.example`)\"\n",
    );
    for passed_over in [
        "d/x.json",
        "d/.x.yml",
        "d/x.yml~",
        "d/middleware.yml",
        "d/.sub/x.yml",
    ] {
        fixture.write(passed_over, &rule("x"));
    }
    let mut traefik = fixture.start(fixture.config());
    let batch = traefik.batch().await.expect("the first batch");
    assert!(
        *traefik.handle.inventory.load_state().borrow() < LoadState::Partial,
        "not before it is published"
    );
    batch.published.expect("wants to know")();
    assert!(*traefik.handle.inventory.load_state().borrow() >= LoadState::Partial);
    let rows: Vec<String> = batch
        .changes
        .iter()
        .flat_map(|change| &change.rows)
        .map(|row| format!("{} {} {:?}", row.owner, row.ttl, row.rdata))
        .collect();
    assert_eq!(
        rows,
        [
            "a.example. 60 A(192.0.2.1)",
            "a.example. 60 Aaaa(2001:db8::1)",
            "b.example. 60 A(192.0.2.1)",
            "b.example. 60 Aaaa(2001:db8::1)",
            "c.example. 60 A(192.0.2.1)",
            "c.example. 60 Aaaa(2001:db8::1)",
        ]
    );
    assert_eq!(
        fixture.value("coredns_traefik_externals_records_total"),
        3.0
    );
    assert_eq!(
        fixture.value("coredns_traefik_externals_reloads_total"),
        1.0
    );
}

#[tokio::test]
async fn names_follow_the_address_of_the_host() {
    let mut fixture = TraefikFixture::new();
    fixture.write("d/a.yml", &rule("a"));
    let (host, host_ips) = watch::channel(Vec::new());
    let mut traefik = fixture.start_with(
        fixture.config(),
        TraefikTaskInputs {
            host_ips,
            ..inputs()
        },
    );
    traefik.first().await;
    for address in ["192.0.2.8", "2001:db8::8"] {
        let address: IpAddr = address.parse().unwrap();
        host.send_replace(vec![address]);
        let mut batch = traefik.batch().await.expect("a batch");
        batch.published.take().expect("wants to know")();
        let data: Vec<_> = batch
            .changes
            .iter()
            .flat_map(|change| &change.rows)
            .map(|row| row.rdata.clone())
            .collect();
        assert_eq!(data, [address.into()]);
    }
}

#[tokio::test]
async fn names_are_incomplete_until_the_host_has_an_address() {
    let mut fixture = TraefikFixture::new();
    fixture.write("d/a.yml", &rule("a"));
    let (host, host_ips) = watch::channel(Vec::new());
    let mut traefik = fixture.start_with(
        fixture.config(),
        TraefikTaskInputs {
            host_ips,
            ..inputs()
        },
    );
    traefik.first().await;
    assert!(*traefik.handle.inventory.load_state().borrow() < LoadState::Complete);
    host.send_replace(vec![[192, 0, 2, 8].into()]);
    assert_eq!(traefik.next().await, [("a.yml", "a.example.")]);
    assert!(*traefik.handle.inventory.load_state().borrow() >= LoadState::Complete);
}

#[tokio::test]
async fn a_directory_without_names_is_complete_without_an_address() {
    let mut fixture = TraefikFixture::new();
    fixture.write("d/.keep", "");
    let host_ips = watch::channel(Vec::new()).1;
    let mut traefik = fixture.start_with(
        fixture.config(),
        TraefikTaskInputs {
            host_ips,
            ..inputs()
        },
    );
    traefik.first().await;
    assert!(*traefik.handle.inventory.load_state().borrow() >= LoadState::Complete);
}

#[tokio::test]
async fn names_are_incomplete_until_the_variables_are_read() {
    let mut fixture = TraefikFixture::new();
    fixture.write("d/a.yml", &rule("a"));
    let mut traefik = fixture.start(TraefikExternals {
        env_files: vec![fixture.path("env")],
        ..fixture.config()
    });
    traefik.first().await;
    assert!(*traefik.handle.inventory.load_state().borrow() < LoadState::Complete);
    fixture.write("env", "A=b\n");
    traefik.next().await;
    assert!(*traefik.handle.inventory.load_state().borrow() >= LoadState::Complete);
}

#[tokio::test]
async fn a_directory_that_appears_late_is_read() {
    let mut fixture = TraefikFixture::new();
    let mut traefik = fixture.start(fixture.config());
    assert_eq!(traefik.first().await, []);
    fixture.write("d/a.yml", &rule("a"));
    assert_eq!(traefik.next().await, [("a.yml", "a.example.")]);
}

#[tokio::test]
async fn a_rewrite_is_seen_within_a_second_by_rename_and_in_place() {
    let mut fixture = TraefikFixture::new();
    fixture.write("d/a.yml", &rule("a"));
    let mut traefik = fixture.start(fixture.config());
    traefik.first().await;
    fixture.write("d/a.yml", &rule("b"));
    assert_eq!(traefik.next().await, [("a.yml", "b.example.")]);
    fixture.write("d/.new", &rule("c"));
    fs::rename(fixture.path("d/.new"), fixture.path("d/a.yml")).unwrap();
    assert_eq!(traefik.next().await, [("a.yml", "c.example.")]);
}

#[tokio::test]
async fn a_file_that_cannot_be_parsed_keeps_its_names_and_others_still_update() {
    let mut fixture = TraefikFixture::new();
    fixture.write("d/a.yml", &rule("a"));
    fixture.write("d/b.yml", &rule("b"));
    let mut traefik = fixture.start(fixture.config());
    traefik.first().await;
    fixture.write("d/a.yml", "http:\n  routers: [\n");
    fixture.write("d/b.yml", &rule("c"));
    assert_eq!(traefik.next().await, [("b.yml", "c.example.")]);
    traefik.assert_no_batch(Duration::from_millis(600)).await;
    assert_eq!(
        fixture.value("coredns_traefik_externals_parse_errors_total"),
        1.0
    );
    assert_eq!(
        fixture.value("coredns_traefik_externals_records_total"),
        2.0
    );
    fixture.write("d/a.yml", &rule("d"));
    assert_eq!(traefik.next().await, [("a.yml", "d.example.")]);
}

#[tokio::test]
async fn a_file_that_is_half_written_keeps_its_names() {
    let mut fixture = TraefikFixture::new();
    fixture.write("d/a.yml", &rule("a"));
    let mut traefik = fixture.start(fixture.config());
    traefik.first().await;
    fixture.write(
        "d/a.yml",
        "http:\n  routers:\n    r:\n      rule: \"Host(`b.ex",
    );
    traefik.assert_no_batch(Duration::from_millis(1000)).await;
    fixture.write("d/a.yml", &rule("b"));
    assert_eq!(traefik.next().await, [("a.yml", "b.example.")]);
}

#[tokio::test]
async fn a_file_beyond_the_bound_keeps_its_names() {
    let mut fixture = TraefikFixture::new();
    fixture.write("d/a.yml", &rule("a"));
    let mut traefik = fixture.start(fixture.config());
    traefik.first().await;
    fixture.write("d/a.yml", &format!("{}{}", rule("b"), "#".repeat(1 << 20)));
    traefik.assert_no_batch(Duration::from_millis(600)).await;
    assert_eq!(
        fixture.value("coredns_traefik_externals_parse_errors_total"),
        1.0
    );
}

#[tokio::test]
async fn a_removed_file_loses_its_names_after_a_grace() {
    let mut fixture = TraefikFixture::new();
    fixture.write("d/a.yml", &rule("a"));
    fixture.write("d/b.yml", &rule("b"));
    let mut traefik = fixture.start(fixture.config());
    traefik.first().await;
    fs::remove_file(fixture.path("d/a.yml")).unwrap();
    traefik.assert_no_batch(Duration::from_millis(1500)).await;
    assert_eq!(traefik.next().await, [("a.yml", "")]);
    assert_eq!(
        fixture.value("coredns_traefik_externals_records_total"),
        1.0
    );
}

#[tokio::test]
async fn a_config_map_is_followed_from_version_to_version() {
    let mut fixture = TraefikFixture::new();
    fixture.write("d/..v1/a.yml", &rule("a"));
    symlink("..v1", fixture.path("d/..data")).unwrap();
    symlink("..data/a.yml", fixture.path("d/a.yml")).unwrap();
    let mut traefik = fixture.start(fixture.config());
    assert_eq!(traefik.first().await, [("a.yml", "a.example.")]);
    fixture.write("d/..v2/a.yml", &rule("b"));
    symlink("..v2", fixture.path("d/..data_tmp")).unwrap();
    fs::rename(fixture.path("d/..data_tmp"), fixture.path("d/..data")).unwrap();
    assert_eq!(traefik.next().await, [("a.yml", "b.example.")]);
}

#[tokio::test]
async fn variables_come_from_the_process_and_from_a_file() {
    let mut fixture = TraefikFixture::new();
    fixture.write("d/a.yml", &templated(&["OWN", "BOTH", "FILE"]));
    fixture.write("env", "FILE=file\nBOTH=file\nUNSET=file\n");
    let mut config = fixture.config();
    config.env_files = vec![fixture.path("env")];
    let variables = variables(&[("OWN", "own"), ("BOTH", "own"), ("FILE", "")]);
    let mut traefik = fixture.start_with(
        config,
        TraefikTaskInputs {
            variables,
            ..inputs()
        },
    );
    assert_eq!(
        traefik.first().await,
        [("a.yml", "own.example. file.example.")]
    );
}

#[tokio::test]
async fn env_files_are_merged_and_later_ones_override() {
    let mut fixture = TraefikFixture::new();
    fixture.write("d/a.yml", &templated(&["A", "B", "C", "D"]));
    fixture.write("2", "A=a2\nB=b2\n");
    fixture.write("1", "B=b1\nC=c1\n");
    fixture.write("e/.env", "D=d-$C\n");
    fixture.write("e/env.bak", "D=no\n");
    let mut config = fixture.config();
    config.env_files = ["2", "1", "e/.env*"].map(|tail| fixture.path(tail)).into();
    let mut traefik = fixture.start(config);
    assert_eq!(
        traefik.first().await,
        [("a.yml", "a2.example. b1.example. c1.example. d-c1.example.")]
    );
    fixture.write("2", "A=a3\nB=b3\n");
    assert_eq!(
        traefik.next().await,
        [("a.yml", "a3.example. b1.example. c1.example. d-c1.example.")]
    );
}

#[tokio::test]
async fn subdirectories_are_searched_and_monitored() {
    let mut fixture = TraefikFixture::new();
    fixture.write("d/nas/A.YML", &rule("a"));
    fs::create_dir_all(fixture.path("d/tv/new")).unwrap();
    let mut traefik = fixture.start(fixture.config());
    assert_eq!(traefik.first().await, [("nas/A.YML", "a.example.")]);
    fixture.write("d/tv/new/b.yml", &rule("b"));
    assert_eq!(traefik.next().await, [("tv/new/b.yml", "b.example.")]);
    fs::remove_dir_all(fixture.path("d/nas")).unwrap();
    traefik.assert_no_batch(Duration::from_millis(1500)).await;
    assert_eq!(traefik.next().await, [("nas/A.YML", "")]);
}

#[tokio::test]
async fn a_change_of_an_env_file_is_seen_within_a_second() {
    let mut fixture = TraefikFixture::new();
    fixture.write("d/a.yml", &templated(&["A"]));
    fixture.write("d/b.yml", &rule("b"));
    let mut config = fixture.config();
    config.env_files = vec![fixture.path("env")];
    let mut traefik = fixture.start(config);
    assert_eq!(traefik.first().await, [("b.yml", "b.example.")]);
    assert_eq!(fixture.value("portolan_traefik_externals_bad_routers"), 1.0);
    fixture.write("env", "A=one\n");
    assert_eq!(traefik.next().await, [("a.yml", "one.example.")]);
    assert_eq!(fixture.value("portolan_traefik_externals_bad_routers"), 0.0);
    fixture.write("env", "A=two # now\n");
    assert_eq!(traefik.next().await, [("a.yml", "two.example.")]);
    fs::remove_file(fixture.path("env")).unwrap();
    traefik.assert_no_batch(Duration::from_millis(1000)).await;
}

#[tokio::test]
async fn a_touched_file_changes_nothing() {
    let mut fixture = TraefikFixture::new();
    fixture.write("d/a.yml", &rule("a"));
    let mut traefik = fixture.start(fixture.config());
    traefik.first().await;
    fixture.write("d/a.yml", &rule("a"));
    traefik.assert_no_batch(Duration::from_millis(600)).await;
    fixture.write(
        "d/a.yml",
        &format!("# other text, same names\n{}", rule("a")),
    );
    traefik.assert_no_batch(Duration::from_millis(600)).await;
}

#[tokio::test]
async fn no_more_files_are_read_than_the_bound() {
    let mut fixture = TraefikFixture::new();
    for n in 0..=MAX_FILES {
        fixture.write(&format!("d/{n:04}.yml"), &rule(&format!("n{n}")));
    }
    let mut traefik = fixture.start(fixture.config());
    // Reading this many files takes long on a busy machine.
    let batch = traefik.batch_within(Duration::from_mins(1)).await;
    assert_eq!(batch.expect("the first batch").changes.len(), MAX_FILES);
}

#[tokio::test]
async fn the_metrics_of_a_task_are_removed_when_it_ends() {
    let mut fixture = TraefikFixture::new();
    fixture.write("d/a.yml", &rule("a"));
    let mut one = fixture.start(fixture.config());
    let mut two = fixture.start(fixture.config());
    one.first().await;
    two.first().await;
    assert_eq!(
        fixture.value("coredns_traefik_externals_records_total"),
        2.0
    );
    one.tasks.cancel();
    one.tasks.wait().await;
    assert_eq!(
        fixture.value("coredns_traefik_externals_records_total"),
        1.0
    );
}

impl TraefikFixture {
    /// Returns a configuration that polls only once a minute, so that tests depend on
    /// notifications.
    fn config(&self) -> TraefikExternals {
        TraefikExternals {
            reload: Duration::from_secs(60),
            directory: self.path("d"),
            ..TraefikExternals::default()
        }
    }

    fn start(&self, config: TraefikExternals) -> RunningTask {
        self.start_with(config, inputs())
    }

    fn start_with(&self, config: TraefikExternals, inputs: TraefikTaskInputs) -> RunningTask {
        self.spawn("d", |changes, tasks| {
            let layers = [TableLayerId(1), TableLayerId(2)];
            let (settings, mut reader, items) =
                config.task_settings(layers[0], layers[1], &self.metrics);
            reader.variables = inputs.variables;
            let inventory = Inventory::spawn(settings, &layers, changes, tasks);
            let addresses = SiteAddresses {
                usual: inputs.host_ips,
                own: std::array::from_fn(|_| watch::channel(Vec::new()).1),
                policy: AddressPolicy::of_host(&config.host, true),
            };
            ProxyTask::new(inventory, reader, items, addresses).spawn(tasks)
        })
    }

    /// Returns the value of a gauge or counter without labels.
    fn value(&self, name: &str) -> f64 {
        let families = self.registry.gather();
        let family = families
            .iter()
            .find(|family| family.name() == name)
            .unwrap();
        let metric = family.get_metric().first().unwrap();
        metric.get_gauge().get_value() + metric.get_counter().get_value()
    }
}

/// Returns inputs with two fixed addresses and no variables.
fn inputs() -> TraefikTaskInputs {
    let addresses = vec!["192.0.2.1".parse().unwrap(), "2001:db8::1".parse().unwrap()];
    TraefikTaskInputs {
        variables: EnvVariables::new(),
        host_ips: watch::channel(addresses).1,
    }
}

/// Returns a file with one router for the name `<label>.example`.
fn rule(label: &str) -> String {
    format!("http:\n  routers:\n    r:\n      rule: Host(`{label}.example`)\n")
}

/// Returns a file with one router for each variable.
fn templated(variables: &[&str]) -> String {
    let routers: String = variables
        .iter()
        .map(|name| format!("    {name}: {{ rule: 'Host(`{{{{env \"{name}\"}}}}.example`)' }}\n"))
        .collect();
    format!("http:\n  routers:\n{routers}")
}

fn variables(pairs: &[(&str, &str)]) -> EnvVariables {
    pairs
        .iter()
        .map(|&(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}
