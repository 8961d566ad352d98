//! The certificates of one origin, in memory.

use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;

use arc_swap::ArcSwap;

use crate::Certificate;
use crate::LoadError;
use crate::Origin;
use crate::files::OpenFiles;
use crate::files::Stamp;

/// The certificates of one origin. What cannot be used never replaces what can.
#[derive(Debug)]
pub struct Store {
    /// Where they are kept.
    origin: Origin,
    /// Each with the id of its entry. Handshakes read them without a lock.
    certificates: ArcSwap<Vec<(String, Arc<Certificate>)>>,
    /// What is known of the files.
    seen: Mutex<Seen>,
}

/// What came of a look at the files.
#[derive(Debug, Default)]
pub(crate) struct Refreshed {
    /// Certificates that are new.
    pub(crate) renewed: Vec<Arc<Certificate>>,
    /// What cannot be used.
    pub(crate) errors: Vec<LoadError>,
}

/// What is known of the files of an origin.
#[derive(Debug, Default)]
struct Seen {
    /// Those that are open.
    open: OpenFiles,
    /// Their stamps before they were read last.
    stamps: Vec<Option<Stamp>>,
    /// Whether that reading had errors which are not reported yet.
    is_in_doubt: bool,
}

// === impl Store ===

impl Store {
    /// Reads an origin. Gives what cannot be used as well.
    pub fn load(origin: Origin) -> (Self, Vec<LoadError>) {
        let mut store = Self {
            origin,
            certificates: ArcSwap::default(),
            seen: Mutex::default(),
        };
        let mut seen = Seen::default();
        seen.stamps = store.origin.stamps(&seen.open);
        let errors = store.read(&mut seen.open, false).errors;
        store.seen = Mutex::new(seen);
        (store, errors)
    }

    /// Where the certificates are kept.
    pub fn origin(&self) -> &Origin {
        &self.origin
    }

    /// The certificates.
    pub fn certificates(&self) -> Vec<Arc<Certificate>> {
        let certificates = self.certificates.load();
        certificates.iter().map(|(_, it)| Arc::clone(it)).collect()
    }

    /// Reads the files again if they have changed. Errors are given once, when the files have
    /// stood still for one more look: a writer may be halfway through.
    pub(crate) fn refresh(&self) -> Refreshed {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let stamps = self.origin.stamps(&seen.open);
        let has_changed = stamps != seen.stamps;
        if !has_changed && !seen.is_in_doubt {
            return Refreshed::default();
        }
        let mut refreshed = self.read(&mut seen.open, self.certificates.load().is_empty());
        seen.stamps = stamps;
        seen.is_in_doubt = has_changed && !refreshed.errors.is_empty();
        if has_changed {
            refreshed.errors.clear();
        }
        refreshed
    }

    /// Reads the files, and takes what can be used. A store that `is_waiting` is known to be empty.
    fn read(&self, open: &mut OpenFiles, is_waiting: bool) -> Refreshed {
        let mut refreshed = Refreshed::default();
        let entries = match self.origin.read(open) {
            Ok(entries) => entries,
            // Traefik writes its account before its first certificate.
            Err(LoadError::Empty(_)) if is_waiting => return refreshed,
            Err(error) => {
                refreshed.errors.push(error);
                return refreshed;
            }
        };
        let old = self.certificates.load_full();
        let mut new = Vec::new();
        for entry in entries {
            match entry.certificate.map(Arc::new) {
                Ok(certificate) => {
                    if old
                        .iter()
                        .all(|(_, old)| old.key.cert != certificate.key.cert)
                    {
                        refreshed.renewed.push(Arc::clone(&certificate));
                    }
                    new.push((entry.id, certificate));
                }
                Err(error) => {
                    refreshed.errors.push(error);
                    new.extend(old.iter().find(|(id, _)| *id == entry.id).cloned());
                }
            }
        }
        self.certificates.store(Arc::new(new));
        refreshed
    }
}

#[cfg(test)]
mod tests;
