//! Determines the cause of an answer and describes it in sentences.

mod hold;
mod left_out;
mod local;
mod special;
mod split;
mod upstreams;
mod zone;

use portolan_docker::SERVICE;
use portolan_proto::{Rcode, Rtype};

use super::facts::{
    ClientQueryOutcome, ConfigDirectiveRef, DecidingDirective, FormerNameSource,
    LocalRecordPresence, QueryFacts, RoutingFacts, UnservedNameReason, UnservedNameSource,
};
use crate::active::directive::DirectiveKind;
use crate::items::kinds::OTHER;
use crate::items::{AnswerCause, RecordProvenance, SecondaryAnswerCause};
use crate::text::age::age;
use crate::text::{capitalize, join_abridged, join_list};

/// The cause of a query's answer, described for the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QueryDiagnosis {
    pub(crate) cause: AnswerCause,
    /// The one-sentence headline of the diagnosis.
    pub(crate) title: String,
    /// The detailed explanation that is shown after the headline in `title`.
    pub(crate) text: String,
    /// The suggested fix, if any.
    pub(crate) remedy: Option<String>,
}

/// Determines the cause of an answer: the first that applies, in a fixed order. Also returns
/// secondary causes and hints.
pub(crate) fn diagnose(facts: &QueryFacts) -> (QueryDiagnosis, Vec<SecondaryAnswerCause>) {
    let found = facts
        .diagnose_before_lookup()
        .or_else(|| facts.diagnose_zone())
        .or_else(|| Some(facts.with_hidden_types(facts.diagnose_local()?)))
        .or_else(|| facts.diagnose_passed_on())
        .or_else(|| facts.public_alias())
        .or_else(|| facts.diagnose_near_miss())
        .unwrap_or_else(|| facts.diagnose_unknown());
    let near = facts.secondary_causes(&found.cause);
    (found, near)
}

impl QueryDiagnosis {
    /// Creates a diagnosis without a remedy.
    fn new(cause: AnswerCause, title: impl Into<String>, text: impl Into<String>) -> Self {
        Self {
            cause,
            title: title.into(),
            text: text.into(),
            remedy: None,
        }
    }

    fn with_remedy(self, remedy: impl Into<String>) -> Self {
        Self {
            remedy: Some(remedy.into()),
            ..self
        }
    }
}

impl QueryFacts {
    /// Diagnoses a query whose outcome is settled before any records are looked up. Returns `None`
    /// for other queries.
    fn diagnose_before_lookup(&self) -> Option<QueryDiagnosis> {
        let name = &self.name;
        if self.routing.block.is_none() {
            let title = format!("No server block matches {name}.");
            if let Some(near_miss) = self.main_near_miss() {
                let (_, text, remedy) = self.describe_near_miss(near_miss);
                let text = format!("{text} {}", self.effect());
                return Some(
                    QueryDiagnosis::new(AnswerCause::NoBlock, title, text).with_remedy(remedy),
                );
            }
            let remedy = "Add a server block for the zone of this name, or for \".\".";
            return Some(
                QueryDiagnosis::new(AnswerCause::NoBlock, title, self.effect()).with_remedy(remedy),
            );
        }
        if let Some(line) = &self.forwarding.allow_private_line {
            let client = &self.forwarding.client;
            let title = format!("{name} is a private name.");
            let text = format!("{client} is not one of this server's clients, so it gets REFUSED.");
            let remedy = format!("If the client is yours, add \"{line}\" to the server block.");
            return Some(
                QueryDiagnosis::new(AnswerCause::ClientRefused, title, text).with_remedy(remedy),
            );
        }
        if matches!(self.rtype, Rtype::AXFR | Rtype::IXFR) && self.routing.decider.is_none() {
            let title = format!("{name} is not transferred.");
            return Some(QueryDiagnosis::new(
                AnswerCause::Transfer,
                title,
                self.effect(),
            ));
        }
        if self.missing.awaits_kubernetes {
            let text = format!(
                "Kubernetes has not listed its objects yet. {}",
                self.effect()
            );
            return Some(QueryDiagnosis {
                remedy: self
                    .missing
                    .kubernetes
                    .as_ref()
                    .map(|failure| failure.describe().2),
                ..QueryDiagnosis::new(AnswerCause::KubernetesAway, self.answer_title(), text)
            });
        }
        // Directives that answer by themselves do not use the record table.
        let decider = self.routing.decider.as_ref()?;
        let is_lookup = decider.kind.uses_record_table() || decider.kind.uses_upstreams();
        if self.zone.is_some() || is_lookup || decider.kind == DirectiveKind::Whoami {
            return None;
        }
        let text = format!("The answer comes from {}.", decider.directive.phrase());
        Some(QueryDiagnosis::new(
            AnswerCause::Directive,
            self.answer_title(),
            text,
        ))
    }

