use super::*;

/// A zone stored in format version 1. Every later release must be able to read it, so do not change
/// the file.
const VERSION_1: &str = include_str!("../../../tests/copy-version-1.zone");

/// The same zone with a checksum.
const WITH_CHECKSUM: &str = include_str!("../../../tests/copy-version-1-checksum.zone");

fn apex() -> Name {
    "example.org".parse().unwrap()
}

/// Creates a store whose file for `example.org` contains `text`.
fn store(text: &str) -> (tempfile::TempDir, ZoneStore) {
    let directory = tempfile::tempdir().unwrap();
    let store = ZoneStore::new(directory.path().to_owned());
    fs::write(store.path(&apex()), text).unwrap();
    (directory, store)
}

#[test]
fn format_version_1_is_still_readable() {
    let (_directory, store) = store(VERSION_1);
    let stored = store.load(&apex()).unwrap().unwrap();
    assert_eq!(stored.confirmed, 1_766_464_200);
    assert_eq!(
        (stored.zone.soa().serial, stored.zone.record_count()),
        (7, 14)
    );
}

#[test]
fn an_altered_record_is_noticed_and_the_file_is_set_aside() {
    let altered = WITH_CHECKSUM.replace("192.0.2.25", "192.0.2.24");
    let (_directory, store) = store(&altered);
    assert!(matches!(store.load(&apex()), Err(ZoneStoreError::Altered)));
    let kept = store.path(&apex()).with_added_extension("damaged-1");
    assert_eq!(fs::read_to_string(kept).unwrap(), altered);
}

#[test]
fn saving_reproduces_the_loaded_file() {
    let (_directory, store) = store(VERSION_1);
    let stored = store.load(&apex()).unwrap().unwrap();
    store.save(&stored.zone, stored.confirmed).unwrap();
    assert_eq!(
        fs::read_to_string(store.path(&apex())).unwrap(),
        WITH_CHECKSUM
    );
    store.confirm(&apex(), 1_766_464_999).unwrap();
    let later = store.load(&apex()).unwrap().unwrap();
    assert_eq!(later.confirmed, 1_766_464_999);
    assert_eq!(later.zone.digest(), stored.zone.digest());
    assert_eq!(fs::read_dir(&store.directory).unwrap().count(), 1);
}

#[test]
fn invalid_and_truncated_files_are_reported() {
    let cut = VERSION_1.rsplit_once("\nwww").unwrap().0;
    for (text, expected) in [
        ("", "the file is not a zone copy in format version 1"),
        (
            "@ SOA a b 1 2 3 4 5\n",
            "the file is not a zone copy in format version 1",
        ),
        (
            &VERSION_1.replace("version 1", "version 2"),
            "the file is not a zone copy in format version 1",
        ),
        (cut, "the file is truncated"),
        (
            &VERSION_1.replace("192.0.2.1", "192.0.2.x"),
            "example.org.zone:",
        ),
    ] {
        let (_directory, store) = store(text);
        let error = store.load(&apex()).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    let (_directory, store) = store(VERSION_1);
    assert!(store.load(&Name::root()).unwrap().is_none());
}

#[test]
fn any_zone_name_maps_to_a_safe_file_name() {
    for (wire, expected) in [
        (&b"\0"[..], "%2e"),
        (b"\x04a/.b\x01_\0", "a%2f%2eb._"),
        (b"\x02..\0", "%2e%2e"),
    ] {
        assert_eq!(file_name(&Name::from_wire(wire).unwrap()), expected);
    }
}

#[test]
fn truncation_at_any_byte_is_detected() {
    let text = VERSION_1.replace("192.0.2.2\n", "192.0.2.222\n");
    let load = |length| {
        read(
            &apex(),
            Path::new("copy"),
            text.bytes().take(length).collect(),
        )
    };
    assert!(load(text.len()).is_ok());
    for length in 0..text.len() {
        assert!(load(length).is_err(), "{length} bytes");
    }
}

#[test]
fn every_ttl_is_kept() {
    let signature = "15 2 60 20300101000000 20200101000000 7 example.org. AQID";
    let text = format!(
        "{VERSION_PREFIX}1\n{CONFIRMED_PREFIX}1\n{RECORDS_PREFIX}6\n@ 0 SOA a b 1 2 3 4 5\n@ 2147483647 NS a\n\
         @ 0 RRSIG SOA {signature}\n@ 2147483647 RRSIG NS {signature}\n\
         a 7 A 192.0.2.1\na 8 AAAA 2001:db8::1\n"
    );
    let (_directory, store) = store(&text);
    let load = || store.load(&apex()).unwrap().unwrap().zone;
    store.save(&load(), 1).unwrap();
    store.save(&load(), 1).unwrap();
    let saved = fs::read_to_string(store.path(&apex())).unwrap();
    let ttls: Vec<&str> = saved
        .lines()
        .filter(|line| !line.starts_with(';'))
        .filter_map(|it| it.split(' ').nth(1))
        .collect();
    assert_eq!(ttls, ["0", "2147483647", "0", "2147483647", "7", "8"]);
}

#[test]
fn no_temporary_file_remains_after_a_crash_or_a_failed_save() {
    let (_directory, store) = store(VERSION_1);
    let path = store.path(&apex());
    let temporary = path.with_extension("tmp");
    fs::write(&temporary, "left by a crash").unwrap();
    let zone = store.load(&apex()).unwrap().unwrap().zone;
    assert!(!temporary.exists());

    // The rename fails.
    fs::remove_file(&path).unwrap();
    fs::create_dir(&path).unwrap();
    assert!(store.save(&zone, 1).is_err());
    assert!(!temporary.exists());
}

#[test]
fn a_zone_beyond_the_size_limit_is_neither_written_nor_read() {
    let (directory, store) = store(VERSION_1);
    let zone = store.load(&apex()).unwrap().unwrap().zone;
    let size = WITH_CHECKSUM.len() as u64;
    let file = |name| File::create(directory.path().join(name)).unwrap();
    write(&file("fits"), &zone, 1, size).unwrap();
    let error = write(&file("large"), &zone, 1, size - 1).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::FileTooLarge);

    let file = File::create(store.path(&apex())).unwrap();
    file.set_len(MAX_BYTES + 1).unwrap();
    let error = store.load(&apex()).unwrap_err();
    assert_eq!(error.to_string(), "file too large: the limit is 256 MiB");
}

#[test]
fn a_named_pipe_is_refused_without_blocking() {
    let directory = tempfile::tempdir().unwrap();
    let store = ZoneStore::new(directory.path().to_owned());
    let mut mkfifo = std::process::Command::new("mkfifo");
    assert!(mkfifo.arg(store.path(&apex())).status().unwrap().success());
    let error = store.load(&apex()).unwrap_err();
    assert_eq!(error.to_string(), "not a regular file");
}

#[test]
fn a_stored_zone_with_a_skipped_record_still_loads() {
    for record in [
        "sub.example.org. 300 IN DS 1 13 2 abcdef",
        "example.net. 300 IN A 192.0.2.1",
    ] {
        let text = VERSION_1.replace("records 14", "records 15");
        let (_directory, store) = store(&format!("{text}{record}\n"));
        assert!(store.load(&apex()).unwrap().is_some(), "{record}");
    }
}
