use std::fs;
use std::os::unix::fs::symlink;
use std::time::Duration;

use portolan_corefile::position::{Located, SourcePosition};
use portolan_table::LoadState;

use super::*;
use crate::fixture;
use crate::fixture::{BATCH_TIMEOUT, RunningTask};

type HostsFixture = fixture::FilesFixture<HostsMetrics>;

#[tokio::test]
async fn all_files_and_lines_come_in_the_first_batch() {
    let mut fixture = HostsFixture::new();
    fixture.write("a", "192.0.2.1 a.example.org\n");
    fixture.write("b", "192.0.2.2 b.example.org\n");
    let mut config = fixture.config(&["a", "b", "none"]);
    config.inline = vec![Located::new(
        "192.0.2.3 c.example.org".to_owned(),
        &SourcePosition::start_of("Corefile"),
    )];
    let mut hosts = fixture.start(config);
    let batch = hosts.batch().await.expect("the first batch");
    assert_eq!(batch.large_changes.len(), 3);
    assert_eq!(
        batch.large_changes.last().map(|change| &change.source),
        Some(&RecordSource::config())
    );
    assert!(
        *hosts.handle.state.borrow() < LoadState::Partial,
        "not before it is published"
    );
    batch.published.expect("wants to know")();
    assert!(*hosts.handle.state.borrow() >= LoadState::Partial);
}

#[tokio::test]
async fn the_task_becomes_ready_without_any_file() {
    let fixture = HostsFixture::new();
    let mut hosts = fixture.start(fixture.config(&["none"]));
    hosts.first().await;
    assert!(*hosts.handle.state.borrow() >= LoadState::Partial);
}

#[tokio::test]
async fn a_change_is_seen_within_a_second() {
    let mut fixture = HostsFixture::new();
    fixture.write("hosts", "192.0.2.1 a.example.org\n");
    let mut hosts = fixture.start(fixture.config(&["hosts"]));
    hosts.first().await;
    fixture.write("hosts", "192.0.2.1 b.example.org\n");
    assert_eq!(hosts.next().await, [("hosts", "b.example.org.")]);
}

#[tokio::test]
async fn a_change_right_after_the_first_batch_is_not_missed() {
    let mut fixture = HostsFixture::new();
    fixture.write("hosts", "192.0.2.1 a.example.org\n");
    let mut hosts = fixture.start(fixture.config(&["hosts"]));
    hosts.batch().await.expect("the first batch");
    fixture.write("hosts", "192.0.2.1 b.example.org\n");
    assert_eq!(hosts.next().await, [("hosts", "b.example.org.")]);
}

#[tokio::test]
async fn polling_alone_finds_a_change() {
    let mut fixture = HostsFixture::new();
    fixture.write("hosts", "192.0.2.1 a.example.org\n");
    let mut config = fixture.config(&["hosts"]);
    config.notify = false;
    config.reload = Some(Duration::from_millis(100));
    let mut hosts = fixture.start(config);
    hosts.first().await;
    fixture.write("hosts", "192.0.2.1 bb.example.org\n");
    assert_eq!(hosts.next().await, [("hosts", "bb.example.org.")]);
}

#[tokio::test]
async fn without_reload_changes_are_ignored() {
    let mut fixture = HostsFixture::new();
    fixture.write("hosts", "192.0.2.1 a.example.org\n");
    let mut config = fixture.config(&["hosts"]);
    config.reload = None;
    let mut hosts = fixture.start(config);
    hosts.first().await;
    fixture.write("hosts", "192.0.2.1 bb.example.org\n");
    hosts.assert_no_batch(Duration::from_millis(700)).await;
}

#[tokio::test]
async fn repeated_replacements_by_rename_are_detected() {
    let mut fixture = HostsFixture::new();
    fixture.write("hosts", "192.0.2.1 a.example.org\n");
    let mut hosts = fixture.start(fixture.config(&["hosts"]));
    hosts.first().await;
    for name in ["b", "c", "d"] {
        fixture.write("next", &format!("192.0.2.1 {name}.example.org\n"));
        fixture.rename("next", "hosts");
        let owner = format!("{name}.example.org.");
        assert_eq!(hosts.next().await, [("hosts", owner.as_str())]);
    }
}

