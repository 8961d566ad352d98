use std::fs;
use std::io::Write as _;
use std::os::unix::fs::symlink;
use std::time::Duration;

use portolan_proto::Rtype;
use portolan_runtime::Tasks;
use tempfile::TempDir;
use tokio::time::timeout;

use super::*;

/// Returns a zone file with the given serial and last address octet.
fn text(serial: u32, address: u8) -> String {
    format!("$TTL 60\n@ SOA ns a {serial} 2 3 4 5\n@ NS ns\nns A 192.0.2.{address}\n")
}

/// A running zone file task with its scratch directory.
struct ZoneTaskFixture {
    dir: TempDir,
    zones: watch::Receiver<ZoneMap>,
    _stop: tokio_util::sync::DropGuard,
}

impl ZoneTaskFixture {
    /// Writes `files` and starts a task, for the file `db` or for the whole directory, depending on
    /// `naming`.
    async fn start(files: &[(&str, &str)], naming: ZoneFileMapping) -> Result<Self, ParseError> {
        let dir = TempDir::new().unwrap();
        for (name, text) in files {
            fs::write(dir.path().join(name), text).unwrap();
        }
        let path = match naming {
            ZoneFileMapping::Fixed(_) => dir.path().join("db"),
            ZoneFileMapping::ByFile(_) => dir.path().to_owned(),
        };
        let config = ZoneFileConfig {
            plugin: "file",
            path: path.to_str().unwrap().to_owned(),
            naming,
            reload: Some(Duration::from_secs(1)),
        };
        let tasks = Tasks::default();
        let zones = ZoneFileTask::start(config, false, &tasks).await?;
        Ok(Self {
            dir,
            zones,
            _stop: tasks.cancel_on_drop(),
        })
    }

    /// Starts a task that loads the file `db` as the zone `a.test`.
    async fn one(files: &[(&str, &str)]) -> Result<Self, ParseError> {
        Self::start(
            files,
            ZoneFileMapping::Fixed(vec!["a.test".parse().unwrap()]),
        )
        .await
    }

    /// Replaces a file by renaming a new one over it, as editors do.
    fn write(&self, name: &str, text: &str) {
        let aside = self.dir.path().join(".aside");
        fs::write(&aside, text).unwrap();
        fs::rename(aside, self.dir.path().join(name)).unwrap();
    }

    /// Returns the serial and the last address octet of a zone, if it is served.
    fn served(&self, apex: &str) -> Option<(u32, u8)> {
        let zones = self.zones.borrow();
        let apex: Name = apex.parse().unwrap();
        let zone = zones.zone(&apex)?;
        let owner = format!("ns.{apex}").parse().unwrap();
        let address = zone
            .rrset(&owner, Rtype::A)?
            .rdata()
            .next()?
            .last()
            .copied()?;
        Some((zone.soa().serial, address))
    }

    /// Waits until `served` returns `expected` for a zone.
    async fn until(&mut self, apex: &str, expected: Option<(u32, u8)>) {
        let served = async {
            while self.served(apex) != expected {
                self.zones.changed().await.unwrap();
            }
        };
        let is_served = timeout(Duration::from_secs(20), served).await.is_ok();
        assert!(is_served, "{:?} is not {expected:?}", self.served(apex));
    }
}

#[tokio::test]
async fn a_valid_change_is_served_and_an_invalid_one_is_not() {
    let mut running = ZoneTaskFixture::one(&[("db", &text(1, 1))]).await.unwrap();
    assert_eq!(running.served("a.test"), Some((1, 1)));
    running.write("db", &text(5, 2));
    running.until("a.test", Some((5, 2))).await;
    // The serial has not increased.
    running.write("db", &text(5, 33));
    running.until("a.test", Some((6, 33))).await;
    running.write("db", &format!("{}x A 192.0.2.256\n", text(9, 4)));
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(running.served("a.test"), Some((6, 33)));
    fs::remove_file(running.dir.path().join("db")).unwrap();
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(running.served("a.test"), Some((6, 33)));
    running.write("db", &text(9, 4));
    running.until("a.test", Some((9, 4))).await;
}

