//! Builds the links to web applications.

use portolan_docker::{WebPort, WorkloadSummary};
use portolan_proto::Name;

use crate::text::display_name;

/// Returns the link to a container's web application at `name`, which has `addresses`.
pub(super) fn url(name: &str, addresses: &[String], summary: &WorkloadSummary) -> Option<String> {
    let WebPort {
        number: port,
        is_https,
        address,
    } = summary.sites.get(name).copied().or(summary.web_port)?;
    if address.is_some_and(|address| !addresses.contains(&address.to_string())) {
        return None;
    }
    site_url(name, port, is_https)
}

/// Builds a link from a valid host name and a number, so that neither a label nor a member can put anything else into it.
pub(super) fn site_url(name: &str, port: u16, is_https: bool) -> Option<String> {
    let host = display_name(
        &Name::from_host(name)
            .ok()
            .filter(|name| !name.is_wildcard())?,
    );
    // A browser reads a name that ends in a number as an address.
    if host
        .rsplit('.')
        .next()?
        .starts_with(|first: char| first.is_ascii_digit())
    {
        return None;
    }
    let scheme = if is_https { "https" } else { "http" };
    Some(match (port, is_https) {
        (443, true) | (80, false) => format!("{scheme}://{host}/"),
        _ => format!("{scheme}://{host}:{port}/"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_host_name_with_the_address_of_the_port_gets_a_link() {
        let summary = WorkloadSummary {
            web_port: Some(WebPort {
                number: 8080,
                is_https: false,
                address: Some([192, 0, 2, 1].into()),
            }),
            ..WorkloadSummary::default()
        };
        let addresses = ["192.0.2.1".to_owned()];
        assert_eq!(
            url("app.example.org.", &["192.0.2.2".to_owned()], &summary),
            None
        );
        assert_eq!(
            url("app.example.org.", &addresses, &summary).unwrap(),
            "http://app.example.org:8080/"
        );
        for name in [
            "*.example.org.",
            "a/b.example.org.",
            "a@example.org.",
            "javascript:x.",
            "192.0.2.1.",
            "0xc0000201.",
        ] {
            assert_eq!(url(name, &addresses, &summary), None, "{name}");
        }
    }
}