#[tokio::test]
async fn a_truncated_file_keeps_its_rows_until_it_is_written() {
    let mut fixture = HostsFixture::new();
    fixture.write("hosts", "192.0.2.1 a.example.org\n");
    let mut hosts = fixture.start(fixture.config(&["hosts"]));
    hosts.first().await;
    fixture.write("hosts", "");
    hosts.assert_no_batch(Duration::from_millis(1000)).await;
    fixture.write("hosts", "192.0.2.1 b.example.org\n");
    assert_eq!(hosts.next().await, [("hosts", "b.example.org.")]);
}

#[tokio::test]
async fn a_file_that_stays_empty_loses_its_rows() {
    let mut fixture = HostsFixture::new();
    fixture.write("hosts", "192.0.2.1 a.example.org\n");
    let mut hosts = fixture.start(fixture.config(&["hosts"]));
    hosts.first().await;
    fixture.write("hosts", "");
    hosts.assert_no_batch(Duration::from_millis(1500)).await;
    assert_eq!(hosts.next().await, [("hosts", "")]);
}

#[tokio::test]
async fn a_half_written_file_keeps_its_rows_until_it_is_complete() {
    let mut fixture = HostsFixture::new();
    fixture.write("hosts", "192.0.2.1 a.example.org\n");
    let mut hosts = fixture.start(fixture.config(&["hosts"]));
    hosts.first().await;
    fixture.write("hosts", "192.0.2.1 a.example.org\n192.0.2.2 b.exa");
    hosts.assert_no_batch(Duration::from_millis(300)).await;
    fixture.write("hosts", "192.0.2.2 b.example.org\n");
    assert_eq!(hosts.next().await, [("hosts", "b.example.org.")]);
}

#[tokio::test]
async fn a_file_without_a_final_line_feed_is_loaded_within_a_second() {
    let mut fixture = HostsFixture::new();
    fixture.write("hosts", "192.0.2.1 a.example.org\n");
    let mut hosts = fixture.start(fixture.config(&["hosts"]));
    hosts.first().await;
    fixture.write("hosts", "192.0.2.2 bb.example.org");
    assert_eq!(hosts.next().await, [("hosts", "bb.example.org.")]);
}

#[tokio::test]
async fn a_vanished_file_keeps_its_rows_and_is_followed_when_it_returns() {
    let mut fixture = HostsFixture::new();
    fixture.write("hosts", "192.0.2.1 a.example.org\n");
    let mut hosts = fixture.start(fixture.config(&["hosts"]));
    hosts.first().await;
    fixture.remove("hosts");
    hosts.assert_no_batch(Duration::from_millis(2600)).await;
    fixture.write("hosts", "192.0.2.1 b.example.org\n");
    assert_eq!(hosts.next().await, [("hosts", "b.example.org.")]);
}

#[tokio::test]
async fn an_unreadable_file_keeps_its_rows() {
    let mut fixture = HostsFixture::new();
    fixture.write("hosts", "192.0.2.1 a.example.org\n");
    let mut hosts = fixture.start(fixture.config(&["hosts"]));
    hosts.first().await;
    fixture.remove("hosts");
    // A symlink loop is an error for every user, including root.
    symlink("hosts", fixture.path("hosts")).unwrap();
    hosts.assert_no_batch(Duration::from_millis(2600)).await;
}

#[tokio::test]
async fn added_and_removed_files_of_a_directory_are_detected() {
    let mut fixture = HostsFixture::new();
    fixture.write("d/one", "192.0.2.1 one.example.org\n");
    let mut hosts = fixture.start(fixture.config(&["d"]));
    hosts.first().await;
    fixture.write("d/two", "192.0.2.2 two.example.org\n");
    assert_eq!(hosts.next().await, [("d/two", "two.example.org.")]);
    fixture.write("d/.hidden", "192.0.2.3 no.example.org\n");
    fixture.write("d/two~", "192.0.2.3 no.example.org\n");
    hosts.assert_no_batch(Duration::from_millis(500)).await;
    fixture.remove("d/one");
    hosts.assert_no_batch(Duration::from_millis(1500)).await;
    assert_eq!(hosts.next().await, [("d/one", "")]);
    assert_eq!(fixture.labels(), [fixture.text("d/two")]);
}