    /// Diagnoses a query for a local name. Returns `None` if the name is not local.
    fn diagnose_local(&self) -> Option<QueryDiagnosis> {
        let name = &self.name;
        match &self.local.known {
            LocalRecordPresence::Nothing => None,
            LocalRecordPresence::Loop => {
                let mut chain = vec![name.clone()];
                for alias in &self.local.aliases {
                    if chain.contains(alias) {
                        break;
                    }
                    chain.push(alias.clone());
                }
                let title = format!("{name} is an alias that leads back to itself.");
                let text = format!("The CNAME chain is {}. {}", chain.join(", "), self.effect());
                let found = QueryDiagnosis::new(AnswerCause::AliasLoop, title, text);
                Some(match self.local.owners.first() {
                    Some(owner) if owner.source_kind().is_workload => {
                        found.with_remedy(format!("Change portolan.target of {}.", owner.short()))
                    }
                    Some(owner) => found.with_remedy(format!(
                        "Change the target of this alias, which comes from {}.",
                        owner.short()
                    )),
                    None => found,
                })
            }
            _ if let Some(alias) = self.local.aliases.first() => {
                let title = format!("{name} is an alias of {alias}.");
                let text = format!("{} {}", self.local.attribution(""), self.effect());
                Some(QueryDiagnosis::new(AnswerCause::Alias, title, text))
            }
            LocalRecordPresence::OtherTypes(types) if types.is_empty() => {
                Some(QueryDiagnosis::new(
                    AnswerCause::OtherType,
                    self.answer_title(),
                    "The name exists, but currently has no address.",
                ))
            }
            LocalRecordPresence::OtherTypes(types) => {
                let text = format!(
                    "The name has only {} records, so the answer is empty.",
                    join_list(types)
                );
                Some(QueryDiagnosis::new(
                    AnswerCause::OtherType,
                    self.answer_title(),
                    text,
                ))
            }
            LocalRecordPresence::Records => Some(self.local.diagnose_records(self.answer_title())),
        }
    }

    /// Diagnoses a missing name that a container or file mentions without providing it, that was
    /// recently removed, that an unreachable source may have, or that looks misspelled. Returns
    /// `None` if none of these applies.
    fn diagnose_near_miss(&self) -> Option<QueryDiagnosis> {
        let effect = self.effect();
        let title = format!("{} is not a local name.", self.name);
        let found = |cause, text: String| {
            let text = format!("{text} {effect}");
            QueryDiagnosis::new(cause, title.clone(), text.trim())
        };
        if let Some(near_miss) = self.main_near_miss() {
            let (cause, text, remedy) = self.describe_near_miss(near_miss);
            return Some(found(cause, text).with_remedy(remedy));
        }
        if let Some(former) = &self.missing.former_owner {
            let FormerNameSource {
                owner,
                ago,
                is_member_unreachable,
            } = former;
            let mut had = format!("{} had this name", capitalize(&owner.phrase()));
            if let Some(ago) = ago {
                had = format!("{had} until {} ago", age(*ago));
            }
            return Some(if *is_member_unreachable {
                let text = format!("{had}, and {} is unreachable.", owner.host);
                found(AnswerCause::MemberAway, text)
                    .with_remedy(format!("Check that Portolan is running on {}.", owner.host))
            } else {
                found(AnswerCause::Removed, format!("{had}."))
            });
        }
        if let Some(failure) = &self.missing.kubernetes {
            let (cause, text, remedy) = failure.describe();
            return Some(found(cause, text).with_remedy(remedy));
        }
        if let Some(duration) = self.missing.docker_unreachable_for {
            let duration = age(duration);
            let text = format!(
                "Docker has been unreachable for {duration}, so new containers are not seen."
            );
            return Some(found(AnswerCause::DockerAway, text));
        }
        if let Some((source, duration)) = &self.missing.away_source {
            let duration = age(*duration);
            let text = format!(
                "The source {source} has been unavailable for {duration}, so its new names are not seen."
            );
            return Some(found(AnswerCause::SourceAway, text));
        }
        if self.forwarding.cached.is_some() {
            return None;
        }
        let (similar, _) = self.missing.similar.iter().find(|(_, is_typo)| *is_typo)?;
        Some(found(
            AnswerCause::Misspelled,
            format!("Did you mean {similar}?"),
        ))
    }

