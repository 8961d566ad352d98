//! The cause of an answer, and its sentences.

mod split;
mod zone;

use crate::Facts;
use crate::Gone;
use crate::Heard;
use crate::Known;
use crate::Near;
use crate::Owner;
use crate::Suspect;
use crate::Suspicion;
use crate::Told;
use crate::age::age;
use crate::phrase::all;
use crate::phrase::capital;
use crate::phrase::some;
use crate::special;

/// Why a name answers what it answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The cause, in one word.
    pub cause: &'static str,
    /// The first sentence.
    pub title: String,
    /// The sentences that follow.
    pub text: String,
    /// What can be done about it.
    pub remedy: Option<String>,
}

/// The cause of an answer: the first that holds, in a fixed order. What else came close is
/// told beside it.
pub fn judge(facts: &Facts) -> (Finding, Vec<Near>) {
    let found = facts
        .before_names()
        .or_else(|| facts.in_zone())
        .or_else(|| Some(facts.with_hidden_types(facts.known()?)))
        .or_else(|| facts.public_alias())
        .or_else(|| facts.almost_known())
        .unwrap_or_else(|| facts.unknown());
    let near = facts.near(found.cause);
    (found, near)
}

// === impl Finding ===

impl Finding {
    /// A cause without a remedy.
    fn new(cause: &'static str, title: impl Into<String>, text: impl Into<String>) -> Self {
        Self {
            cause,
            title: title.into(),
            text: text.into(),
            remedy: None,
        }
    }

    /// The same with a remedy.
    fn or(self, remedy: impl Into<String>) -> Self {
        Self {
            remedy: Some(remedy.into()),
            ..self
        }
    }
}

// === impl Facts ===

impl Facts {
    /// What ends a question before anybody looks for its name.
    fn before_names(&self) -> Option<Finding> {
        let name = &self.name;
        if self.block.is_none() {
            let title = format!("No server block matches {name}.");
            if let Some(suspect) = self.main_suspect() {
                let (_, text, remedy) = self.accuse(suspect);
                let text = format!("{text} {}", self.effect());
                return Some(Finding::new("no_block", title, text).or(remedy));
            }
            let remedy = "Add a server block for the zone of this name, or for \".\".";
            return Some(Finding::new("no_block", title, self.effect()).or(remedy));
        }
        if matches!(&*self.rtype, "AXFR" | "IXFR") && self.decider.is_none() {
            let title = format!("{name} is not transferred.");
            return Some(Finding::new("transfer", title, self.effect()));
        }
        if self.awaits_kubernetes {
            let text = format!(
                "Kubernetes has not listed its objects yet. {}",
                self.effect()
            );
            return Some(Finding {
                remedy: self.kubernetes.as_ref().map(|trouble| trouble.told().2),
                ..Finding::new("kubernetes_away", self.answer_title(), text)
            });
        }
        // Directives that answer by themselves need no name in a table.
        let decider = self.decider.as_ref()?;
        if self.zone.is_some() || is_table(&decider.name) || is_last(&decider.name) {
            return None;
        }
        let text = format!("The answer comes from {}.", decider.phrase());
        Some(Finding::new("directive", self.answer_title(), text))
    }

    /// What is known of the name here.
    fn known(&self) -> Option<Finding> {
        let name = &self.name;
        match &self.known {
            Known::Nothing => None,
            Known::Loop => {
                let mut way = vec![name.clone()];
                for alias in &self.aliases {
                    if way.contains(alias) {
                        break;
                    }
                    way.push(alias.clone());
                }
                let title = format!("{name} is an alias that leads back to itself.");
                let text = format!("The CNAME chain is {}. {}", way.join(", "), self.effect());
                let found = Finding::new("alias_loop", title, text);
                Some(match self.owners.first() {
                    Some(owner) => {
                        found.or(format!("Change portolan.target of {}.", owner.short()))
                    }
                    None => found,
                })
            }
            _ if let Some(alias) = self.aliases.first() => {
                let title = format!("{name} is an alias of {alias}.");
                let text = format!("{} {}", self.says_so(""), self.effect());
                Some(Finding::new("alias", title, text))
            }
            Known::OtherTypes(types) if types.is_empty() => Some(Finding::new(
                "other_type",
                self.answer_title(),
                "The name exists, but currently has no address.",
            )),
            Known::OtherTypes(types) => {
                let title = format!("{name} has no {} record.", self.rtype);
                let text = format!(
                    "The name has only {} records, so the answer is empty.",
                    all(types)
                );
                Some(Finding::new("other_type", title, text))
            }
            Known::Records => Some(self.known_records()),
        }
    }

