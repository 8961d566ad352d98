//! A known host that is not a member at present, as the rest of the server sees it.

use portolan_replication::MemberStatus;
use portolan_table::{RecordRow, RecordSource};

use crate::known_hosts::HostNames;
use crate::task::remote_source;

/// A host that was a member, with the names that it had.
#[derive(Clone, Debug)]
pub struct AbsentHost {
    /// Its name and its address.
    pub status: MemberStatus,
    /// Whether its absence is an alarm.
    pub absence: Absence,
    /// Whether its names are still in the record table.
    pub is_served: bool,
    pub(crate) names: Option<HostNames>,
}

/// The way in which the absence of a host is judged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absence {
    /// It is an alarm.
    Unexpected,
    /// The host is probably restarting or being replaced, or belongs to another cluster by now.
    Excused,
    /// The user has marked the host as often off.
    OftenOff,
}

impl AbsentHost {
    /// Returns the number of names that it had, or zero if that is not known.
    pub fn name_count(&self) -> usize {
        self.names.as_ref().map_or(0, |names| names.count)
    }

    /// Returns the sources that it had last, with their rows. Of a very large host, only the first are known.
    pub fn sources(&self) -> Vec<(RecordSource, Vec<RecordRow>)> {
        self.names
            .iter()
            .flat_map(HostNames::sources)
            .map(|source| (remote_source(&source), source.rows))
            .collect()
    }
}