    /// Diagnoses a query for a name that no container, file or other local source provides or
    /// mentions.
    fn diagnose_unknown(&self) -> QueryDiagnosis {
        let name = &self.name;
        let effect = self.effect();
        let not_local = format!("{name} is not a local name.");
        if let Some(decider) = &self.routing.decider
            && decider.kind == DirectiveKind::Whoami
        {
            let title = format!("{name} resolves to the client's own address.");
            let text = format!(
                "{} answers queries for all unknown names.",
                decider.directive.phrase()
            );
            return QueryDiagnosis::new(AnswerCause::Whoami, title, text);
        }
        if let Some(line) = &self.forwarding.allow_line {
            let client = &self.forwarding.client;
            let text = format!("Queries from {client} are not forwarded, so it gets REFUSED.");
            let forward = config_ref("forward", &self.forwarding.forward).phrase();
            let remedy = format!("Add \"{line}\" to {forward}.");
            return QueryDiagnosis::new(AnswerCause::ClientRefused, not_local, text)
                .with_remedy(remedy);
        }
        if self.forwarding.is_special {
            let (title, text) = special::reason(name, &self.forwarding);
            return QueryDiagnosis {
                remedy: special::router_remedy(name, &self.forwarding),
                ..QueryDiagnosis::new(AnswerCause::Special, title, format!("{text} {effect}"))
            };
        }
        if let Some(cached) = self.forwarding.cached {
            return self.diagnose_cached(cached.remaining, cached.is_failure);
        }
        if !self.forwarding.upstreams.is_empty() {
            return self.diagnose_forwarded();
        }
        let Some(decider) = &self.routing.decider else {
            let text =
                format!("It is not a local name, and no upstream is configured for it. {effect}");
            let remedy = "Add forward to the server block, or remove fallthrough.";
            return QueryDiagnosis::new(AnswerCause::Nowhere, self.answer_title(), text)
                .with_remedy(remedy);
        };
        let decides = format!(
            "{} has no fallthrough for this name.",
            decider.directive.phrase()
        );
        let remedy = self.routing.forwarding_remedy(decider);
        if self.result == ClientQueryOutcome::NoResponse {
            let text = format!("It is not a local name, and {decides}");
            return QueryDiagnosis::new(AnswerCause::Dropped, self.answer_title(), text)
                .with_remedy(remedy);
        }
        QueryDiagnosis::new(
            AnswerCause::Unknown,
            not_local,
            format!("{decides} {effect}"),
        )
        .with_remedy(remedy)
    }

    /// Diagnoses an answer from the cache.
    fn diagnose_cached(&self, remaining: Option<u32>, is_failure: bool) -> QueryDiagnosis {
        let until = match remaining {
            Some(seconds) => format!("is cached for another {seconds} s."),
            None => {
                "has expired, but is served from the cache until an upstream answers.".to_owned()
            }
        };
        if is_failure {
            let text = format!(
                "No upstream had an answer, or a validator rejected it as bogus. The failure {until}"
            );
            return QueryDiagnosis::new(AnswerCause::Failed, self.failure_title(), text);
        }
        let text = format!("The answer came from an upstream and {until}");
        let remedy = format!(
            "If the answer is out of date, run portolan flush {}",
            self.name
        );
        let cause = match &self.result {
            ClientQueryOutcome::Response { values, .. } if values.is_empty() => AnswerCause::Denied,
            _ => AnswerCause::Cached,
        };
        QueryDiagnosis::new(cause, self.answer_title(), text).with_remedy(remedy)
    }

