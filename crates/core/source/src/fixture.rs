//! Items for tests.

use std::fmt::Write as _;
use std::time::Duration;

use portolan_proto::Rdata;
use portolan_table::{LocalSource, RecordRow, SourceKind, SourceRecordsUpdate, TableLayerId};

use crate::{InventorySettings, Item};

pub(crate) static KINDS: &[&SourceKind] = &[&SourceKind::ITEM];

pub(crate) const LAYER: TableLayerId = TableLayerId(7);

/// Returns an item of the group `lab`, whose name in `example` has the address 192.0.2.`last`.
pub(crate) fn item(name: &str, last: u8) -> Item {
    let source = LocalSource::new(KINDS[0], "lab".into(), name.into());
    Item::new(source, LAYER, vec![row(name, last)])
}

pub(crate) fn row(name: &str, last: u8) -> RecordRow {
    let owner = format!("{name}.example").parse().unwrap();
    let address = std::net::IpAddr::from([192, 0, 2, last]);
    RecordRow::new(owner, address.into(), 60)
}

pub(crate) fn settings() -> InventorySettings {
    InventorySettings {
        directive: "test",
        kinds: KINDS,
        variant: String::new(),
        separate_groups: Vec::new(),
        only_group: None,
        inherits_any_variant: false,
        removal_hold: Duration::from_secs(5),
        marks_doubt: true,
        max_stored_days: None,
        name_bytes: 1_000,
        refusal_problem: None,
    }
}

/// Returns the name of each changed item, with the last octet and the hold of each row, as in `a=1:Removed b`.
pub(crate) fn summary(changes: &[SourceRecordsUpdate]) -> String {
    let mut text = String::new();
    for change in changes {
        write!(text, " {}", change.source.local().unwrap().name).unwrap();
        for row in &change.rows {
            if let Rdata::A(address) = row.rdata {
                write!(text, "={}", address.octets()[3]).unwrap();
            }
            if let Some(reason) = row.state.hold {
                write!(text, ":{reason:?}").unwrap();
            }
        }
    }
    text.trim_start().to_owned()
}
