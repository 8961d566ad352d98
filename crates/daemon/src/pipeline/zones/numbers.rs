//! The serials of a block's zones, which outlast a configuration and are those of all
//! members of a cluster.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use portolan_cluster::{Versions, ZoneVersion};
use portolan_problems::Reporter;
use portolan_proto::Name;
use portolan_zone::dnssec::Signer;
use portolan_zone::{Row, Serials, Zone, is_newer};
use tokio::time::Instant;
use tracing::warn;

use super::{Numbering, problems};

/// The serials of the zones of one server block. Clones are the same.
#[derive(Clone, Debug, Default)]
pub(super) struct Numbers {
    /// The serials.
    all: Arc<Mutex<All>>,
    /// Whether other servers may have copies of the zones.
    is_transferred: bool,
    reporter: Arc<Reporter>,
}

/// All serials of a block.
#[derive(Debug, Default)]
struct All {
    /// Those given, by apex.
    given: BTreeMap<Name, Number>,
    /// Those that secondaries had when this process started.
    copies: BTreeMap<Name, u32>,
}

/// The serials of all blocks, by their keys and views.
#[derive(Debug, Default)]
pub(super) struct AllNumbers(Mutex<BTreeMap<String, Arc<Mutex<All>>>>);

/// The serial of a zone.
#[derive(Debug)]
struct Number {
    /// The serial.
    serials: Serials,
    /// Members that have another content, with the first and the last time that they said so.
    apart: BTreeMap<Arc<str>, (Instant, Instant)>,
}

// === impl Numbers ===

impl Numbers {
    /// The serial of a zone that has names merged in: `base` is the zone without them,
    /// `seconds` the time. Other members are told, if there are some.
    pub(super) fn next(
        &self,
        (base, merged): (&Zone, &Zone),
        signer: Option<&Signer>,
        numbering: Numbering,
        seconds: u32,
        versions: Option<&Versions>,
    ) -> u32 {
        let (apex, given) = (base.apex(), base.soa().serial);
        let content = merged.digest() ^ signer.map_or(0, Signer::digest);
        // To secondaries and members the serial of a file stands for the file alone. Where there
        // are none, it is that of the first version, whatever is merged in.
        let is_shared = self.is_transferred || versions.is_some();
        let first = if is_shared { base.digest() } else { content };
        let mut all = self.lock();
        let copy = all.copies.remove(apex);
        let number = all.given.entry(apex.clone()).or_insert_with(|| Number {
            serials: match numbering {
                Numbering::Origin | Numbering::Copied => Serials::new(given, first),
                Numbering::Clock => Serials::new(seconds.wrapping_sub(1), !content),
            },
            apart: BTreeMap::new(),
        });
        let serials = &mut number.serials;
        if let Some(versions) = versions {
            serials.set_row(Row::of(versions.number()));
        }
        let is_given = numbering != Numbering::Clock && content == base.digest();
        let mut serial = match numbering {
            _ if is_given => serials.adopt(content, given),
            // A secondary that is ahead after a restart would keep its copy until the signatures
            // expire, and not each can be asked. So the serial rises with the clock.
            Numbering::Origin | Numbering::Copied if is_shared && signer.is_some() => serials
                .change(
                    content,
                    given.wrapping_add(seconds.saturating_sub(SIGNED_SINCE)),
                ),
            Numbering::Origin | Numbering::Copied => serials.change(content, given),
            Numbering::Clock => serials.change(content, seconds),
        };
        // With an equal serial, a secondary may have other names than this server has now.
        // The primary of a copy knows what it has given to whom.
        let is_raised = !(is_given && numbering == Numbering::Copied);
        let is_stuck =
            |copy: &u32| is_raised && is_newer(*copy, serial) || !is_given && *copy == serial;
        if let Some(copy) = copy.filter(is_stuck) {
            serial = serials.surpass(copy).unwrap_or(serial);
        }
        if let Some(versions) = versions {
            let zone = apex.clone();
            versions.tell(ZoneVersion {
                zone,
                serial,
                content,
            });
        }
        serial
    }

    /// Whether this process has given no serial yet.
    pub(super) fn is_unused(&self) -> bool {
        self.lock().given.is_empty()
    }

    /// Takes the serials that secondaries have, to go on above them.
    pub(super) fn go_on_above(&self, copies: BTreeMap<Name, u32>) {
        self.lock().copies = copies;
    }

    /// Another member has a version. Says whether the zone gets another serial for it.
    /// `plugin` is the directive of the zone, if it is served.
    pub(super) fn hear(
        &self,
        member: &Arc<str>,
        version: &ZoneVersion,
        plugin: Option<&'static str>,
        now: Instant,
    ) -> bool {
        let mut all = self.lock();
        let Some(Number { serials, apart }) = all.given.get_mut(&version.zone) else {
            return false;
        };
        apart.retain(|_, (_, last)| now < *last + FORGOTTEN);
        match plugin.filter(|_| version.content != serials.content()) {
            Some(plugin) if apart.len() < MAX_APART || apart.contains_key(member) => {
                let (first, last) = apart.entry(Arc::clone(member)).or_insert((now, now));
                *last = now;
                if *first + LONG <= now {
                    let (zone, member) = (&version.zone, &**member);
                    self.reporter.raise_with(problems::zone_differs(zone, member, plugin), |problem| {
                        let (problem, hint) = (problem.kind.code, &*problem.remedy);
                        warn!(%zone, member, problem, hint, "members have different contents of the zone");
                    });
                }
            }
            _ => {
                if apart.remove(member).is_some() {
                    let subject = problems::member_subject(&version.zone, member);
                    self.reporter.clear(problems::ZONE_DIFFERS, &subject);
                }
            }
        }
        serials.hear(version.serial, version.content).is_some()
    }

    /// All serials, locked.
    fn lock(&self) -> MutexGuard<'_, All> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl AllNumbers ===

impl AllNumbers {
    /// The serials of the block with these keys.
    pub(super) fn of(&self, keys: String, is_transferred: bool) -> Numbers {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        Numbers {
            all: Arc::clone(all.entry(keys).or_default()),
            is_transferred,
            reporter: Arc::default(),
        }
    }
}

/// 2026-01-01: the seconds since then are added to the serial of a signed zone.
const SIGNED_SINCE: u32 = 1_767_225_600;

/// Members whose names are on their way have other contents for less than this.
const LONG: Duration = Duration::from_mins(1);

/// A member that has not repeated its version for this long has left, and starts anew if it returns.
const FORGOTTEN: Duration = Duration::from_mins(2);

/// Most members of which it is known that their contents differ.
const MAX_APART: usize = 256;
