//! Completes what people leave out of the form for a record: the domain and the type.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use portolan_admin::error::UrlParameterError;
use portolan_custom_records::usual_domain;
use portolan_household::record::CustomRrset;
use portolan_inspection::text::{display_name, is_forward_name};
use portolan_proto::{Rcode, Rtype};
use portolan_server::QueryTraceRequest;

use super::form::{RecordForm, RecordFormAction};
use crate::Console;
use crate::editor::DynamicRrsetItem;
use crate::editor::input::{domain_name, inferred_type};

/// The domain of home networks (RFC 8375).
const HOME_DOMAIN: &str = "home.arpa";

/// Returns the domain of short names: the only dynamic zone, or else that of the custom records, or else
/// that of the host.
pub(super) fn obvious_domain(console: &Console) -> Option<String> {
    let config = console.view.active_config.load();
    let zones = console.editor.editable_zones(&config);
    let apexes: BTreeSet<_> = zones.iter().filter(|apex| is_forward_name(apex)).collect();
    if let Some(apex) = apexes.first() {
        return (apexes.len() == 1).then(|| display_name(apex));
    }
    config.custom_records().next()?;
    let of_host = || {
        config
            .blocks
            .iter()
            .find_map(|block| block.host_domain.clone())
    };
    let usual = usual_domain(&console.view.household()).or_else(of_host);
    Some(
        usual
            .as_ref()
            .map_or_else(|| HOME_DOMAIN.to_owned(), display_name),
    )
}

/// Returns a warning if the target of `alias` is a short name that exists only as the form would complete it.
/// The API leaves such a name as it is, because a router may know it.
pub(super) async fn dead_short_target(
    console: &Console,
    alias: &DynamicRrsetItem,
) -> Option<String> {
    let short = alias.values.first()?.trim_end_matches('.');
    let full = completed_name(short, &obvious_domain(console)?)?;
    if !exists(console, &full).await? || exists(console, short).await? {
        return None;
    }
    Some(format!(
        "But {short} does not exist, so the alias leads nowhere. Did you mean {full}?"
    ))
}

/// Puts a name such as `nas` or `*.apps` into `domain`. Returns `None` for any other name.
fn completed_name(name: &str, domain: &str) -> Option<String> {
    let base = name.trim_prefix("*.");
    let is_short = !base.is_empty() && !base.contains(['.', ':']);
    (is_short && !base.eq_ignore_ascii_case(domain)).then(|| format!("{name}.{domain}"))
}

/// Returns whether a query for `name` from this host succeeds, or `None` if it cannot be made.
async fn exists(console: &Console, name: &str) -> Option<bool> {
    let request = QueryTraceRequest {
        qname: domain_name(name).ok()?,
        qtype: Rtype::A,
        reads_cache: true,
        client: Ipv4Addr::LOCALHOST.into(),
    };
    let server = &console.view.server;
    let trace = server.resolve(server.trace(&request, None)?).await?;
    Some(trace.rcode() == Some(Rcode::NOERROR) && trace.blocked.is_none())
}

impl RecordForm {
    /// Infers a missing type from the value, and puts names such as `nas` and `*.apps` into `domain`.
    pub(super) fn completed(mut self, domain: Option<&str>) -> Result<Self, UrlParameterError> {
        let qualified = |name: &str| {
            let name = name.trim();
            domain
                .and_then(|domain| completed_name(name, domain))
                .unwrap_or_else(|| name.to_owned())
        };
        if self.action == RecordFormAction::Public {
            // The domain of short names is rarely the public one.
            CustomRrset::PUBLIC_WORD.clone_into(&mut self.rtype);
            return Ok(self);
        }
        if self.rtype.trim().is_empty() {
            self.rtype = inferred_type(self.name.trim(), self.value.trim())?.to_owned();
        }
        if self.rtype.trim().eq_ignore_ascii_case("CNAME") {
            self.value = qualified(&self.value);
        }
        if !self.is_edit() {
            self.name = qualified(&self.name);
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_domain_and_the_type_are_completed() {
        for (form, expected) in [
            ("name=nas&value=192.0.2.1", Some("nas.lan A 192.0.2.1")),
            ("name=nas.&value=192.0.2.l", Some("nas. A 192.0.2.l")),
            ("name=lan&value=2001:db8::1", Some("lan AAAA 2001:db8::1")),
            ("name=a.example&value=nas", Some("a.example CNAME nas.lan")),
            (
                "name=time&value=0.pool.example",
                Some("time.lan CNAME 0.pool.example"),
            ),
            (
                "name=2001:db8::1&value=a.lan",
                Some("2001:db8::1 PTR a.lan"),
            ),
            ("name=*.apps&value=::1", Some("*.apps.lan AAAA ::1")),
            ("name=*.lan&value=::1", Some("*.lan AAAA ::1")),
            ("name=*.a.org&value=::1", Some("*.a.org AAAA ::1")),
            ("name=a&type=TXT&value=b", Some("a.lan TXT b")),
            ("name=a&value=10+mail.lan", None),
        ] {
            let text = RecordForm::parse(form)
                .completed(Some("lan"))
                .ok()
                .map(|form| format!("{} {} {}", form.name, form.rtype, form.value));
            assert_eq!(text.as_deref(), expected);
        }
    }
}
