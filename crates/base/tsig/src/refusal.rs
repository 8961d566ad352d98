//! Rejection of requests that fail TSIG verification, and the error response.

use portolan_proto::{Name, Rcode};

use crate::TsigSigner;
use crate::record::TsigRdata;

/// The rejection of a request that failed TSIG verification, with the data for the error response.
#[derive(Debug)]
pub struct RejectedTsigRequest {
    /// The TSIG error, or `None` if the record is malformed.
    error: Option<TsigErrorCode>,
    /// The TSIG record for the error response, or `None` if the request's TSIG record is malformed.
    record: Option<TsigErrorRecord>,
}

/// The fields of the TSIG record in an error response, copied from the request.
#[derive(Debug)]
struct TsigErrorRecord {
    key: Name,
    algorithm: Name,
    /// The signing time of the request.
    time: u64,
    fudge: u16,
    /// The signer for the response, if the request's MAC was valid.
    signer: Option<TsigSigner>,
}

/// The error code in a TSIG record (RFC 8945 §5.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TsigErrorCode {
    /// BADSIG: the secret differs, or the message was modified.
    Signature = 16,
    /// BADKEY: there is no such key.
    Key = 17,
    /// BADTIME: the clocks differ too much.
    Time = 18,
    /// BADTRUNC: the MAC is truncated.
    Truncated = 22,
}

impl RejectedTsigRequest {
    /// Rejects a malformed request with a format error (RFC 8945 §5.1, §5.2).
    pub(crate) fn malformed() -> Box<Self> {
        Box::new(Self {
            error: None,
            record: None,
        })
    }

    /// Rejects with an unsigned response, because the client has not proved that it has the secret
    /// (RFC 8945 §5.3.2).
    pub(crate) fn unsigned(error: TsigErrorCode, key: &Name, tsig: &TsigRdata<'_>) -> Box<Self> {
        Box::new(Self {
            error: Some(error),
            record: Some(TsigErrorRecord::from_request(key.clone(), tsig, None)),
        })
    }

    /// Rejects with a signed response, for a request whose MAC was valid.
    pub(crate) fn signed(
        error: TsigErrorCode,
        signer: TsigSigner,
        tsig: &TsigRdata<'_>,
    ) -> Box<Self> {
        let key = signer.key().clone();
        Box::new(Self {
            error: Some(error),
            record: Some(TsigErrorRecord::from_request(key, tsig, Some(signer))),
        })
    }

    /// Returns the response code: FORMERR for a malformed record, otherwise NOTAUTH.
    pub fn rcode(&self) -> Rcode {
        self.error.map_or(Rcode::FORMERR, |_| Rcode::NOTAUTH)
    }

    /// Returns a description of the error for logs.
    pub fn reason(&self) -> &'static str {
        match self.error {
            None => "malformed TSIG record",
            Some(TsigErrorCode::Signature) => "BADSIG: signed with a different secret",
            Some(TsigErrorCode::Key) => "BADKEY: no key of this name and algorithm",
            Some(TsigErrorCode::Time) => "BADTIME: the clocks differ by more than 5 minutes",
            Some(TsigErrorCode::Truncated) => "BADTRUNC: truncated signatures are not accepted",
        }
    }

    /// Returns the name of the key that the request claims, unless its TSIG record is malformed.
    pub fn key(&self) -> Option<&Name> {
        self.record.as_ref().map(|record| &record.key)
    }

    /// Returns whether the request was signed with HMAC-MD5, which some clients use by default.
    pub fn uses_md5(&self) -> bool {
        let algorithm = self.record.as_ref().map(|it| it.algorithm.as_wire());
        algorithm == Some(b"\x08hmac-md5\x07sig-alg\x03reg\x03int\0")
    }

    /// Appends the TSIG error record to the response, unless the request was malformed. `now` is
    /// the Unix time in seconds.
    pub fn append(self, message: &mut Vec<u8>, now: u64) {
        let Some((error, record)) = self.error.zip(self.record) else {
            return;
        };
        let [_, _, server_time @ ..] = now.to_be_bytes();
        let id = message.first_chunk().copied().unwrap_or_default();
        let tsig = TsigRdata {
            algorithm: record.algorithm,
            // RFC 8945 §5.2.3: echo the request's time, so that the client accepts the response.
            time: record.time,
            fudge: record.fudge,
            mac: &[],
            original_id: u16::from_be_bytes(id),
            error: error as u16,
            other: if error == TsigErrorCode::Time {
                &server_time
            } else {
                &[]
            },
        };
        match record.signer {
            Some(mut signer) => signer.append(tsig, message),
            None => tsig.append(&record.key, message),
        }
    }
}

impl TsigErrorRecord {
    fn from_request(key: Name, tsig: &TsigRdata<'_>, signer: Option<TsigSigner>) -> Self {
        Self {
            key,
            algorithm: tsig.algorithm.clone(),
            time: tsig.time,
            fudge: tsig.fudge,
            signer,
        }
    }
}
