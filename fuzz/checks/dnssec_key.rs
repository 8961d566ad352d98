//! Checks DNSSEC key files: a key is accepted only with its own private part, and no error reveals
//! that part.

use portolan_proto::{Class, Rtype, Section};
use portolan_zone::dnssec::ZoneKey;
use portolan_zone::{InputFile, ParseError, read_record};

/// The first line for each field wins, so prepending these lines replaces the secret of any kind of
/// key.
const OTHER_SECRET: &[u8] = b"PrivateKey: AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=\n\
                              Prime1: AQEB\n";

/// Treats the input as a `.key` file, a NUL byte and a `.private` file. Returns whether they
/// are a key.
pub(crate) fn check(input: &[u8]) -> bool {
    let mut files = input.splitn(2, |byte| *byte == 0);
    let public = files.next().unwrap_or_default();
    let private = files.next().unwrap_or_default();
    let public_text = String::from_utf8_lossy(public).to_ascii_lowercase();
    // One such line can take seconds, within the limits of a zone file.
    if public_text.contains("$generate") {
        return false;
    }
    match read(public, private) {
        Ok(key) => {
            let ds = read_record(&key.ds_line(key.owner()), Section::Answer, Class::IN)
                .expect("the DS line is a record");
            assert_eq!((&ds.owner, ds.rtype), (key.owner(), Rtype::DS));
            assert!(ds.rdata.starts_with(&key.tag().to_be_bytes()));
            assert!(read(public, &[OTHER_SECRET, private].concat()).is_err());
            true
        }
        Err(error) => {
            let message = error.to_string();
            assert!(!message.contains(char::is_control), "{message:?}");
            // Errors in the public file may quote it.
            if &*error.file != "K.key" {
                assert_eq!(&*error.file, "K.private");
                let private = String::from_utf8_lossy(private);
                let words = private.split(|c: char| !c.is_ascii_alphanumeric());
                // No word in an error message is this long.
                for word in words.filter(|word| word.len() >= 20) {
                    assert!(!message.contains(word), "{message}");
                }
            }
            false
        }
    }
}

fn read(public: &[u8], private: &[u8]) -> Result<ZoneKey, ParseError> {
    let source = |name: &str, octets: &[u8]| InputFile {
        name: name.into(),
        octets: octets.to_vec(),
    };
    ZoneKey::read(source("K.key", public), source("K.private", private))
}