    /// What is answered from the names that are known here.
    fn known_records(&self) -> Finding {
        let title = self.answer_title();
        if let (Some(left), [owner]) = (self.lingers, &self.owners[..]) {
            let seconds = left.as_secs().max(1);
            let title = format!("{} for another {seconds} s.", title.trim_end_matches('.'));
            let text = format!("{} has stopped.", capital(&owner.phrase()));
            return Finding::new("lingers", title, text);
        }
        if let Some((owner, before)) = &self.covered {
            let text = format!(
                "{} {} is shadowed by {before}, which runs first.",
                self.says_so(""),
                capital(&owner.phrase()),
            );
            let first = self.owners.first();
            let is_line = first.is_some_and(|owner| owner.line.is_some());
            let what = if is_line { "line" } else { "other record" };
            let remedy = format!("Remove the {what} if the {} should answer.", kind(owner));
            return Finding::new("covered", title, text).or(remedy);
        }
        match &self.wildcard {
            Some(wildcard) => {
                let by = format!(", through the wildcard {wildcard}");
                Finding::new("wildcard", title, self.says_so(&by))
            }
            None => Finding::new("known", title, self.says_so("")),
        }
    }

    /// Who almost has the name, or had it.
    fn almost_known(&self) -> Option<Finding> {
        let effect = self.effect();
        let title = format!("{} is not a local name.", self.name);
        let found = |cause, text: String| {
            let text = format!("{text} {effect}");
            Finding::new(cause, title.clone(), text.trim())
        };
        if let Some(suspect) = self.main_suspect() {
            let (cause, text, remedy) = self.accuse(suspect);
            return Some(found(cause, text).or(remedy));
        }
        if let Some(gone) = &self.gone {
            let Gone {
                owner,
                ago,
                is_member_away,
            } = gone;
            let had = format!(
                "{} had this name until {} ago",
                capital(&owner.phrase()),
                age(*ago)
            );
            return Some(if *is_member_away {
                let text = format!("{had}, and {} is unreachable.", owner.host);
                found("member_away", text)
                    .or(format!("Check that Portolan is running on {}.", owner.host))
            } else {
                found("removed", format!("{had}."))
            });
        }
        if let Some(trouble) = &self.kubernetes {
            let (cause, text, remedy) = trouble.told();
            return Some(found(cause, text).or(remedy));
        }
        if let Some(away) = self.docker_away {
            let away = age(away);
            let text =
                format!("Docker has been unreachable for {away}, so new containers are not seen.");
            // The remedy depends on the cause, and comes with the related problem.
            return Some(found("docker_away", text));
        }
        let slip = self.close.iter().find(|(_, is_slip)| *is_slip);
        let slip = slip.filter(|_| self.kept.is_none());
        slip.map(|(close, _)| found("misspelled", format!("Did you mean {close}?")))
    }

    /// What becomes of a name that nobody here has ever had.
    fn unknown(&self) -> Finding {
        let (name, effect) = (&self.name, self.effect());
        let not_local = format!("{name} is not a local name.");
        if let Some(decider) = self.decider.as_ref().filter(|it| is_last(&it.name)) {
            let title = format!("{name} resolves to the client's own address.");
            let text = format!(
                "{} answers queries for all unknown names.",
                decider.phrase()
            );
            return Finding::new("whoami", title, text);
        }
        if self.is_refused {
            let client = &self.client;
            let text = format!("Queries from {client} are not forwarded, so it gets REFUSED.");
            let forward = told("forward", &self.forward).phrase();
            let remedy = format!("Add the client's network to allow_from of {forward}.");
            return Finding::new("client_refused", not_local, text).or(remedy);
        }
        if self.is_special {
            let (title, text) = special::reason(name);
            return Finding::new("special", title, format!("{text} {effect}"));
        }
        if let Some(kept) = self.kept {
            return self.kept_by_cache(kept.remaining, kept.is_failure);
        }
        if !self.upstreams.is_empty() {
            return self.asked_upstream();
        }
        let Some(decider) = &self.decider else {
            let text =
                format!("It is not a local name, and no upstream is configured for it. {effect}");
            let remedy = "Add forward to the server block, or remove fallthrough.";
            return Finding::new("nowhere", self.answer_title(), text).or(remedy);
        };
        let decides = format!("{} has no fallthrough for this name.", decider.phrase());
        let remedy = self.way_to_upstreams(decider);
        if self.heard == Heard::Nothing {
            let title = format!("{name} gets no answer.");
            let text = format!("It is not a local name, and {decides}");
            return Finding::new("dropped", title, text).or(remedy);
        }
        Finding::new("unknown", not_local, format!("{decides} {effect}")).or(remedy)
    }

