//! Two changes that contradict each other, of which the later one applies.

use std::fmt;

use portolan_clients::{ClientId, ClientName};
use portolan_proto::{Name, Rtype};
use portolan_state::ActiveSetting;

use crate::record::CustomRecordError;
use crate::rule::{Rule, dotted};
use crate::{ChangeError, Remedy};

/// A change that has no effect, because a later one contradicts it. It is displayed as sentences,
/// which may name clients and sites.
#[derive(Clone, Debug)]
pub struct Conflict {
    pub(crate) kind: ConflictKind,
    /// The keys whose change could let the losers apply again.
    pub(crate) winners: Vec<String>,
    /// The keys whose stored values are not in effect, or only in part.
    pub(crate) losers: Vec<String>,
}

#[derive(Clone, Debug)]
pub(crate) enum ConflictKind {
    /// Two clients have one ID.
    SharedId {
        id: ClientId,
        winner: ClientName,
        loser: ClientName,
    },
    /// Two lists have one URL.
    SharedUrl { winner: String, loser: String },
    /// Two spellings of one regular expression have opposite rules. This one has lost.
    OppositeRule(Box<Rule>),
    /// A group was removed after these settings had been made for it.
    GroupRemoved {
        group: ClientName,
        clients: Vec<ClientName>,
        lists: Vec<String>,
        others: usize,
    },
    /// A group was used after its removal.
    GroupKept(ClientName),
    /// The records of this name and type do not fit beside later ones.
    Records(Name, Rtype, CustomRecordError),
    /// Two members have changed the same key. The merge has stored this description.
    Recorded(String),
}

/// The number of names that one sentence lists.
const MAX_LISTED_NAMES: usize = 5;

impl Conflict {
    pub(crate) fn recorded(note: &ActiveSetting<'_>) -> Self {
        Self {
            kind: ConflictKind::Recorded(note.value.replace(char::is_control, " ")),
            winners: Vec::new(),
            losers: vec![note.key.to_owned()],
        }
    }

    /// Returns the refusal of a change that would cause this conflict.
    pub(crate) fn refusal(&self) -> ChangeError {
        match &self.kind {
            ConflictKind::SharedId { id, loser, .. } => {
                ChangeError::invalid("ids", format!("{id} belongs to {loser}"))
                    .with_remedy(Remedy::RemoveClient(*loser))
            }
            ConflictKind::GroupRemoved { clients, lists, .. } => {
                match (clients.first(), lists.first()) {
                    (Some(client), _) => {
                        ChangeError::invalid("name", format!("{client} is in the group"))
                            .with_remedy(Remedy::MoveClient(*client))
                    }
                    (None, Some(list)) => ChangeError::invalid(
                        "name",
                        format!(
                            "the list {list} is for the group: remove the list first, or add it again for other groups"
                        ),
                    ),
                    (None, None) => ChangeError::invalid("name", self),
                }
            }
            ConflictKind::Records(.., error) => ChangeError::invalid("values", error),
            _ => ChangeError::invalid("name", self),
        }
    }
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.kind {
            ConflictKind::SharedId { id, winner, loser } => {
                write!(
                    f,
                    "Both {winner} and {loser} were given the ID {id}. It belongs to {winner}."
                )
            }
            ConflictKind::SharedUrl { winner, loser } => {
                write!(
                    f,
                    "The lists {winner} and {loser} have the same URL. Only {winner} is kept."
                )
            }
            ConflictKind::OppositeRule(rule) => {
                let (names, audience, effect) =
                    (&rule.names, &rule.audience, rule.action.opposite().effect());
                write!(
                    f,
                    "{names} was both allowed and denied for {audience}. It is {effect}."
                )
            }
            ConflictKind::GroupRemoved {
                group,
                clients,
                lists,
                others,
            } => {
                write!(f, "The group {group} was removed while it was in use.")?;
                if !clients.is_empty() {
                    write!(
                        f,
                        " These clients are now in the default group: {}.",
                        listed(clients)
                    )?;
                }
                if !lists.is_empty() {
                    write!(f, " These lists were for it: {}.", listed(lists))?;
                }
                match others {
                    0 => Ok(()),
                    _ => f.write_str(" Its rules and other settings are gone."),
                }
            }
            ConflictKind::GroupKept(group) => write!(
                f,
                "The group {group} was removed, but a later change uses it. It is back, without its earlier offline times, safe search and rules."
            ),
            ConflictKind::Records(name, _, CustomRecordError::AliasLoop) => {
                write!(
                    f,
                    "The alias {} would lead back to itself, so it is left out.",
                    dotted(name)
                )
            }
            ConflictKind::Records(name, rtype, _) => {
                write!(
                    f,
                    "{} was given both an alias and an address. Its {rtype} record is left out.",
                    dotted(name)
                )
            }
            ConflictKind::Recorded(text) => f.write_str(text),
        }
    }
}

fn listed(names: &[impl ToString]) -> String {
    let shown =
        Vec::from_iter(names.iter().take(MAX_LISTED_NAMES).map(ToString::to_string)).join(", ");
    match names.len().saturating_sub(MAX_LISTED_NAMES) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}
