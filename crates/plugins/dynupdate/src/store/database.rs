//! The file in which dynamic records are stored.
//!
//! It is a [`Database`] with three tables. `serials` holds the serial of each zone, `serial_bases`
//! its base, and `names` the RRsets of each zone and name in the form of [`super::format`]. Names
//! in keys are in wire form. `serial_bases` is optional.

use std::ops::ControlFlow;
use std::path::Path;

use portolan_memory::{GrowthBudget, NotEnoughMemory};
use portolan_proto::Name;
use portolan_state::{Database, DatabaseError, DatabaseFormat};
use redb::{ReadTransaction, ReadableTable as _, TableDefinition, TableError};

use super::StoredContent;
use super::format::{decode_rrsets, encode_rrsets};
use crate::records::{DynamicRrset, ZoneChange, ZoneRecords, memory_of};

/// An open database. Other processes cannot open the file meanwhile.
#[derive(Debug)]
pub(super) struct RecordDatabase(Database);

const FORMAT: DatabaseFormat = DatabaseFormat {
    version: 1,
    oldest_version: 1,
    // All records are in memory anyway.
    cache_bytes: 512 << 10,
    create_tables: |transaction| {
        transaction.open_table(SERIALS)?;
        transaction.open_table(NAMES)?;
        Ok(())
    },
};

const SERIALS: TableDefinition<'_, &[u8], u32> = TableDefinition::new("serials");

const SERIAL_BASES: TableDefinition<'_, &[u8], u32> = TableDefinition::new("serial_bases");

/// The memory of the names that are decoded at a time.
const BATCH_BYTES: usize = 256 << 10;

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

    /// Opens a copy of a database that cannot be written.
    pub(super) fn open_copy(path: &Path) -> Result<Self, DatabaseError> {
        Database::open_copy(path, &FORMAT).map(Self)
    }

    /// Fails if the file has been deleted, replaced or overwritten.
    pub(super) fn check(&self) -> Result<(), DatabaseError> {
        if self.0.is_detached() {
            Err(DatabaseError::Detached)
        } else {
            Ok(())
        }
    }

    /// Returns the reason why a zone does not fit into the memory, if it does not. Unlike a read that is
    /// given up halfway, this leaves the memory to other loads.
    pub(super) fn memory_refusal(
        &self,
        apex: &Name,
    ) -> Result<Option<NotEnoughMemory>, DatabaseError> {
        let mut budget = GrowthBudget::default();
        let mut refusal = None;
        self.0.read(|transaction| {
            for_each_name(transaction, apex, |name, sets| {
                refusal = budget.spend(memory_of(&name, &sets)).err();
                if refusal.is_some() {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            })
        })?;
        if refusal.is_some() {
            budget.give_up();
        }
        Ok(refusal)
    }

    /// Reads a whole zone.
    pub(super) fn read(&self, apex: &Name) -> Result<ZoneRecords, DatabaseError> {
        self.0.read(|transaction| {
            let number = |table| match transaction.open_table(table) {
                Err(TableError::TableDoesNotExist(_)) => Ok(None),
                table => Ok::<_, DatabaseError>(table?.get(apex.as_wire())?.map(|it| it.value())),
            };
            let mut batch = ZoneChange {
                serial: number(SERIALS)?,
                serial_base: number(SERIAL_BASES)?,
                ..ZoneChange::default()
            };
            let mut records = ZoneRecords::new(apex.clone());
            let mut batch_bytes = 0;
            for_each_name(transaction, apex, |name, sets| {
                batch_bytes += memory_of(&name, &sets);
                batch.names.insert(name, sets);
                if batch_bytes >= BATCH_BYTES {
                    records.apply(&batch);
                    batch.names.clear();
                    batch_bytes = 0;
                }
                ControlFlow::Continue(())
            })?;
            records.apply(&batch);
            Ok(records)
        })
    }

    /// Writes the names and the serial atomically, and returns once they are on the disk. After an
    /// error, the database must be opened again.
    pub(super) fn commit(&self, apex: &Name, content: &StoredContent) -> Result<(), DatabaseError> {
        self.0.write(|transaction| {
            let mut names = transaction.open_table(NAMES)?;
            for (name, sets) in content.names() {
                let key = (apex.as_wire(), name.as_wire());
                if sets.is_empty() {
                    names.remove(key)?;
                } else {
                    names.insert(key, encode_rrsets(&sets).as_slice())?;
                }
            }
            let (serial, base) = content.serials();
            for (table, number) in [(SERIALS, serial), (SERIAL_BASES, base)] {
                let mut table = transaction.open_table(table)?;
                let stored = table.get(apex.as_wire())?.map(|it| it.value());
                if let Some(number) = number.filter(|number| stored != Some(*number)) {
                    table.insert(apex.as_wire(), number)?;
                }
            }
            Ok(())
        })
    }
}

/// Decodes the names of a zone, and calls `visit` with each one until it breaks.
fn for_each_name(
    transaction: &ReadTransaction,
    apex: &Name,
    mut visit: impl FnMut(Name, Vec<DynamicRrset>) -> ControlFlow<()>,
) -> Result<(), DatabaseError> {
    // No name in wire form starts with the byte 255.
    let keys = (apex.as_wire(), &[0_u8][..])..(apex.as_wire(), &[255_u8][..]);
    for row in transaction.open_table(NAMES)?.range(keys)? {
        let (key, json) = row?;
        let name = Name::from_wire(key.value().1).map_err(DatabaseError::damaged)?;
        let sets = decode_rrsets(json.value(), name == *apex)
            .map_err(|cause| DatabaseError::damaged(format!("{name}: {cause}")))?;
        if visit(name, sets).is_break() {
            break;
        }
    }
    Ok(())
}
