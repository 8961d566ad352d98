use portolan_proto::Rdata;
use portolan_table::{ItemFacts, ItemLink, ItemPlace, ItemState, PageUrl, RecordRow, SitePort};
use tempfile::TempDir;

use super::*;
use crate::fixture::{KINDS, LAYER, item};

#[tokio::test]
async fn all_that_an_item_has_is_read_back() {
    let directory = TempDir::new().unwrap();
    let mut store = store_in(directory.path());
    let host = [[192, 0, 2, 1].into()];
    assert!(
        store
            .write(varied_items().into_iter(), &host)
            .await
            .unwrap()
    );

    let copy = store.read(Some(0)).await.unwrap();
    assert_eq!(copy.host_addresses, host);
    assert_eq!(format!("{:?}", copy.items), format!("{:?}", varied_items()));
}

#[tokio::test]
async fn the_sample_of_version_1_is_read_unless_it_is_too_old() {
    let store = store_in(&Path::new(env!("CARGO_MANIFEST_DIR")).join("samples"));
    let copy = store.read(None).await.unwrap();
    assert_eq!(format!("{:?}", copy.items), format!("{:?}", varied_items()));
    assert!(store.read(Some(7)).await.is_none());
}

#[tokio::test]
async fn the_file_is_written_only_if_it_differs_or_is_gone() {
    let directory = TempDir::new().unwrap();
    let mut store = store_in(directory.path());
    let path = store.file().path().unwrap();
    let mut write = async |last| {
        store
            .write([item("a", last)].into_iter(), &[])
            .await
            .unwrap()
    };
    assert!(write(1).await);
    assert!(!write(1).await);
    assert!(write(2).await);
    fs::remove_file(path).unwrap();
    assert!(write(2).await);
}

#[tokio::test]
async fn a_restart_without_a_change_writes_nothing() {
    let directory = TempDir::new().unwrap();
    for is_first in [true, false] {
        let mut store = store_in(directory.path());
        let is_written = store.write(varied_items().into_iter(), &[]).await.unwrap();
        assert_eq!(is_written, is_first);
    }
}

#[test]
fn only_the_copies_that_have_long_been_unused_are_removed() {
    let directory = TempDir::new().unwrap();
    let now = clock::time_of_day();
    for (name, days, is_kept) in [
        ("a.items", 31, false),
        ("b.items", 29, true),
        ("containers", 31, true),
    ] {
        let path = directory.path().join(name);
        let modified = SystemTime::UNIX_EPOCH + now.earliest() - Duration::from_hours(24 * days);
        let file = fs::File::create(&path).unwrap();
        file.set_modified(modified).unwrap();
        prune(directory.path(), now);
        assert_eq!(path.exists(), is_kept, "{name}");
    }
}

#[tokio::test]
async fn the_largest_copy_fits_into_a_file() {
    let directory = TempDir::new().unwrap();
    let mut store = store_in(directory.path());
    let items = (0..=format::MAX_ROWS).map(|number| item(&format!("service-{number}.home"), 1));
    store.write(items, &[]).await.unwrap();
    assert_eq!(
        store.read(None).await.unwrap().items.len(),
        format::MAX_ROWS
    );
}

#[tokio::test(start_paused = true)]
async fn after_some_quick_writes_there_is_one_a_minute() {
    let start = clock::now();
    let mut pace = WritePace::default();
    let mut seconds = Vec::new();
    for _ in 0..13 {
        pace.wait().await;
        pace.note_write();
        seconds.push((clock::now() - start).as_secs());
    }
    assert_eq!(seconds[10..], [0, 60, 120]);
}

fn store_in(path: &Path) -> ItemStore {
    let directory = StateDirectory::new(Some(path.to_owned()));
    ItemStore::new(&directory, &["sample"], KINDS, &[LAYER])
}

fn varied_items() -> Vec<Item> {
    let mut site = item("site", 1);
    site.source = site.source.with_facts(ItemFacts {
        place: Some(ItemPlace {
            name: "/srv/Caddyfile".into(),
            line: Some(3),
        }),
        link: Some(ItemLink::Site(SitePort {
            number: 443,
            is_https: true,
        })),
        backend: None,
        address_origin: None,
        state: ItemState::Running,
    });

    let mut machine = item("machine", 2);
    machine.source = machine.source.with_id("104".into()).with_facts(ItemFacts {
        place: None,
        link: PageUrl::new("https://192.0.2.9/104").map(ItemLink::Page),
        backend: None,
        address_origin: None,
        state: ItemState::Stopped,
    });
    let target = machine.rows[0].owner.clone();
    machine.rows.extend(
        [
            ("www.example", Rdata::Cname(target.clone())),
            ("2.2.0.192.in-addr.arpa", Rdata::Ptr(target)),
        ]
        .map(|(owner, rdata)| RecordRow::new(owner.parse().unwrap(), rdata, 30)),
    );
    machine.rows = machine.rows.into_iter().map(RecordRow::standby).collect();
    vec![site, machine]
}
