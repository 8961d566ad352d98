//! The certificates of one origin, in memory.

use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;

use arc_swap::ArcSwap;
use portolan_problems::ProblemReporter;

use crate::CertificateLoadError;
use crate::CertificateSource;
use crate::ServerCertificate;
use crate::files::FileStamp;
use crate::files::OpenFiles;
use crate::problems;

/// The certificates of one origin. What cannot be used never replaces what can.
#[derive(Debug)]
pub struct CertificateStore {
    /// Where they are kept.
    origin: CertificateSource,
    /// Each with the id of its entry. Handshakes read them without a lock.
    certificates: ArcSwap<Vec<(String, Arc<ServerCertificate>)>>,
    /// What is known of the files.
    seen: Mutex<WatchedFiles>,
    /// Holds the problem of files that cannot be loaded.
    reporter: ProblemReporter,
}

/// What came of a look at the files.
#[derive(Debug, Default)]
pub(crate) struct RefreshResult {
    /// Certificates that are new.
    pub(crate) renewed: Vec<Arc<ServerCertificate>>,
    /// What cannot be used.
    pub(crate) errors: Vec<CertificateLoadError>,
    /// Why a store that has never had a certificate still has none, if that is no error.
    pub(crate) waiting: Option<CertificateLoadError>,
    /// Whether the files were read, and all could be used.
    pub(crate) is_ok: bool,
}

/// What is known of the files of an origin.
#[derive(Debug, Default)]
struct WatchedFiles {
    /// Those that are open.
    open: OpenFiles,
    /// Their stamps before they were read last.
    stamps: Vec<Option<FileStamp>>,
    /// Whether that reading had errors which are not reported yet.
    has_pending_errors: bool,
}

// === impl Store ===

impl CertificateStore {
    /// Reads an origin. Gives what cannot be used as well.
    pub fn load(origin: CertificateSource) -> (Self, Vec<CertificateLoadError>) {
        let mut store = Self {
            origin,
            certificates: ArcSwap::default(),
            seen: Mutex::default(),
            reporter: ProblemReporter::new(),
        };
        let mut seen = WatchedFiles::default();
        seen.stamps = store.origin.stamps(&seen.open);
        let errors = store.read(&mut seen.open, false).errors;
        store.seen = Mutex::new(seen);
        (store, errors)
    }

    /// Where the certificates are kept.
    pub fn origin(&self) -> &CertificateSource {
        &self.origin
    }

    /// The certificates.
    pub fn certificates(&self) -> Vec<Arc<ServerCertificate>> {
        let certificates = self.certificates.load();
        certificates.iter().map(|(_, it)| Arc::clone(it)).collect()
    }

    /// Raises the problem for an error of a reading, or clears it if there is none.
    pub(crate) fn report(&self, error: Option<&CertificateLoadError>) {
        let is_empty = self.certificates.load().is_empty();
        let problem = error.map(|error| problems::unloadable(&self.origin, is_empty, error));
        let error = error.map(tracing::field::display);
        for kind in [problems::NO_CERTIFICATE, problems::BAD_CERTIFICATE_FILE] {
            let problem = problem.clone().filter(|problem| problem.kind == kind);
            self.reporter.replace_with(kind, problem, |problem| {
                let (problem, hint) = (problem.kind.code, &problem.remedy);
                if is_empty {
                    tracing::warn!(
                        plugin = "tls",
                        error,
                        problem,
                        hint,
                        "waiting for a certificate"
                    );
                } else {
                    tracing::error!(
                        plugin = "tls",
                        error,
                        problem,
                        hint,
                        "cannot load a certificate, keeping the last"
                    );
                }
            });
        }
    }

    /// Reads the files again if they have changed. Errors are given once, when the files have
    /// stood still for one more look: a writer may be halfway through.
    pub(crate) fn refresh(&self) -> RefreshResult {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let stamps = self.origin.stamps(&seen.open);
        let has_changed = stamps != seen.stamps;
        if !has_changed && !seen.has_pending_errors {
            return RefreshResult::default();
        }
        let mut refreshed = self.read(&mut seen.open, self.certificates.load().is_empty());
        seen.stamps = stamps;
        seen.has_pending_errors = has_changed && !refreshed.errors.is_empty();
        if has_changed {
            refreshed.errors.clear();
        }
        refreshed
    }

    /// Reads the files, and takes what can be used. A store that `is_waiting` is known to be empty.
    fn read(&self, open: &mut OpenFiles, is_waiting: bool) -> RefreshResult {
        let mut refreshed = RefreshResult::default();
        let entries = match self.origin.read(open) {
            Ok(entries) => entries,
            // Traefik writes its account before its first certificate.
            Err(error @ CertificateLoadError::Empty(_)) if is_waiting => {
                refreshed.waiting = Some(error);
                return refreshed;
            }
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
        refreshed.is_ok = refreshed.errors.is_empty();
        refreshed
    }
}

#[cfg(test)]
mod tests;