    /// All that has to change for upstreams to be asked about a name that `decider` stops.
    fn way_to_upstreams(&self, decider: &Told) -> String {
        // A pool has no such property: it lets names pass as soon as a stage is behind it.
        if decider.name == "pool" && self.lacks_forward {
            return "Add forward to the server block to resolve unknown names upstream.".to_owned();
        }
        let mut places = vec![format!("to {}", decider.phrase())];
        let further = self.further_deciders.iter();
        places.extend(further.map(|it| format!("to {}", it.phrase())));
        let forward = match self.lacks_forward {
            true => ", and forward to the server block,",
            false => "",
        };
        format!(
            "Add fallthrough {}{forward} to resolve unknown names upstream.",
            all(&places)
        )
    }

    /// What the cache answers.
    fn kept_by_cache(&self, remaining: Option<u32>, is_failure: bool) -> Finding {
        let until = match remaining {
            Some(seconds) => format!("is cached for another {seconds} s."),
            None => {
                "has expired, but is served from the cache until an upstream answers.".to_owned()
            }
        };
        if is_failure {
            let title = format!("The lookup of {} fails.", self.name);
            let text = format!("No upstream answered. The failure {until}");
            return Finding::new("failed", title, text);
        }
        let text = format!("The answer came from an upstream and {until}");
        let remedy = format!(
            "If the answer is out of date, run portolan flush {}",
            self.name
        );
        let is_denied = matches!(&self.heard, Heard::Response { values, .. } if values.is_empty());
        let cause = if is_denied { "denied" } else { "cached" };
        Finding::new(cause, self.answer_title(), text).or(remedy)
    }

    /// Whom `forward` asks.
    fn asked_upstream(&self) -> Finding {
        let name = &self.name;
        if let Heard::Response { code, .. } = &self.heard {
            let text = match (&self.forward_failure, &**code) {
                (Some(failure), _) => {
                    format!("No upstream answered: {failure}. {}", self.effect())
                }
                (None, "NOERROR" | "NXDOMAIN") => "The answer comes from an upstream.".to_owned(),
                (None, code) => format!("An upstream answered {code}."),
            };
            return Finding::new("forwarded", self.answer_title(), text);
        }
        let failures = self.upstreams.iter().map(|upstream| {
            let failure = upstream.failure.as_ref()?;
            Some(format!("{} {failure}", upstream.address))
        });
        if let Some(failures) = failures.collect::<Option<Vec<String>>>() {
            let text = format!("{}, so clients get SERVFAIL.", all(&failures));
            let many = if failures.len() > 1 {
                "upstreams"
            } else {
                "upstream"
            };
            let is_unreachable = |failure: &String| {
                let mut causes = ["refuses", "times out", "cannot be reached"].iter();
                causes.any(|cause| failure.ends_with(cause))
            };
            // For other causes, the problem in the registry has the remedy.
            let remedy = match failures.iter().all(is_unreachable) {
                true => format!("Check that this host can reach the {many}."),
                false => "Run portolan status to see the cause and the fix.".to_owned(),
            };
            return Finding::new("no_upstream", format!("The lookup of {name} fails."), text)
                .or(remedy);
        }
        let order: Vec<&str> = self.upstreams.iter().map(|it| &*it.address).collect();
        let text = match &order[..] {
            [] => String::new(),
            [only] => format!("The query is sent to {only}."),
            [first, then @ ..] => format!(
                "The query is sent to {first} first, then to {}.",
                then.join(", then to ")
            ),
        };
        Finding::new("forwarded", format!("{name} is looked up upstream."), text)
    }

