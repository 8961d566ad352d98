//! Conditional writes.

use prost::Message as _;

use crate::messages::{Compare, DeleteRangeRequest, PutRequest, RequestOp, TxnRequest, prefix_end};

/// A list of writes that etcd applies atomically if all conditions hold.
#[derive(Clone, Debug, Default)]
pub struct Transaction(TxnRequest);

/// The number of operations that etcd accepts by default (`--max-txn-ops`). The operations of a
/// nested transaction count together with those around it, but not with those of its siblings.
const MAX_OPERATIONS: usize = 128;

/// The number of writes in each nested transaction.
const GROUP_SIZE: usize = MAX_OPERATIONS / 2;

impl Transaction {
    /// The maximum number of writes.
    pub const MAX_WRITES: usize = (MAX_OPERATIONS - GROUP_SIZE) * GROUP_SIZE;
    /// The size of the largest transaction. etcd accepts requests of 1.5 MiB by default
    /// (`--max-request-bytes`), which includes a header that it adds, and the nesting.
    pub const MAX_BYTES: usize = 1536 * 1024 - 2048;

    /// Requires that `key` was last changed at `mod_revision`, or is absent if that is 0.
    pub fn require_revision(&mut self, key: impl Into<Vec<u8>>, mod_revision: i64) {
        self.0.compare.push(Compare {
            target: Compare::MOD_REVISION,
            key: key.into(),
            mod_revision: Some(mod_revision),
        });
    }

    /// Writes a key.
    pub fn put(&mut self, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) {
        self.put_leased(key, value, 0);
    }

    /// Writes a key that etcd deletes when `lease` ends.
    pub fn put_leased(&mut self, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>, lease: i64) {
        self.0.success.push(RequestOp {
            put: Some(PutRequest {
                key: key.into(),
                value: value.into(),
                lease,
            }),
            ..RequestOp::default()
        });
    }

    /// Deletes a key.
    pub fn delete(&mut self, key: impl Into<Vec<u8>>) {
        self.delete_range(key.into(), Vec::new());
    }

    /// Deletes all keys that start with `prefix`.
    pub fn delete_prefix(&mut self, prefix: &str) {
        self.delete_range(prefix.into(), prefix_end(prefix.as_bytes()));
    }

    /// Returns the number of writes.
    pub fn writes(&self) -> usize {
        self.0.success.len()
    }

    /// Returns the size of the request in bytes.
    pub fn bytes(&self) -> usize {
        self.0.encoded_len()
    }

    /// Returns the request, in which the writes are nested if they are too many for one level.
    pub(crate) fn into_request(self) -> TxnRequest {
        let mut request = self.0;
        if request.success.len() > MAX_OPERATIONS {
            let nest = |writes: &[RequestOp]| RequestOp {
                nested: Some(TxnRequest {
                    compare: Vec::new(),
                    success: writes.to_vec(),
                }),
                ..RequestOp::default()
            };
            request.success = request.success.chunks(GROUP_SIZE).map(nest).collect();
        }
        request
    }

    fn delete_range(&mut self, key: Vec<u8>, range_end: Vec<u8>) {
        self.0.success.push(RequestOp {
            delete: Some(DeleteRangeRequest { key, range_end }),
            ..RequestOp::default()
        });
    }
}
