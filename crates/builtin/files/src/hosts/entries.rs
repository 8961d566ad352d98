//! The names and addresses of a hosts file, which take a third of the memory of their rows.

use std::net::IpAddr;

use portolan_proto::{Name, Rdata};
use portolan_table::RecordRow;

use super::parse::MAX_NAMES_PER_POINTER;

/// The entries of a hosts file, in the order of its lines.
#[derive(Debug, Default)]
pub(crate) struct HostEntries {
    /// One vector could neither grow without a copy, nor be freed bit by bit as its rows are taken.
    chunks: Vec<Vec<HostEntry>>,
    ttl: u32,
}

/// One name with one address.
#[derive(Debug)]
pub(crate) struct HostEntry {
    pub(crate) name: Name,
    address: IpAddr,
    rows: EntryRows,
}

/// The rows that an entry gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EntryRows {
    /// The entry repeats an earlier one.
    None,
    Address,
    AddressAndPointer,
}

/// The number of entries in a full chunk.
const CHUNK_LEN: usize = 1024;

impl HostEntries {
    pub(crate) fn new(ttl: u32) -> Self {
        Self {
            chunks: Vec::new(),
            ttl,
        }
    }

    pub(crate) fn push(&mut self, name: Name, address: IpAddr, has_pointer: bool) {
        let rows = if has_pointer {
            EntryRows::AddressAndPointer
        } else {
            EntryRows::Address
        };
        let entry = HostEntry {
            name,
            address,
            rows,
        };
        match self.chunks.last_mut() {
            Some(chunk) if chunk.len() < CHUNK_LEN => chunk.push(entry),
            _ => self.chunks.push(vec![entry]),
        }
    }

    /// Returns the number of entries, including those that repeat others.
    pub(crate) fn len(&self) -> usize {
        let last = self.chunks.last().map_or(0, Vec::len);
        self.chunks.len().saturating_sub(1) * CHUNK_LEN + last
    }

    pub(crate) fn get(&self, index: usize) -> &HostEntry {
        &self.chunks[index / CHUNK_LEN][index % CHUNK_LEN]
    }

    /// Takes the rows from entries that repeat an earlier one, because an RRset is a set (RFC 2181 §5). Of the
    /// other entries of an address, only the first [`MAX_NAMES_PER_POINTER`] keep their pointers.
    pub(crate) fn drop_surplus_rows(&mut self) {
        let mut order: Vec<usize> = (0..self.len()).collect();
        order.sort_unstable_by_key(|&index| (self.key(index), index));

        let mut rest = order.as_mut_slice();
        while let Some(&first) = rest.first() {
            let address = self.get(first).address;
            let count = rest
                .iter()
                .take_while(|&&index| self.get(index).address == address)
                .count();
            let (of_address, later) = rest.split_at_mut(count);
            self.drop_repeated(of_address);
            self.limit_pointers(of_address);
            rest = later;
        }
    }

    /// Iterates over the rows, in the order of the lines.
    pub(crate) fn rows(&self) -> impl Iterator<Item = RecordRow> {
        self.chunks
            .iter()
            .flatten()
            .flat_map(|entry| entry.rows(self.ttl))
    }

    /// Does the same, and frees the entries as it goes.
    pub(crate) fn into_rows(self) -> impl Iterator<Item = RecordRow> {
        self.chunks
            .into_iter()
            .flatten()
            .flat_map(move |entry| entry.rows(self.ttl))
    }

    pub(crate) fn count_rows(&self) -> usize {
        let count = |entry: &HostEntry| match entry.rows {
            EntryRows::None => 0,
            EntryRows::Address => 1,
            EntryRows::AddressAndPointer => 2,
        };
        self.chunks.iter().flatten().map(count).sum()
    }

    /// `sorted` has the indices of entries, with equal ones next to each other.
    fn drop_repeated(&mut self, sorted: &[usize]) {
        for &[earlier, later] in sorted.array_windows() {
            if self.key(earlier) == self.key(later) {
                self.get_mut(later).rows = EntryRows::None;
            }
        }
    }

    fn limit_pointers(&mut self, of_address: &mut [usize]) {
        of_address.sort_unstable();
        let mut pointers = 0;
        for &mut index in of_address {
            let entry = self.get_mut(index);
            if entry.rows == EntryRows::AddressAndPointer {
                pointers += 1;
                if pointers > MAX_NAMES_PER_POINTER {
                    entry.rows = EntryRows::Address;
                }
            }
        }
    }

    fn key(&self, index: usize) -> (IpAddr, &[u8]) {
        let entry = self.get(index);
        (entry.address, entry.name.as_wire())
    }

    fn get_mut(&mut self, index: usize) -> &mut HostEntry {
        &mut self.chunks[index / CHUNK_LEN][index % CHUNK_LEN]
    }
}

impl HostEntry {
    fn rows(&self, ttl: u32) -> impl Iterator<Item = RecordRow> + use<> {
        let address = (self.rows != EntryRows::None)
            .then(|| RecordRow::new(self.name.clone(), self.address.into(), ttl));
        // The reverse name is added even if it is outside the zones: the server block decides which
        // queries reach this directive.
        let pointer = (self.rows == EntryRows::AddressAndPointer).then(|| {
            let owner = Name::reverse(self.address);
            RecordRow::new(owner, Rdata::Ptr(self.name.clone()), ttl)
        });
        address.into_iter().chain(pointer)
    }
}
