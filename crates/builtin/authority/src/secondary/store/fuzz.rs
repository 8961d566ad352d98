//! The `store` fuzz target: a saved zone is loaded unchanged, and never with records missing.

use std::fs;

use portolan_proto::Name;
use portolan_zone::{InputFile, Zone};

use super::ZoneStore;

impl ZoneStore {
    /// Treats the input both as a stored zone and as a zone file to store. Returns whether it is
    /// valid as either.
    pub fn fuzz(&self, input: &[u8]) -> bool {
        // One such line can take seconds, within the limits of a zone file.
        let mut windows = input.windows("$generate".len());
        if windows.any(|window| window.eq_ignore_ascii_case(b"$generate")) {
            return false;
        }
        let apex: Name = "example.org".parse().expect("a valid name");
        fs::write(self.path(&apex), input).expect("the directory is writable");
        let zone = match self.load(&apex) {
            Ok(stored) => Some(stored.expect("the file exists").zone),
            Err(error) => {
                let message = error.to_string();
                assert!(!message.contains(char::is_control), "{message:?}");
                let file = InputFile {
                    name: "zone".into(),
                    octets: input.to_vec(),
                };
                let no_include = &mut |_: &str, _: &str| Err(String::new());
                Zone::read(&apex, file, no_include)
                    .ok()
                    .map(|loaded| loaded.zone)
            }
        };
        zone.inspect(|zone| check_round_trip(self, zone)).is_some()
    }
}

fn check_round_trip(store: &ZoneStore, zone: &Zone) {
    let apex = zone.apex();
    let path = store.path(apex);
    store.save(zone, 1).expect("the directory is writable");
    store.confirm(apex, u64::MAX).expect("the file is writable");
    let text = fs::read_to_string(&path).expect("a copy is text");
    let stored = store
        .load(apex)
        .unwrap_or_else(|error| panic!("{error}:\n{text}"))
        .expect("the file exists");
    assert_eq!(stored.confirmed, u64::MAX);
    assert_eq!(stored.zone.soa(), zone.soa(), "{text}");
    assert_eq!(stored.zone.digest(), zone.digest(), "{text}");

    // A copy that lacks only its checksum is complete.
    let shortened = text
        .trim_end()
        .rsplitn(3, '\n')
        .last()
        .expect("several lines");
    for cut in [format!("{shortened}\n").as_str(), text.trim_end()] {
        fs::write(&path, cut).expect("the file is writable");
        assert!(store.load(apex).is_err(), "{text}");
    }
}

#[cfg(test)]
#[path = "../../../../../../fuzz/mutations.rs"]
mod mutations;

#[test]
fn mutated_stored_zones_are_refused_or_survive_saving() {
    let directory = tempfile::tempdir().unwrap();
    let store = ZoneStore::new(directory.path().to_owned());
    mutations::run("store", 600, |input| store.fuzz(input));
}