    /// Why somebody has the name almost: the cause, a sentence and a remedy.
    fn accuse(&self, suspect: &Suspect) -> (&'static str, String, String) {
        let (who, name) = (suspect.owner.short(), &self.name);
        let container = suspect.owner.name.as_deref().unwrap_or_default();
        let has = format!("{} has", capital(&who));
        match &suspect.why {
            Suspicion::Stopped if suspect.owner.kind == "service" => (
                "stopped",
                format!("{has} this name, but none of its tasks is running."),
                format!("Run docker service ps {container} to see why."),
            ),
            Suspicion::Stopped => (
                "stopped",
                format!("{has} this name, but is stopped."),
                format!("Run docker start {container}"),
            ),
            Suspicion::Unhealthy => (
                "unhealthy",
                format!("{has} this name, but is not healthy."),
                format!("Run docker inspect {container} to see why."),
            ),
            Suspicion::WrongLabel { label, right } => (
                "wrong_label",
                format!("{has} this name in {label}, a label that is not read."),
                match &**label {
                    "com.docker.compose.service" => format!(
                        "Add the label {right}={name}, or name every service: add \
                         \"names {{service}}.{{project}}.ZONE\" to docker-cluster."
                    ),
                    _ => format!("Add the label {right}={name}."),
                },
            ),
            Suspicion::OnlyPublished { right } => (
                "only_published",
                format!("{has} this name in a label that only publishes it to other DNS servers."),
                format!("To serve the name here too, add the label {right}={name}."),
            ),
            Suspicion::BadName { text } => (
                "bad_name",
                format!("{has} \"{text}\" in its label, which is not a valid DNS name."),
                format!("Change the label to {name}."),
            ),
            Suspicion::RuleNotRead { written } => (
                "rule_not_read",
                format!("{has} this name in a Traefik rule, but Traefik labels are not read."),
                format!("Add traefik_labels to docker-cluster ({written})."),
            ),
            Suspicion::NotSelected { written, labels } => (
                "not_selected",
                format!(
                    "{} has this name, but the \"only\" filter excludes it.",
                    capital(&who)
                ),
                format!(
                    "Change its label {}, or \"only\" in docker-cluster ({written}).",
                    labels.join(" or ")
                ),
            ),
            Suspicion::BadLine { fault } => (
                "bad_line",
                format!("{has} this name, but {fault}."),
                "Fix that line.".to_owned(),
            ),
            Suspicion::NoAddress => (
                "no_address",
                format!("{has} this name, but the address of this host is unknown."),
                "Set HOSTIP to the address of this host.".to_owned(),
            ),
            Suspicion::LeftOut { cause, why, remedy } => (
                cause,
                format!("{has} this name, but {why}."),
                (*remedy).to_owned(),
            ),
            Suspicion::OtherBlock(other) => self.other_block(&suspect.owner, other),
        }
    }

    /// Returns the cause, a sentence and a remedy for a name that `owner` has in another block.
    fn other_block(&self, owner: &Owner, other: &Told) -> (&'static str, String, String) {
        let (who, other) = (capital(&owner.short()), quoted(other).phrase());
        let has = format!("{who} has this name in the server block {other}");
        let Some(asked) = &self.block else {
            let name = &self.name;
            let remedy = format!("Add the zone of {name} to the server block {other}.");
            return ("other_block", format!("{has}."), remedy);
        };
        // A dot alone would be read as the end of a sentence.
        let asked = match &*asked.name {
            "." => quoted(asked),
            _ => asked.clone(),
        };
        let remedy = match &*owner.kind {
            "container" | "service" => format!("Add docker-cluster to {}.", asked.name),
            _ => format!("Add the name to the server block {}.", asked.name),
        };
        let text = format!("{has}, but the query goes to {}.", asked.phrase());
        ("other_block", text, remedy)
    }

    /// Returns the suspect that can be the cause.
    fn main_suspect(&self) -> Option<&Suspect> {
        let first = self.suspects.first();
        first.filter(|it| self.block.is_some() || matches!(it.why, Suspicion::OtherBlock(_)))
    }