    /// Diagnoses a query that is forwarded to upstreams.
    fn diagnose_forwarded(&self) -> QueryDiagnosis {
        if let ClientQueryOutcome::Response { code, .. } = &self.result {
            let text = match (&self.forwarding.forward_failure, *code) {
                (Some(failure), _) => {
                    format!("No upstream answered: {failure}. {}", self.effect())
                }
                (None, Rcode::NOERROR | Rcode::NXDOMAIN) => {
                    "The answer comes from an upstream.".to_owned()
                }
                (None, code) => format!("An upstream answered {code}."),
            };
            return QueryDiagnosis::new(AnswerCause::Forwarded, self.answer_title(), text);
        }
        let upstreams = &self.forwarding.upstreams;
        if let Some((text, remedy)) = upstreams::outage(upstreams) {
            let remedy = match &self.forwarding.change_advice {
                Some(advice) => format!("{remedy} {advice}"),
                None => remedy,
            };
            return QueryDiagnosis::new(AnswerCause::NoUpstream, self.failure_title(), text)
                .with_remedy(remedy);
        }
        let text = upstreams::order(upstreams);
        QueryDiagnosis::new(AnswerCause::Forwarded, self.answer_title(), text)
    }

    /// Returns the cause, a description and a suggested fix for a source that mentions the queried
    /// name but does not provide it.
    fn describe_near_miss(&self, near_miss: &UnservedNameSource) -> (AnswerCause, String, String) {
        let who = near_miss.owner.short();
        let name = &self.name;
        let container = near_miss.owner.name.as_deref().unwrap_or_default();
        let has = format!("{} has", capitalize(&who));
        match &near_miss.why {
            UnservedNameReason::Stopped if near_miss.owner.is(&SERVICE) => (
                AnswerCause::Stopped,
                format!("{has} this name, but none of its tasks is running."),
                format!("Run docker service ps {container} to see why."),
            ),
            UnservedNameReason::Stopped => (
                AnswerCause::Stopped,
                format!("{has} this name, but is stopped."),
                format!("Run docker start {container}"),
            ),
            UnservedNameReason::Unhealthy => (
                AnswerCause::Unhealthy,
                format!("{has} this name, but is not healthy."),
                format!("Run docker inspect {container} to see why."),
            ),
            UnservedNameReason::WrongLabel { label, right } => (
                AnswerCause::WrongLabel,
                format!("{has} this name in {label}, a label that is not read."),
                match &**label {
                    "com.docker.compose.service" => format!(
                        "Add the label {right}={name}, or name every service: add \
                         \"names {{service}}.{{project}}.ZONE\" to docker-cluster."
                    ),
                    _ => format!("Add the label {right}={name}."),
                },
            ),
            UnservedNameReason::OnlyPublished { right } => (
                AnswerCause::OnlyPublished,
                format!("{has} this name in a label that only publishes it to other DNS servers."),
                format!("To serve the name here too, add the label {right}={name}."),
            ),
            UnservedNameReason::BadName { text } => (
                AnswerCause::BadName,
                format!("{has} \"{text}\" in its label, which is not a valid DNS name."),
                format!("Change the label to {name}."),
            ),
            UnservedNameReason::RuleNotRead { written } => (
                AnswerCause::RuleNotRead,
                format!("{has} this name in a Traefik rule, but Traefik labels are not read."),
                format!(
                    "Add traefik to the variable NAMES_OF. If that is not set, you can instead add \
                     \"names_of traefik\" to docker-cluster ({written})."
                ),
            ),
            UnservedNameReason::NotSelected { written, labels } => (
                AnswerCause::NotSelected,
                format!(
                    "{} has this name, but the \"only\" filter excludes it.",
                    capitalize(&who)
                ),
                format!(
                    "Change its label {}, or \"only\" in docker-cluster ({written}).",
                    labels.join(" or ")
                ),
            ),
            UnservedNameReason::BadLine { error } => (
                AnswerCause::BadLine,
                format!("{has} this name, but {error}."),
                "Fix that line.".to_owned(),
            ),
            UnservedNameReason::NoAddress => (
                AnswerCause::NoAddress,
                format!("{has} this name, but the address of its host is unknown."),
                "Set host_ip to that address. If it is this host, HOSTIP does the same.".to_owned(),
            ),
            UnservedNameReason::LeftOut { cause, why, remedy } => (
                cause.clone(),
                format!("{has} this name, but {why}."),
                remedy.to_string(),
            ),
            UnservedNameReason::LeftOutSite(site) => self.describe_left_out(&near_miss.owner, site),
            UnservedNameReason::OtherBlock { block, directive } => {
                self.other_block(&near_miss.owner, block, directive)
            }
        }
    }

