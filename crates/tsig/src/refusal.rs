//! Why a request is not taken, and what the client is told.

use portolan_proto::Name;
use portolan_proto::Rcode;

use crate::TsigSigner;
use crate::record::TsigRdata;

/// A request whose signature does not hold.
#[derive(Debug)]
pub struct RejectedRequest {
    /// What is wrong with it; `None` if it is no signature at all.
    error: Option<TsigErrorCode>,
    /// The record to answer with.
    record: Option<ErrorTsig>,
}

/// What a response has that tells of an error.
#[derive(Debug)]
struct ErrorTsig {
    /// Name of the key.
    key: Name,
    /// Name of the algorithm.
    algorithm: Name,
    /// When the request was signed.
    time: u64,
    /// Its fudge.
    fudge: u16,
    /// Signs the response, if the secrets are the same.
    signer: Option<TsigSigner>,
}

/// What is wrong with a signature (RFC 8945 §5.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TsigErrorCode {
    /// BADSIG: the secret is another one, or the message was changed.
    Signature = 16,
    /// BADKEY: there is no such key.
    Key = 17,
    /// BADTIME: the clocks differ too much.
    Time = 18,
    /// BADTRUNC: too little is left of the signature.
    Truncated = 22,
}

// === impl Refusal ===

impl RejectedRequest {
    /// RFC 8945 §5.1, §5.2: what cannot be read is a format error.
    pub(crate) fn malformed() -> Box<Self> {
        Box::new(Self {
            error: None,
            record: None,
        })
    }

    /// RFC 8945 §5.3.2: who does not have the secret gets no signature.
    pub(crate) fn unsigned(error: TsigErrorCode, key: &Name, tsig: &TsigRdata<'_>) -> Box<Self> {
        Box::new(Self {
            error: Some(error),
            record: Some(ErrorTsig::from_request(key.clone(), tsig, None)),
        })
    }

    /// Refuses somebody who has the secret.
    pub(crate) fn signed(
        error: TsigErrorCode,
        signer: TsigSigner,
        tsig: &TsigRdata<'_>,
    ) -> Box<Self> {
        let key = signer.key().clone();
        Box::new(Self {
            error: Some(error),
            record: Some(ErrorTsig::from_request(key, tsig, Some(signer))),
        })
    }

    /// Code of the response.
    pub fn rcode(&self) -> Rcode {
        self.error.map_or(Rcode::FORMERR, |_| Rcode::NOTAUTH)
    }

    /// What is wrong, for logs.
    pub fn reason(&self) -> &'static str {
        match self.error {
            None => "malformed TSIG record",
            Some(TsigErrorCode::Signature) => "BADSIG: signed with a different secret",
            Some(TsigErrorCode::Key) => "BADKEY: no key of this name and algorithm",
            Some(TsigErrorCode::Time) => "BADTIME: the clocks differ by more than 5 minutes",
            Some(TsigErrorCode::Truncated) => "BADTRUNC: truncated signatures are not accepted",
        }
    }

    /// Appends to the response what is wrong. `now` is in seconds since 1970.
    pub fn append(self, message: &mut Vec<u8>, now: u64) {
        let Some((error, record)) = self.error.zip(self.record) else {
            return;
        };
        let [_, _, server_time @ ..] = now.to_be_bytes();
        let id = message.first_chunk().copied().unwrap_or_default();
        let tsig = TsigRdata {
            algorithm: record.algorithm,
            // RFC 8945 §5.2.3: the time is that of the request, so that the client
            // takes the response.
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

// === impl Told ===

impl ErrorTsig {
    /// What repeats the record of the request.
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
