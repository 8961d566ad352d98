//! Explains what the upstreams would do with a query.

use portolan_proto::Rcode;

use crate::explain::facts::UpstreamFacts;
use crate::text::join_list;

/// Returns a text and a remedy if all upstreams fail.
pub(super) fn outage(upstreams: &[UpstreamFacts]) -> Option<(String, String)> {
    let failures: Vec<String> = upstreams
        .iter()
        .map(|upstream| {
            let failure = upstream.failure.as_ref()?;
            Some(format!("{} {failure}", upstream.address))
        })
        .collect::<Option<_>>()?;
    // The last error response is passed on.
    let code = upstreams
        .iter()
        .rev()
        .find_map(|upstream| upstream.failure_code)
        .unwrap_or(Rcode::SERVFAIL);
    let text = format!("{}, so clients get {code}.", join_list(&failures));
    let noun = if failures.len() > 1 {
        "upstreams"
    } else {
        "upstream"
    };
    let remedy = if code == Rcode::REFUSED {
        format!("Let the {noun} admit this host, or use another upstream.")
    } else {
        format!("Check that this host can reach the {noun}.")
    };
    Some((text, remedy))
}

/// Returns the sentences that say which upstreams get the query.
pub(super) fn order(upstreams: &[UpstreamFacts]) -> String {
    let (backups, main): (Vec<_>, Vec<_>) =
        upstreams.iter().partition(|upstream| upstream.is_backup);
    if backups.is_empty() {
        return sent_to(&main);
    }
    // A private name goes to a local backup if no other upstream may get it.
    if main.is_empty() {
        return sent_to(&backups);
    }
    if main.iter().all(|upstream| upstream.failure.is_some()) {
        return format!("Only the backup works. {}", sent_to(&backups));
    }
    format!("{} The backup does not get it.", sent_to(&main))
}

fn sent_to(upstreams: &[&UpstreamFacts]) -> String {
    let addresses: Vec<&str> = upstreams
        .iter()
        .map(|upstream| &*upstream.address)
        .collect();
    match &addresses[..] {
        [] => String::new(),
        [only] => format!("The query is sent to {only}."),
        [first, then @ ..] => format!(
            "The query is sent to {first} first, then to {}.",
            then.join(", then to ")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_names_the_code_that_clients_get() {
        let silent = upstream("a", Some("times out"));
        let refusing = UpstreamFacts {
            failure_code: Some(Rcode::REFUSED),
            ..upstream("b", Some("refuses"))
        };
        let (text, _) = outage(&[refusing, silent.clone()]).unwrap();
        assert_eq!(text, "b refuses and a times out, so clients get REFUSED.");
        let (text, _) = outage(&[silent]).unwrap();
        assert_eq!(text, "a times out, so clients get SERVFAIL.");
    }

    #[test]
    fn a_backup_is_named_only_while_it_is_asked() {
        let backup = UpstreamFacts {
            is_backup: true,
            ..upstream("b", None)
        };
        for (failure, expected) in [
            (None, "The query is sent to a. The backup does not get it."),
            (
                Some("refuses"),
                "Only the backup works. The query is sent to b.",
            ),
        ] {
            assert_eq!(order(&[upstream("a", failure), backup.clone()]), expected);
        }
    }

    fn upstream(address: &str, failure: Option<&str>) -> UpstreamFacts {
        UpstreamFacts {
            address: address.to_owned(),
            failure: failure.map(str::to_owned),
            failure_code: None,
            is_backup: false,
        }
    }
}