#[tokio::test]
async fn new_matches_of_a_pattern_are_detected() {
    let mut fixture = HostsFixture::new();
    fixture.write("d/one.hosts", "192.0.2.1 one.example.org\n");
    fixture.write("d/one.txt", "192.0.2.1 no.example.org\n");
    let mut hosts = fixture.start(fixture.config(&["d/*.hosts"]));
    assert_eq!(hosts.first().await, [("d/one.hosts", "one.example.org.")]);
    fixture.write("d/two.hosts", "192.0.2.2 two.example.org\n");
    assert_eq!(hosts.next().await, [("d/two.hosts", "two.example.org.")]);
}

#[tokio::test]
async fn a_removed_directory_keeps_its_rows() {
    let mut fixture = HostsFixture::new();
    fixture.write("d/one", "192.0.2.1 one.example.org\n");
    let mut hosts = fixture.start(fixture.config(&["d"]));
    hosts.first().await;
    fs::remove_dir_all(fixture.path("d")).unwrap();
    hosts.assert_no_batch(Duration::from_millis(2600)).await;
    fixture.write("d/one", "192.0.2.1 uno.example.org\n");
    assert_eq!(hosts.next().await, [("d/one", "uno.example.org.")]);
}

#[tokio::test]
async fn a_config_map_is_swapped_atomically() {
    let mut fixture = HostsFixture::new();
    fixture.write("c/..v1/a", "192.0.2.1 a1.example.org\n");
    fixture.write("c/..v1/b", "192.0.2.2 b1.example.org\n");
    symlink("..v1", fixture.path("c/..data")).unwrap();
    symlink("..data/a", fixture.path("c/a")).unwrap();
    symlink("..data/b", fixture.path("c/b")).unwrap();
    let mut hosts = fixture.start(fixture.config(&["c"]));
    assert_eq!(
        hosts.first().await,
        [("c/a", "a1.example.org."), ("c/b", "b1.example.org.")]
    );
    for version in [2, 3] {
        let dir = format!("c/..v{version}");
        let a = format!("a{version}");
        let b = format!("b{version}");
        fixture.write(&format!("{dir}/a"), &format!("192.0.2.1 {a}.example.org\n"));
        fixture.write(&format!("{dir}/b"), &format!("192.0.2.2 {b}.example.org\n"));
        symlink(format!("..v{version}"), fixture.path("c/..tmp")).unwrap();
        fixture.rename("c/..tmp", "c/..data");
        let a = format!("{a}.example.org.");
        let b = format!("{b}.example.org.");
        assert_eq!(
            hosts.next().await,
            [("c/a", a.as_str()), ("c/b", b.as_str())]
        );
    }
}

#[tokio::test]
async fn changes_to_the_target_of_a_symlink_are_detected() {
    let mut fixture = HostsFixture::new();
    fixture.write("real/hosts", "192.0.2.1 a.example.org\n");
    symlink("real/hosts", fixture.path("hosts")).unwrap();
    let mut hosts = fixture.start(fixture.config(&["hosts"]));
    hosts.first().await;
    fixture.write("real/hosts", "192.0.2.1 b.example.org\n");
    assert_eq!(hosts.next().await, [("hosts", "b.example.org.")]);
}

#[tokio::test]
async fn a_directory_that_appears_late_is_followed() {
    let mut fixture = HostsFixture::new();
    let mut hosts = fixture.start(fixture.config(&["x/y/d"]));
    hosts.first().await;
    fixture.write("x/y/d/one", "192.0.2.1 one.example.org\n");
    assert_eq!(hosts.next().await, [("x/y/d/one", "one.example.org.")]);
    fixture.write("x/y/d/two", "192.0.2.2 two.example.org\n");
    assert_eq!(hosts.next().await, [("x/y/d/two", "two.example.org.")]);
}