    /// Returns the cause, a description and a suggested fix for a name that the source `owner`
    /// provides only through `directive` in another server block.
    fn other_block(
        &self,
        owner: &RecordProvenance,
        other: &ConfigDirectiveRef,
        directive: &str,
    ) -> (AnswerCause, String, String) {
        let who = capitalize(&owner.short());
        let other = quoted(other).phrase();
        let has = format!("{who} has this name in the server block {other}");
        let Some(query_block) = &self.routing.block else {
            let name = &self.name;
            let remedy = format!("Add the zone of {name} to the server block {other}.");
            return (AnswerCause::OtherBlock, format!("{has}."), remedy);
        };
        // Quote the root zone, because a dot alone would be read as the end of the sentence.
        let query_block = match &*query_block.name {
            "." => quoted(query_block),
            _ => query_block.clone(),
        };
        // These names come from an engine, an API or another member, so the block needs their directive.
        let is_discovered = owner.source_kind().group.has_connection || owner.is(&OTHER);
        let remedy = if is_discovered {
            format!("Add {directive} to {}.", query_block.name)
        } else {
            format!("Add the name to the server block {}.", query_block.name)
        };
        let text = format!("{has}, but the query goes to {}.", query_block.phrase());
        (AnswerCause::OtherBlock, text, remedy)
    }

    /// Returns the source that mentions the queried name without providing it, if one qualifies as
    /// the main cause of the answer.
    fn main_near_miss(&self) -> Option<&UnservedNameSource> {
        self.missing
            .near_misses
            .first()
            .filter(|it| !it.why.is_left_out_wildcard())
            .filter(|it| {
                self.routing.block.is_some()
                    || matches!(it.why, UnservedNameReason::OtherBlock { .. })
            })
    }

    /// Returns the secondary causes and similar names to list in addition to the main `cause`.
    fn secondary_causes(&self, cause: &AnswerCause) -> Vec<SecondaryAnswerCause> {
        let mut near: Vec<SecondaryAnswerCause> = Vec::new();
        for (index, near_miss) in self.missing.near_misses.iter().enumerate() {
            let (what, text, remedy) = self.describe_near_miss(near_miss);
            let is_main = index == 0 && self.main_near_miss().is_some();
            let matches_cause = what == *cause || *cause == AnswerCause::NoBlock;
            if !(is_main && matches_cause) {
                near.push(SecondaryAnswerCause {
                    cause: what,
                    text,
                    remedy: Some(remedy),
                });
            }
        }
        if matches!(
            cause,
            AnswerCause::NotInZone
                | AnswerCause::Unknown
                | AnswerCause::Nowhere
                | AnswerCause::Dropped
                | AnswerCause::Special
                | AnswerCause::Forwarded
                | AnswerCause::Cached
                | AnswerCause::Denied
        ) {
            near.extend(self.missing.unread.iter().map(|text| SecondaryAnswerCause {
                cause: AnswerCause::NotRead,
                text: text.clone(),
                remedy: None,
            }));
        }
        near.extend(self.unmatched_wildcard());
        near.truncate(MAX_SECONDARY_CAUSES);
        if self.local.known == LocalRecordPresence::Nothing
            && self.local.passed_on.is_none()
            && !matches!(cause, AnswerCause::Zone | AnswerCause::HiddenByZone)
        {
            // If the main cause is a typo, it already names the first suggestion.
            let main_index = match cause {
                AnswerCause::Misspelled => self
                    .missing
                    .similar
                    .iter()
                    .position(|(_, is_typo)| *is_typo),
                _ => None,
            };
            let others = self
                .missing
                .similar
                .iter()
                .enumerate()
                .filter(|(index, _)| Some(*index) != main_index)
                .map(|(_, (name, _))| SecondaryAnswerCause {
                    cause: AnswerCause::Misspelled,
                    text: name.clone(),
                    remedy: None,
                });
            near.extend(others);
        }
        near
    }

