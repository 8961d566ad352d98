use std::fs;
use std::path::Path;
use std::time::Duration;

use portolan_proto::{Rcode, Rtype};
use portolan_runtime::Tasks;
use portolan_server::{SourceStartupProgress, UpdateHandler as _, UpdateRequest};
use tempfile::TempDir;
use tokio::task::JoinSet;

use super::*;
use crate::limits::{MAX_DELETIONS, MAX_REFUSALS};
use crate::rights::{AllowRule, AllowedNames};
use crate::testing::{SEED, apex, message, name, text};

const SAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/records-v1.redb");

/// The service with one active server block.
struct TestService {
    service: DynupdateService,
    active: DynupdatePlan,
    zones: Arc<DynamicZones>,
}

impl TestService {
    async fn start(state: Option<&Path>, settings: DynupdateSettings) -> Result<Self, StartError> {
        let state = StateDirectory::new(state.map(Path::to_owned));
        let tasks = Tasks::default();
        let service = DynupdateService::new(state, &Registry::new(), &tasks).unwrap();
        let zones = Arc::new(DynamicZones::new(Vec::new()));
        let mut started = Self {
            service,
            active: DynupdatePlan::default(),
            zones,
        };
        started.reload(settings, BlockSources::default()).await?;
        Ok(started)
    }

    async fn reload(
        &mut self,
        settings: DynupdateSettings,
        sources: BlockSources,
    ) -> Result<(), StartError> {
        let mut plan = DynupdatePlan::default();
        let planned = self.service.add_block(&mut plan, &[located(settings)]);
        self.service
            .wait_until_loaded(&plan, Instant::now())
            .await?;
        self.service.activate(&plan);
        self.active = plan;
        self.zones = planned.connect(sources).unwrap();
        Ok(())
    }

    async fn stop(self) {
        self.service.tasks.cancel();

        self.service.tasks.wait().await;
    }

    fn send(&self, update: &str) -> impl Future<Output = Rcode> + use<> {
        let response = self.zones.update(UpdateRequest {
            message: message(update),
            key: Some(name("k.")),
            client: "192.0.2.1:5353".parse().unwrap(),
        });
        async { response.await.rcode }
    }

    fn zone(&self) -> &DynamicZone {
        &self.zones.all()[0]
    }

    fn records(&self, owner: &str) -> String {
        text(&self.zone().rrsets(&name(owner)))
    }
}

fn located<T>(value: T) -> Located<T> {
    Located::new(value, &SourcePosition::start_of("Corefile"))
}

fn settings(database: Option<&Path>) -> DynupdateSettings {
    let rule = AllowRule {
        key: located(name("k.")),
        names: AllowedNames::All,
        types: None,
    };
    let store = database.map(|path| StoreSettings::Database(path.to_owned()));
    DynupdateSettings {
        zones: vec![apex()],
        rules: vec![rule],
        store: store.unwrap_or_default(),
        ..DynupdateSettings::default()
    }
}

#[tokio::test]
async fn the_database_survives_a_restart_and_wins_over_the_seed() {
    let state = TempDir::new().unwrap();
    let seed = state.path().join("seed");
    let seeded = DynupdateSettings {
        seed: Some(located(seed.clone())),
        ..settings(None)
    };
    fs::write(&seed, SEED).unwrap();
    let first = TestService::start(Some(state.path()), seeded.clone())
        .await
        .unwrap();
    assert_eq!(
        first.send("a 60 IN A 192.0.2.9; ns 0 ANY A").await,
        Rcode::NOERROR
    );
    let published = first.zone().shared.feed.content().unwrap();
    assert_eq!(
        (published.records.rrsets(&name("a")).len(), published.serial),
        (1, Some(8))
    );
    let records: Vec<_> = first.zone().snapshot().iter().collect();
    first.stop().await;
    let database = state.path().join("dynupdate/lan.test.redb");
    assert!(database.exists());

    fs::write(&seed, "not a zone").unwrap();
    let second = TestService::start(Some(state.path()), seeded)
        .await
        .unwrap();
    assert_eq!(Vec::from_iter(second.zone().snapshot().iter()), records);
}

#[tokio::test]
async fn a_file_of_version_1_is_read() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::copy(SAMPLE, &file).unwrap();
    let service = TestService::start(None, settings(Some(file.path())))
        .await
        .unwrap();
    let apex = "60 NS ns.lan.test.; 60 SOA ns.lan.test. admin.lan.test. 8 1 2 3 4";
    assert_eq!(
        ["@", "a", "ns"].map(|it| service.records(it)),
        [apex, "60 A 192.0.2.9", ""]
    );
    let origin = service.zone().rrset(&name("a"), Rtype::A).unwrap().origin;
    assert_eq!(
        (&*origin.author, origin.client),
        ("key k", Some([192, 0, 2, 1].into()))
    );
}

