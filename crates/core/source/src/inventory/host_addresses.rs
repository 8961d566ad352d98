//! Moves the rows of earlier items to the addresses that the host has now.

use std::net::IpAddr;

use portolan_proto::Rdata;
use portolan_table::RecordRow;

/// The addresses to which a source points the names that lead to its own host.
#[derive(Debug, Default)]
pub(super) struct HostAddressHistory {
    /// Those that the rows of the earlier items have.
    pub(super) earlier: Vec<IpAddr>,
    /// The present ones, once the source has reported them.
    pub(super) current: Option<Vec<IpAddr>>,
}

impl HostAddressHistory {
    /// Returns the addresses that [`follow`](Self::follow) gives.
    pub(super) fn latest(&self) -> &[IpAddr] {
        self.current.as_ref().unwrap_or(&self.earlier)
    }

    /// Returns `rows`, with the present addresses of the same family in place of each one that the host has lost.
    /// A name for which there is none keeps a placeholder, or clients would get its public address.
    pub(super) fn follow(&self, rows: &[RecordRow]) -> Vec<RecordRow> {
        let current = self.latest();
        let mut followed = Vec::with_capacity(rows.len());
        for of_name in rows.chunk_by(|one, next| one.owner == next.owner) {
            let start = followed.len();
            for row in of_name {
                let Some(lost) = self.lost_address(row) else {
                    followed.push(row.clone());
                    continue;
                };
                let successors = current
                    .iter()
                    .filter(|address| address.is_ipv4() == lost.is_ipv4());
                followed.extend(successors.map(|&address| RecordRow {
                    rdata: address.into(),
                    ..row.clone()
                }));
            }
            if followed.len() == start {
                followed.push(RecordRow::placeholder(of_name[0].owner.clone()));
            }
        }
        followed
    }

    fn lost_address(&self, row: &RecordRow) -> Option<IpAddr> {
        self.earlier
            .iter()
            .copied()
            .find(|&address| row.rdata == Rdata::from(address) && !self.latest().contains(&address))
    }
}