    /// What came close to being the cause.
    fn near(&self, cause: &str) -> Vec<Near> {
        let mut near: Vec<Near> = Vec::new();
        let is_cause = |what: &str, first: bool| {
            first && self.main_suspect().is_some() && (what == cause || cause == "no_block")
        };
        for (index, suspect) in self.suspects.iter().enumerate() {
            let (what, text, remedy) = self.accuse(suspect);
            if !is_cause(what, index == 0) {
                near.push(Near {
                    cause: what.to_owned(),
                    text,
                    remedy: Some(remedy),
                });
            }
        }
        if matches!(
            cause,
            "not_in_zone" | "unknown" | "nowhere" | "dropped" | "special" | "forwarded" | "denied"
        ) {
            near.extend(self.unread.iter().map(|text| Near {
                cause: "not_read".to_owned(),
                text: text.clone(),
                remedy: None,
            }));
        }
        near.truncate(MAX_NEAR);
        if self.known == Known::Nothing && !matches!(cause, "zone" | "hidden_by_zone") {
            // The first slip is the cause, if that is a slip.
            let is_cause = |(_, is_slip): &&(String, bool)| cause == "misspelled" && *is_slip;
            let told = self.close.iter().position(|close| is_cause(&close));
            let others = self.close.iter().enumerate();
            let others = others.filter(|(index, _)| Some(*index) != told);
            near.extend(others.map(|(_, (name, _))| Near {
                cause: "misspelled".to_owned(),
                text: name.clone(),
                remedy: None,
            }));
        }
        near
    }

    /// What the client gets, as a title.
    fn answer_title(&self) -> String {
        let name = &self.name;
        match &self.heard {
            Heard::Response { code, values } if code == "NOERROR" && values.is_empty() => {
                format!("{name} has no {} record.", self.rtype)
            }
            Heard::Response { code, values } if code == "NOERROR" => {
                format!("{name} is {}.", some(values, MAX_VALUES))
            }
            Heard::Response { code, .. } if code == "NXDOMAIN" => format!("{name} does not exist."),
            Heard::Response { code, .. } if code == "REFUSED" => {
                format!("The query for {name} is refused.")
            }
            Heard::Response { .. } => format!("The lookup of {name} fails."),
            Heard::Nothing => format!("{name} gets no answer."),
            Heard::Upstreams => format!("{name} is looked up upstream."),
        }
    }

    /// What follows for the client.
    fn effect(&self) -> String {
        match &self.heard {
            Heard::Nothing => "Clients get no answer.".to_owned(),
            Heard::Upstreams => "The query is forwarded upstream.".to_owned(),
            Heard::Response { code, values } if code == "NOERROR" && values.is_empty() => {
                "Clients get an empty answer.".to_owned()
            }
            Heard::Response { code, values } if code == "NOERROR" => {
                format!("Clients get {}.", some(values, MAX_VALUES))
            }
            Heard::Response { code, .. } => format!("Clients get {code}."),
        }
    }

    /// Code of the response, if there is one.
    fn code(&self) -> Option<&str> {
        match &self.heard {
            Heard::Response { code, .. } => Some(code),
            Heard::Nothing | Heard::Upstreams => None,
        }
    }

    /// Who says what is answered, and perhaps how.
    fn says_so(&self, how: &str) -> String {
        let says = |owner: &&Owner| self.held.iter().all(|(held, _)| held != *owner);
        let owners: Vec<String> = self.owners.iter().filter(says).map(Owner::phrase).collect();
        let mut sentences = match owners.len() {
            0 => Vec::new(),
            _ => vec![format!(
                "The answer comes from {}{how}.",
                some(&owners, MAX_VALUES)
            )],
        };
        sentences.extend(self.held.iter().take(MAX_VALUES).map(|(owner, left)| {
            format!(
                "{} has lost its addresses, and address_hold keeps the last ones for another {}.",
                capital(&owner.phrase()),
                age(*left)
            )
        }));
        sentences.join(" ")
    }
}

fn quoted(block: &Told) -> Told {
    told(&format!("\"{}\"", block.name), &block.written)
}

/// What an owner is.
fn kind(owner: &Owner) -> &'static str {
    match &*owner.kind {
        "container" => "container",
        "service" => "service",
        "pool" => "pool",
        "kubernetes" => "object",
        "traefik" => "router",
        _ => "line",
    }
}

/// Whether a directive answers from names that are known, or asks upstreams.
fn is_table(directive: &str) -> bool {
    matches!(
        directive,
        "hosts"
            | "pool"
            | "k8s_gateway"
            | "docker-cluster"
            | "traefik-externals"
            | "cache"
            | "forward"
    )
}

/// Whether a directive answers what nobody has.
fn is_last(directive: &str) -> bool {
    directive == "whoami"
}

/// A directive that is written somewhere.
fn told(name: &str, written: &Option<String>) -> Told {
    Told {
        name: name.to_owned(),
        written: written.clone(),
    }
}

/// Most values or owners that a sentence has.
const MAX_VALUES: usize = 4;

/// Most others that came close.
const MAX_NEAR: usize = 3;

#[cfg(test)]
mod tests;
