//! An RRset that can be changed at run time.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use portolan_proto::{Rrset, Rtype};
use portolan_runtime::clock::unix_time;

/// A dynamic RRset with the origin of its last change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DynamicRrset {
    /// The records.
    pub rrset: Rrset,
    /// The author, time and client of the last change.
    pub origin: Arc<ChangeOrigin>,
}

/// The author, time and client of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeOrigin {
    /// The author, such as `key dhcp`, `seed file` or the author of a [`super::RecordEdit`].
    pub author: String,
    /// The time, in whole seconds.
    pub time: SystemTime,
    /// The address of the client, unless the change was made on this host without a network.
    pub client: Option<IpAddr>,
}

impl DynamicRrset {
    /// Returns the type of the records.
    pub fn rtype(&self) -> Rtype {
        self.rrset.rtype()
    }

    /// Returns a digest of the TTL and the values, which is suitable as an HTTP entity tag.
    pub fn version(&self) -> String {
        let mut values: Vec<&[u8]> = self.rrset.borrowed().rdata().collect();
        values.sort_unstable();
        let mut hasher = DefaultHasher::new();
        (self.rrset.ttl(), values).hash(&mut hasher);
        format!("{:016x}", hasher.finish())
    }
}

impl ChangeOrigin {
    /// Creates the origin of a change that is made now.
    pub fn now(author: impl Into<String>, client: Option<IpAddr>) -> Arc<Self> {
        Arc::new(Self {
            author: author.into(),
            time: UNIX_EPOCH + Duration::from_secs(unix_time().as_secs()),
            client: client.map(|address| address.to_canonical()),
        })
    }
}