#[tokio::test]
async fn a_missing_file_is_awaited_and_a_parse_error_fails_the_start() {
    let mut running = ZoneTaskFixture::one(&[]).await.unwrap();
    assert_eq!(running.served("a.test"), None);
    running.write("db", &text(1, 1));
    running.until("a.test", Some((1, 1))).await;
    let error = ZoneTaskFixture::one(&[("db", "@ SOA a b 1 2 3 4 x\n")])
        .await
        .err()
        .unwrap();
    assert!(error.to_string().contains("/db:1:19: expected"), "{error}");
}

#[tokio::test]
async fn included_files_are_monitored() {
    let whole = text(1, 1);
    let (top, rest) = whole.rsplit_once("ns A").unwrap();
    let files = [
        ("db", &*format!("{top}$INCLUDE rest\n")),
        ("rest", &*format!("ns A{rest}")),
    ];
    let mut running = ZoneTaskFixture::one(&files).await.unwrap();
    assert_eq!(running.served("a.test"), Some((1, 1)));
    running.write("rest", "ns A 192.0.2.77\n");
    running.until("a.test", Some((2, 77))).await;
}

#[tokio::test]
async fn a_zone_waits_for_the_writer_of_an_included_file() {
    let top = |serial| format!("$TTL 60\n@ SOA ns a {serial} 2 3 4 5\n@ NS ns\n$INCLUDE rest\n");
    let files = [("db", &*top(1)), ("rest", "ns A 192.0.2.1\n")];
    let mut running = ZoneTaskFixture::one(&files).await.unwrap();
    running.write("rest", "ns A 192.0.2.22\n");
    running.until("a.test", Some((2, 22))).await;

    let mut rest = fs::File::create(running.dir.path().join("rest")).unwrap();
    rest.write_all(b"www A 192.0.2.3\n").unwrap();
    running.write("db", &top(9));
    running.zones.mark_unchanged();
    let changed = timeout(Duration::from_millis(1200), running.zones.changed()).await;
    assert!(changed.is_err(), "half of the zone is served");
    rest.write_all(b"ns A 192.0.2.3\n").unwrap();
    drop(rest);
    running.until("a.test", Some((9, 3))).await;
}

#[tokio::test]
async fn a_directory_serves_the_zones_of_its_files() {
    let zone_of = |name: &str| name.strip_prefix("db.")?.parse().ok();
    let files = [
        ("db.a.test", &*text(1, 1)),
        ("db.b.test", "no zone\n"),
        ("db.c.test~", &*text(1, 3)),
        ("notes", "no zone\n"),
    ];
    let naming = ZoneFileMapping::ByFile(Arc::new(zone_of));
    let mut running = ZoneTaskFixture::start(&files, naming).await.unwrap();
    assert_eq!(running.served("a.test"), Some((1, 1)));
    assert_eq!(running.served("c.test"), None);
    running.write("db.b.test", &text(1, 2));
    running.until("b.test", Some((1, 2))).await;
    running.write("db.c.test", &text(1, 3));
    running.until("c.test", Some((1, 3))).await;
    fs::remove_file(running.dir.path().join("db.a.test")).unwrap();
    running.until("a.test", None).await;
    assert_eq!(running.served("b.test"), Some((1, 2)));
}

#[tokio::test]
async fn a_mounted_config_map_is_followed_when_its_link_is_switched() {
    let zone_of = |name: &str| name.strip_prefix("db.")?.parse().ok();
    let naming = ZoneFileMapping::ByFile(Arc::new(zone_of));
    let mut running = ZoneTaskFixture::start(&[], naming).await.unwrap();
    let mounted = running.dir.path().to_owned();
    for (version, address) in [("..1", 1), ("..2", 22)] {
        fs::create_dir(mounted.join(version)).unwrap();
        fs::write(mounted.join(version).join("db.a.test"), text(1, address)).unwrap();
        // As the kubelet does it.
        symlink(version, mounted.join("..data_tmp")).unwrap();
        fs::rename(mounted.join("..data_tmp"), mounted.join("..data")).unwrap();
        if address == 1 {
            symlink("..data/db.a.test", mounted.join("db.a.test")).unwrap();
        }
        let serial = if address == 1 { 1 } else { 2 };
        running.until("a.test", Some((serial, address))).await;
    }
}
