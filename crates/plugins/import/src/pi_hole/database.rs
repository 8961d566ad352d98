//! Reads the tables of `gravity.db`.
//!
//! The file is untrusted, so only whole, ordinary tables are read, and no SQL of its schema runs.

use std::collections::BTreeMap;

use anyhow::{anyhow, ensure};
use portolan_memory::ensure_room;
use rusqlite::config::DbConfig;
use rusqlite::{Connection, MAIN_DB, Row};

use super::archive::EXPORT_ADVICE;

/// The rows of the four main tables, ordered by ID.
pub(super) struct GravityDatabase {
    pub(super) groups: Vec<GravityEntry>,
    pub(super) lists: Vec<GravityEntry>,
    pub(super) domains: Vec<GravityEntry>,
    pub(super) clients: Vec<GravityEntry>,
}

/// A group, a list, a domain or a client.
pub(super) struct GravityEntry {
    pub(super) id: i64,
    /// The name, URL, domain or address.
    pub(super) text: String,
    /// The column `type`, or 0.
    pub(super) kind: i64,
    pub(super) is_enabled: bool,
    pub(super) comment: String,
    /// The IDs of the groups that it is assigned to.
    pub(super) groups: Vec<i64>,
}

const MAX_ROWS: usize = 100_000;

/// The limit for the memory of the library, including its copy of the file.
const MAX_HEAP_BYTES: i64 = 64 << 20;

/// The memory that the rows and their settings take, as a multiple of the file.
const MEMORY_FACTOR: usize = 8;

impl GravityDatabase {
    pub(super) fn read(file: Vec<u8>) -> anyhow::Result<Self> {
        ensure_room(MEMORY_FACTOR * file.len())?;
        Self::read_tables(file)
            .map_err(|error| anyhow!("gravity.db cannot be read ({error}): {EXPORT_ADVICE}"))
    }

    fn read_tables(file: Vec<u8>) -> anyhow::Result<Self> {
        let mut database = Connection::open_in_memory()?;
        database.pragma_update(None, "hard_heap_limit", MAX_HEAP_BYTES)?;
        database.pragma_update(None, "cell_size_check", true)?;
        database.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, true)?;
        database.set_db_config(DbConfig::SQLITE_DBCONFIG_TRUSTED_SCHEMA, false)?;
        database.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_VIEW, false)?;
        // Rows can share their text, through the default of a column or in a damaged file.
        let mut text_room = file.len();
        database.deserialize_read_exact(MAIN_DB, file.as_slice(), file.len(), true)?;
        drop(file);
        let mut read = |table, columns| read_entries(&database, table, columns, &mut text_room);
        Ok(Self {
            groups: read("group", "id, name, 0, enabled, ''")?,
            lists: read("adlist", "id, address, type, enabled, ''")?,
            domains: read("domainlist", "id, domain, type, enabled, comment")?,
            clients: read("client", "id, ip, 0, 1, comment")?,
        })
    }
}

fn read_entries(
    database: &Connection,
    table: &str,
    columns: &str,
    text_room: &mut usize,
) -> anyhow::Result<Vec<GravityEntry>> {
    let mut entries = BTreeMap::new();
    for_each_row(database, table, columns, |row| {
        let mut text = |column: usize| {
            let bytes = row.get_ref(column)?.as_bytes_or_null()?.unwrap_or_default();
            ensure!(
                bytes.len() <= *text_room,
                "it has more text than fits into it"
            );
            *text_room -= bytes.len();
            Ok(String::from_utf8_lossy(bytes).trim().to_owned())
        };
        let entry = GravityEntry {
            id: row.get(0)?,
            text: text(1)?,
            kind: row.get(2)?,
            is_enabled: row.get(3)?,
            comment: text(4)?,
            groups: Vec::new(),
        };
        ensure!(
            entries.insert(entry.id, entry).is_none(),
            "two rows of {table} have the same ID"
        );
        Ok(())
    })?;
    if table != "group" {
        let memberships = format!("{table}_by_group");
        let columns = format!("{table}_id, group_id");
        for_each_row(database, &memberships, &columns, |row| {
            if let Some(entry) = entries.get_mut(&row.get::<_, i64>(0)?) {
                entry.groups.push(row.get(1)?);
            }
            Ok(())
        })?;
    }
    Ok(entries.into_values().collect())
}

fn for_each_row(
    database: &Connection,
    table: &str,
    columns: &str,
    mut visit: impl FnMut(&Row<'_>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut statement = database.prepare(&format!("SELECT {columns} FROM \"{table}\""))?;
    database.pragma(None, "table_xinfo", table, |column| {
        match column.get("hidden")? {
            0 => Ok(()),
            _ => Err(rusqlite::Error::InvalidColumnName(column.get("name")?)),
        }
    })?;
    let mut rows = statement.query([])?;
    let mut count = 0;
    while let Some(row) = rows.next()? {
        count += 1;
        ensure!(count <= MAX_ROWS, "{table} has more than {MAX_ROWS} rows");
        visit(row)?;
    }
    Ok(())
}