#[tokio::test]
async fn a_touched_file_is_no_change() {
    let mut fixture = HostsFixture::new();
    fixture.write("hosts", "192.0.2.1 a.example.org\n");
    let mut hosts = fixture.start(fixture.config(&["hosts"]));
    hosts.first().await;
    fixture.write("hosts", "192.0.2.1 a.example.org\n");
    hosts.assert_no_batch(Duration::from_millis(700)).await;
}

#[tokio::test]
async fn files_are_counted_until_the_task_ends() {
    let mut fixture = HostsFixture::new();
    fixture.write("hosts", "192.0.2.1 a.example.org b.example.org\nnonsense\n");
    let mut hosts = fixture.start(fixture.config(&["hosts"]));
    hosts.first().await;
    let path = fixture.text("hosts");
    assert_eq!(fixture.value("coredns_hosts_entries", &path), Some(4.0));
    assert_eq!(fixture.value("portolan_hosts_bad_lines", &path), Some(1.0));
    let modified = fixture
        .registry
        .gather()
        .iter()
        .find(|family| family.name() == "coredns_hosts_reload_timestamp_seconds")
        .map(|family| family.get_metric()[0].get_gauge().get_value());
    assert!(modified.unwrap() > 1.0e9);
    hosts.tasks.cancel();
    hosts.tasks.wait().await;
    assert_eq!(fixture.value("coredns_hosts_entries", &path), None);
}

#[tokio::test]
async fn the_task_ends_when_its_channel_is_closed() {
    let mut fixture = HostsFixture::new();
    fixture.write("hosts", "192.0.2.1 a.example.org\n");
    let mut hosts = fixture.start(fixture.config(&["hosts"]));
    hosts.first().await;
    hosts.batches.close();
    fixture.write("hosts", "192.0.2.1 b.example.org\n");
    tokio::time::timeout(BATCH_TIMEOUT, hosts.tasks.wait())
        .await
        .expect("the task ends");
}

impl HostsFixture {
    fn new() -> Self {
        Self::with(HostsMetrics::register)
    }

    #[expect(clippy::needless_pass_by_ref_mut, reason = "it changes the world")]
    fn rename(&mut self, from: &str, to: &str) {
        fs::rename(self.path(from), self.path(to)).unwrap();
    }

    #[expect(clippy::needless_pass_by_ref_mut, reason = "it changes the world")]
    fn remove(&mut self, tail: &str) {
        fs::remove_file(self.path(tail)).unwrap();
    }

    /// Returns a configuration that polls only once a minute, so that tests depend on
    /// notifications.
    fn config(&self, paths: &[&str]) -> HostsFileConfig {
        HostsFileConfig {
            files: paths.iter().map(|tail| self.path(tail)).collect(),
            reload: Some(Duration::from_secs(60)),
            ..HostsFileConfig::default()
        }
    }

    fn start(&self, config: HostsFileConfig) -> RunningTask {
        self.spawn("", |changes, tasks| {
            HostsTask::spawn(
                config.into(),
                TableLayerId(1),
                changes,
                self.families.clone(),
                tasks,
            )
        })
    }

    /// Returns the value of the gauge `name` for a file.
    fn value(&self, name: &str, path: &str) -> Option<f64> {
        let families = self.registry.gather();
        let family = families.iter().find(|family| family.name() == name)?;
        let metric = family
            .get_metric()
            .iter()
            .find(|metric| metric.get_label()[0].value() == path)?;
        Some(metric.get_gauge().get_value())
    }

    /// Returns the files that have a series in `coredns_hosts_entries`.
    fn labels(&self) -> Vec<String> {
        let families = self.registry.gather();
        let family = families
            .iter()
            .find(|family| family.name() == "coredns_hosts_entries")
            .unwrap();
        family
            .get_metric()
            .iter()
            .map(|metric| metric.get_label()[0].value().to_owned())
            .collect()
    }
}
