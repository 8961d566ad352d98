//! Repeats the decision about a query, and finds the rules behind it.

use portolan_filtering::filter::{
    AnswerFinding, ClientFilter, QueryDecision, RuleOrigin, RuleVerdict,
};
use portolan_filtering::load::find_line;
use portolan_filtering::policy::BlocklistPolicy;
use portolan_filtering::subject::CheckedName;
use portolan_proto::Message;
use portolan_runtime::clock::now;

use super::{BlockExplainQuery, BlockExplanation, MatchedRule};
use crate::read_queue::ListReadQueue;
use crate::store::open_text;

/// Returns the effect of the directives and settings on a query, or `None` if they have none.
/// The lists are read again to find the lines of their rules.
pub(crate) async fn explain(
    policy: &BlocklistPolicy,
    query: &BlockExplainQuery,
    reads: &ListReadQueue,
) -> Option<BlockExplanation> {
    let index = policy.index.load_full();
    let now = now();
    let identify = || policy.clients.by_address(query.client);
    let filter = policy.filter.for_client(&index, identify, || now);
    let (rules, decision) = {
        let name = CheckedName::new(query.name.as_wire(), query.qtype);
        let rules = filter.check_name(&name);
        let decision = filter.decide(&name, &rules);
        (rules, decision)
    };
    let group = filter.group.settings.name;
    let pause = filter.pause;
    match decision {
        QueryDecision::Offline => {
            return Some(BlockExplanation::Offline {
                audience: filter.offline_audience(),
                remaining: filter.state.until.map(|until| until - now),
            });
        }
        QueryDecision::Blocked(rule) => {
            return Some(BlockExplanation::Blocked(describe(rule, reads).await));
        }
        QueryDecision::SafeSearch(target) => {
            return Some(BlockExplanation::SafeSearch { group, target });
        }
        QueryDecision::Pass => {}
    }
    if query.is_blocked
        && let Some(response) = checked_answer(policy, query).await
        && let Some(found) = explain_answer(&filter, query, &response, reads).await
    {
        return Some(found);
    }
    let allowing = rules.allowing();
    let overridden = match rules.strongest_block() {
        Some(rule) if allowing.is_some() || pause.is_some() => Some(describe(rule, reads).await),
        _ => None,
    };
    Some(match allowing {
        Some(rule) => BlockExplanation::Allowed {
            rule: describe(rule, reads).await,
            overridden,
        },
        None if pause.is_none() && !filter.group.settings.filtering => {
            BlockExplanation::Unfiltered { group }
        }
        None => BlockExplanation::Paused {
            audience: pause?.audience.clone(),
            remaining: pause?.until - now,
            overridden,
        },
    })
}

/// Returns the answer that the policy has checked, from the trace, the cache or an upstream.
async fn checked_answer(policy: &BlocklistPolicy, query: &BlockExplainQuery) -> Option<Message> {
    match &query.followed_answer {
        Some(answer) => Some(answer.clone()),
        None => policy.upstreams.query(&query.name, query.qtype).await.ok(),
    }
}

async fn explain_answer(
    filter: &ClientFilter<'_>,
    query: &BlockExplainQuery,
    response: &Message,
    reads: &ListReadQueue,
) -> Option<BlockExplanation> {
    let name = CheckedName::new(query.name.as_wire(), query.qtype);
    let finding = filter.check_answer(&name, response)?;
    let (address, rule) = match finding {
        AnswerFinding::Alias(target, rule) => {
            let rule = describe(rule, reads).await;
            return Some(BlockExplanation::BlockedAlias { target, rule });
        }
        AnswerFinding::Address(address, rule) => (address, describe(rule, reads).await),
        AnswerFinding::Rebinding(address, directive) => {
            let position = directive.position.clone();
            (address, MatchedRule::RebindProtection { position })
        }
        AnswerFinding::FilteringUpstream(address, _) => (address, MatchedRule::FilteringUpstream),
    };
    Some(BlockExplanation::BlockedAddress { address, rule })
}

async fn describe(rule: RuleVerdict<'_>, reads: &ListReadQueue) -> MatchedRule {
    match rule.origin {
        RuleOrigin::List(list, id) => {
            let text = list.progress().text.clone();
            let search =
                move || text.map_or(Ok(None), |text| find_line(&mut open_text(&text)?, id));
            MatchedRule::List {
                name: list.name().to_string(),
                line: reads.run(search).await.ok().flatten(),
            }
        }
        RuleOrigin::Configured(rule) => MatchedRule::Configured {
            name: rule.name.value.clone(),
            position: rule.name.position.clone(),
        },
        RuleOrigin::Runtime(rule) => MatchedRule::Runtime(rule.clone()),
    }
}
