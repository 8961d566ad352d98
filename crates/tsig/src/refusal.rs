//! Why a request is not taken, and what the client is told.

use portolan_proto::Name;
use portolan_proto::Rcode;

use crate::Signer;
use crate::record::Tsig;

/// A request whose signature does not hold.
#[derive(Debug)]
pub struct Refusal {
    /// What is wrong with it; `None` if it is no signature at all.
    error: Option<Error>,
    /// The record to answer with.
    told: Option<Told>,
}

/// What a response has that tells of an error.
#[derive(Debug)]
struct Told {
    /// Name of the key.
    key: Name,
    /// Name of the algorithm.
    algorithm: Name,
    /// When the request was signed.
    time: u64,
    /// Its fudge.
    fudge: u16,
    /// Signs the response, if the secrets are the same.
    signer: Option<Signer>,
}

/// What is wrong with a signature (RFC 8945 §5.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Error {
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

impl Refusal {
    /// RFC 8945 §5.1, §5.2: what cannot be read is a format error.
    pub(crate) fn malformed() -> Box<Self> {
        Box::new(Self {
            error: None,
            told: None,
        })
    }

    /// RFC 8945 §5.3.2: who does not have the secret gets no signature.
    pub(crate) fn unsigned(error: Error, key: &Name, tsig: &Tsig<'_>) -> Box<Self> {
        Box::new(Self {
            error: Some(error),
            told: Some(Told::of(key.clone(), tsig, None)),
        })
    }

    /// Refuses somebody who has the secret.
    pub(crate) fn signed(error: Error, signer: Signer, tsig: &Tsig<'_>) -> Box<Self> {
        let key = signer.key().clone();
        Box::new(Self {
            error: Some(error),
            told: Some(Told::of(key, tsig, Some(signer))),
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
            Some(Error::Signature) => "BADSIG: signed with a different secret",
            Some(Error::Key) => "BADKEY: no key of this name and algorithm",
            Some(Error::Time) => "BADTIME: the clocks differ by more than 5 minutes",
            Some(Error::Truncated) => "BADTRUNC: truncated signatures are not accepted",
        }
    }

    /// Appends to the response what is wrong. `now` is in seconds since 1970.
    pub fn append(self, message: &mut Vec<u8>, now: u64) {
        let Some((error, told)) = self.error.zip(self.told) else {
            return;
        };
        let [_, _, server_time @ ..] = now.to_be_bytes();
        let id = message.first_chunk().copied().unwrap_or_default();
        let tsig = Tsig {
            algorithm: told.algorithm,
            // RFC 8945 §5.2.3: the time is that of the request, so that the client
            // takes the response.
            time: told.time,
            fudge: told.fudge,
            mac: &[],
            original_id: u16::from_be_bytes(id),
            error: error as u16,
            other: if error == Error::Time {
                &server_time
            } else {
                &[]
            },
        };
        match told.signer {
            Some(mut signer) => signer.append(tsig, message),
            None => tsig.append(&told.key, message),
        }
    }
}

// === impl Told ===

impl Told {
    /// What repeats the record of the request.
    fn of(key: Name, tsig: &Tsig<'_>, signer: Option<Signer>) -> Self {
        Self {
            key,
            algorithm: tsig.algorithm.clone(),
            time: tsig.time,
            fudge: tsig.fudge,
            signer,
        }
    }
}