    /// Explains why a wildcard does not answer for a name that is in no zone.
    fn unmatched_wildcard(&self) -> Option<SecondaryAnswerCause> {
        if self.zone.is_some() {
            return None;
        }
        let deeper = self.missing.deeper_name.as_ref()?;
        let other = &deeper.name;
        let wildcard = deeper.wildcard.as_ref()?;
        Some(SecondaryAnswerCause {
            cause: AnswerCause::DeeperName,
            text: format!(
                "The wildcard {wildcard} does not cover the names below {other}, because {other} \
                 has records of its own (RFC 4592)."
            ),
            remedy: Some(format!(
                "Add *.{other} to the label or the file that has {wildcard}."
            )),
        })
    }

    /// Returns a one-sentence headline that describes the response that the client gets.
    fn answer_title(&self) -> String {
        let name = &self.qname;
        match &self.result {
            ClientQueryOutcome::Response {
                code: Rcode::NOERROR,
                values,
            } if values.is_empty() => {
                format!("{name} has no {} record.", self.rtype)
            }
            ClientQueryOutcome::Response {
                code: Rcode::NOERROR,
                values,
            } => {
                format!("{name} is {}.", join_abridged(values, MAX_VALUES))
            }
            ClientQueryOutcome::Response {
                code: Rcode::NXDOMAIN,
                ..
            } => {
                format!("{name} does not exist.")
            }
            ClientQueryOutcome::Response {
                code: Rcode::REFUSED,
                ..
            } => {
                format!("The query for {name} is refused.")
            }
            ClientQueryOutcome::Response { .. } => self.failure_title(),
            ClientQueryOutcome::NoResponse => format!("{name} gets no answer."),
            ClientQueryOutcome::Upstreams => format!("{name} is looked up upstream."),
        }
    }

    fn failure_title(&self) -> String {
        format!("The lookup of {} fails.", self.qname)
    }

    /// Returns a sentence that describes what clients get when they query the name.
    fn effect(&self) -> String {
        match &self.result {
            ClientQueryOutcome::NoResponse => "Clients get no answer.".to_owned(),
            ClientQueryOutcome::Upstreams => "The query is forwarded upstream.".to_owned(),
            ClientQueryOutcome::Response {
                code: Rcode::NOERROR,
                values,
            } if values.is_empty() => "Clients get an empty answer.".to_owned(),
            ClientQueryOutcome::Response {
                code: Rcode::NOERROR,
                values,
            } => {
                format!("Clients get {}.", join_abridged(values, MAX_VALUES))
            }
            ClientQueryOutcome::Response { code, .. } => format!("Clients get {code}."),
        }
    }

    /// Returns the response code, if there is a response.
    fn code(&self) -> Option<Rcode> {
        match self.result {
            ClientQueryOutcome::Response { code, .. } => Some(code),
            ClientQueryOutcome::NoResponse | ClientQueryOutcome::Upstreams => None,
        }
    }
}

impl RoutingFacts {
    /// Returns a suggested fix that lists all configuration changes needed to forward a name whose
    /// query the directive `decider` ends.
    fn forwarding_remedy(&self, decider: &DecidingDirective) -> String {
        if decider.kind.falls_through_if_followed() && self.lacks_forward {
            return "Add forward to the server block to resolve unknown names upstream.".to_owned();
        }
        let mut targets = vec![format!("to {}", decider.directive.phrase())];
        for further in &self.further_deciders {
            targets.push(format!("to {}", further.phrase()));
        }
        let forward = if self.lacks_forward {
            ", and forward to the server block,"
        } else {
            ""
        };
        format!(
            "Add fallthrough {}{forward} to resolve unknown names upstream.",
            join_list(&targets)
        )
    }
}

fn quoted(block: &ConfigDirectiveRef) -> ConfigDirectiveRef {
    config_ref(&format!("\"{}\"", block.name), &block.written)
}

fn config_ref(name: &str, written: &Option<String>) -> ConfigDirectiveRef {
    ConfigDirectiveRef {
        name: name.to_owned(),
        written: written.clone(),
    }
}

/// The maximum number of values or owners listed in one sentence.
const MAX_VALUES: usize = 4;

/// The maximum number of secondary causes.
const MAX_SECONDARY_CAUSES: usize = 3;

#[cfg(test)]
mod tests;
