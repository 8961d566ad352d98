//! The words for a site to which a rule gives no name.

use portolan_sites::LeftOutReason;
use portolan_text::shell_word;

use crate::explain::facts::{LeftOutFacts, QueryFacts};
use crate::items::{AnswerCause, RecordProvenance};
use crate::text::capitalize;

const UNREACHABLE_ADVICE: &str = "If the site is behind a tunnel, change nothing. Otherwise let the \
                                  LAN reach it by HTTPS or at port 80.";

impl QueryFacts {
    /// Returns the cause, a description and the way to serve the queried name, which the site at `owner` matches.
    pub(super) fn describe_left_out(
        &self,
        owner: &RecordProvenance,
        site: &LeftOutFacts,
    ) -> (AnswerCause, String, String) {
        let who = capitalize(&owner.short());
        let what = match &site.wildcard {
            Some(wildcard) => format!("the wildcard {wildcard}"),
            None => "this name".to_owned(),
        };
        let text = format!(
            "{who} has {what}, which is left out because {}.",
            site.reason
        );
        (
            AnswerCause::LeftOut,
            text,
            self.left_out_remedy(owner, site),
        )
    }

    fn left_out_remedy(&self, owner: &RecordProvenance, site: &LeftOutFacts) -> String {
        let name = &self.name;
        let names = match name.strip_prefix("*.") {
            Some(domain) => format!("all names below {domain}, including the public ones,"),
            None => "this name".to_owned(),
        };
        let is_unreachable = site.reason != LeftOutReason::IdleWildcard;
        let mut sentences = Vec::new();
        if is_unreachable {
            sentences.push(UNREACHABLE_ADVICE.to_owned());
        }
        if let Some(label) = &site.label {
            let who = owner.short();
            sentences.push(format!(
                "To serve {names} anyway, add {name} to the label {label} of {who}."
            ));
            return sentences.join(" ");
        }
        let address = site.address.as_deref().unwrap_or("ADDRESS");
        if is_unreachable && !owner.source_kind().is_workload {
            sentences.push(format!(
                "To serve all sites whatever their ports, set PROXY_ADDRESS={address}."
            ));
        }
        let preparation = if site.lacks_custom_records {
            "add custom-records to the server block, and "
        } else {
            ""
        };
        sentences.push(format!(
            "To point {names} to the proxy anyway, {preparation}run portolan record set {} {address}",
            shell_word(name)
        ));
        sentences.join(" ")
    }
}
