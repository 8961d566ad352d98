//! The file in which dynamic records are stored.
//!
//! It is a [`Database`] with two tables. `serials` holds the serial of each zone, and `names` holds
//! the RRsets of each zone and name in the form of [`super::format`]. Names in keys are in wire
//! form.

use std::path::Path;

use portolan_proto::Name;
use portolan_state::{Database, DatabaseError, DatabaseFormat};
use redb::{ReadableTable as _, TableDefinition};

use super::format::{decode_rrsets, encode_rrsets};
use crate::records::ZoneChange;

/// An open database. Other processes cannot open the file meanwhile.
#[derive(Debug)]
pub(super) struct RecordDatabase(Database);

const FORMAT: DatabaseFormat = DatabaseFormat {
    version: 1,
    // All records are in memory anyway.
    cache_bytes: 512 << 10,
    create_tables: |transaction| {
        transaction.open_table(SERIALS)?;
        transaction.open_table(NAMES)?;
        Ok(())
    },
};

const SERIALS: TableDefinition<'_, &[u8], u32> = TableDefinition::new("serials");

const NAMES: TableDefinition<'_, (&[u8], &[u8]), &[u8]> = TableDefinition::new("names");

impl RecordDatabase {
    /// Opens the database, or creates it if there is no file. An existing file is never replaced.
    pub(super) fn open_or_create(path: &Path) -> Result<Self, DatabaseError> {
        Database::open_or_create(path, &FORMAT).map(Self)
    }

    /// Opens an existing database and verifies its checksums.
    pub(super) fn open(path: &Path) -> Result<Self, DatabaseError> {
        Database::open(path, &FORMAT).map(Self)
    }

    /// Reads a whole zone.
    pub(super) fn read(&self, apex: &Name) -> Result<ZoneChange, DatabaseError> {
        self.0.read(|transaction| {
            let serials = transaction.open_table(SERIALS)?;
            let serial = serials.get(apex.as_wire())?;
            let mut zone = ZoneChange {
                replaces_all: true,
                serial: serial.map(|serial| serial.value()),
                ..ZoneChange::default()
            };
            // No name in wire form starts with the byte 255.
            let keys = (apex.as_wire(), &[0_u8][..])..(apex.as_wire(), &[255_u8][..]);
            let table = transaction.open_table(NAMES)?;
            for row in table.range(keys)? {
                let (key, json) = row?;
                let name = Name::from_wire(key.value().1).map_err(DatabaseError::damaged)?;
                let sets = decode_rrsets(json.value());
                let sets =
                    sets.map_err(|cause| DatabaseError::damaged(format!("{name}: {cause}")))?;
                zone.names.insert(name, sets);
            }
            Ok(zone)
        })
    }

    /// Writes the listed names and the serial atomically, and returns once they are on the disk.
    /// After an error, the database must be opened again.
    pub(super) fn commit(&self, apex: &Name, change: &ZoneChange) -> Result<(), DatabaseError> {
        self.0.write(|transaction| {
            let mut names = transaction.open_table(NAMES)?;
            for (name, sets) in &change.names {
                let key = (apex.as_wire(), name.as_wire());
                if sets.is_empty() {
                    names.remove(key)?;
                } else {
                    names.insert(key, encode_rrsets(sets).as_slice())?;
                }
            }
            if let Some(serial) = change.serial {
                let mut serials = transaction.open_table(SERIALS)?;
                serials.insert(apex.as_wire(), serial)?;
            }
            Ok(())
        })
    }
}