#[tokio::test]
async fn a_damaged_or_newer_database_is_kept_and_fails_only_a_reload_that_adds_it() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let intact = fs::read(SAMPLE).unwrap();
    let mut altered = intact.clone();
    for (at, window) in intact.windows(5).enumerate() {
        altered[at] ^= u8::from(window == b"key k");
    }
    let start = async || {
        let stored = || settings(Some(file.path()));
        let mut service = TestService::start(None, stored()).await.unwrap();
        service
            .reload(stored(), BlockSources::default())
            .await
            .unwrap();
        let status = service.zone().status();
        assert!(!status.is_loaded);
        service.stop().await;
        let mut service = TestService::start(None, settings(None)).await.unwrap();
        let reloaded = service.reload(stored(), BlockSources::default()).await;
        assert!(reloaded.is_err());
        service.stop().await;
        status.error.unwrap()
    };
    for content in [&intact[..0], &intact[..100], &intact[..5_000], &altered] {
        fs::write(&file, content).unwrap();
        let error = start().await;
        assert!(error.contains("the file is damaged"), "{error}");
        assert_eq!(file.path().metadata().unwrap().len(), content.len() as u64);
    }

    fs::write(&file, intact).unwrap();
    let database = redb::Database::open(&file).unwrap();
    let transaction = database.begin_write().unwrap();
    let format = redb::TableDefinition::<&str, u64>::new("format");
    transaction
        .open_table(format)
        .unwrap()
        .insert("version", 2)
        .unwrap();
    transaction.commit().unwrap();
    drop(database);
    assert!(start().await.contains("format version 2"));
}

#[tokio::test]
async fn zones_share_a_database_that_no_other_server_may_open() {
    let directory = TempDir::new().unwrap();
    let mut both = settings(Some(&directory.path().join("db")));
    both.zones.push(name("sub"));
    let first = TestService::start(None, both.clone()).await.unwrap();
    assert_eq!(first.send("a.sub 60 IN TXT x").await, Rcode::NOERROR);
    let other = TestService::start(None, both.clone()).await.unwrap();
    assert!(
        other
            .zone()
            .status()
            .error
            .unwrap()
            .contains("another process")
    );
    other.stop().await;
    first.stop().await;
    let second = TestService::start(None, both).await.unwrap();
    let counts = second.zones.all().iter().map(|it| it.status().records);
    assert_eq!(counts.collect::<Vec<_>>(), [1, 0]);
}

#[tokio::test]
async fn a_reload_keeps_the_writer_or_waits_for_the_previous_one() {
    let directory = TempDir::new().unwrap();
    let stored = settings(Some(&directory.path().join("db")));
    let sources = BlockSources::default;
    let mut service = TestService::start(None, settings(None)).await.unwrap();
    assert_eq!(service.send("a 60 IN TXT memory").await, Rcode::NOERROR);
    service.reload(settings(None), sources()).await.unwrap();
    assert_eq!(service.zone().status().location, StoreLocation::Memory);
    assert_eq!(service.records("a"), "60 TXT \"memory\"");
    for round in 0..5 {
        service.reload(stored.clone(), sources()).await.unwrap();
        assert_eq!(service.zone().status().records, round);
        let update = service.send(&format!("a 60 IN TXT {round}"));
        let (rcode, reloaded) =
            tokio::join!(biased; update, service.reload(settings(None), sources()));
        assert!(rcode == Rcode::NOERROR && reloaded.is_ok());
    }
}

#[tokio::test]
async fn at_most_256_updates_wait_and_they_share_a_commit() {
    let service = TestService::start(None, settings(None)).await.unwrap();
    // The runtime has one thread, so all updates are queued before the first commit ends.
    let rcodes = (0..300)
        .map(|n| service.send(&format!("n{n} 60 IN TXT x")))
        .collect::<JoinSet<_>>()
        .join_all()
        .await;
    let count = |rcode| rcodes.iter().filter(|it| **it == rcode).count();
    assert_eq!((count(Rcode::NOERROR), count(Rcode::SERVFAIL)), (256, 44));
    assert_eq!(service.zone().status().records, 256);
    assert!(service.zone().shared.metrics.commits.get() <= 2);
}

#[tokio::test]
async fn an_update_waits_for_the_other_sources_to_load() {
    let mut service = TestService::start(None, settings(None)).await.unwrap();
    let startup = SourceStartupProgress::begin(Instant::now() + Duration::from_secs(60));
    let sources = BlockSources {
        startup: startup.clone(),
        ..BlockSources::default()
    };
    service.reload(settings(None), sources).await.unwrap();
    let mut update = Box::pin(service.send("a 60 IN TXT x"));
    let early = tokio::time::timeout(Duration::from_millis(50), &mut update);
    assert!(early.await.is_err());
    startup.finish();
    assert_eq!(update.await, Rcode::NOERROR);
}

#[tokio::test]
async fn the_last_256_refusals_and_deletions_are_kept() {
    let service = TestService::start(None, settings(None)).await.unwrap();
    for n in 0..300 {
        assert_eq!(
            service.send(&format!("n{n} 0 ANY A =>")).await,
            Rcode::NXRRSET
        );
        assert_eq!(
            service.send(&format!("n{n} 1 IN TXT x")).await,
            Rcode::NOERROR
        );
        assert_eq!(
            service.send(&format!("n{n} 0 ANY ANY")).await,
            Rcode::NOERROR
        );
    }
    let refusals = service.zone().refusals();
    let deletions = service.zone().deletions();
    assert_eq!(
        (refusals.len(), deletions.len()),
        (MAX_REFUSALS, MAX_DELETIONS)
    );
    assert_eq!([&refusals[0].name, &deletions[0].name], [&name("n299"); 2]);
}

#[test]
fn the_default_file_name_stays_within_its_directory() {
    for (apex, file) in [
        ("0/25.2.0.192.in-addr.arpa", "0%2f25.2.0.192.in-addr.arpa"),
        (".", "root"),
    ] {
        let path = default_path(Path::new("/s"), &apex.parse().unwrap());
        assert_eq!(path, Path::new(&format!("/s/dynupdate/{file}.redb")));
    }
}
