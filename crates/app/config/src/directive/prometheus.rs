//! `prometheus`: an HTTP endpoint with the metrics.

use portolan_corefile::address::ListenAddress;
use portolan_corefile::form::{ArgumentSyntax, DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::suggestion::suggestion;
use portolan_corefile::token::RawDirective;
use portolan_corefile::values::read_endpoint;

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("prometheus [ADDRESS]")
    .arguments(&[ArgumentSyntax::word("address")])
    .properties(&[PropertySyntax::flag("runtime_metrics")]);

/// The settings of the `prometheus` directive, which serves metrics over HTTP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrometheusSettings {
    /// The listen address. Defaults to `localhost:9153`; in a container, use `:9153`.
    pub address: ListenAddress,
    /// Whether `runtime_metrics` is set. It enables Go runtime metrics in CoreDNS and has no effect
    /// here.
    pub runtime_metrics: bool,
}

pub(crate) fn note(prometheus: &PrometheusSettings) -> String {
    format!("counts queries for {}", prometheus.address)
}

/// Parses the `prometheus` directive of a server block.
pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<PrometheusSettings>> {
    let directive = scope.once(written)?;
    let address = read_endpoint(directive, scope);
    let address = scope
        .sink
        .ok_or_record(address)
        .flatten()
        .unwrap_or_else(|| ListenAddress {
            host: "localhost".to_owned(),
            port: 9153,
        });
    let mut prometheus = PrometheusSettings {
        address,
        runtime_metrics: false,
    };
    scope.properties(directive, |words, _| match words.current().text.as_str() {
        "runtime_metrics" => {
            prometheus.runtime_metrics = true;
            words.end()
        }
        "tls" => Err(words.error("metrics over TLS are not supported yet")),
        other => {
            let suggestion = suggestion(other, ["runtime_metrics"]);
            Err(words.error(format!("unknown option: {other}{suggestion}")))
        }
    });
    Some(Located::new(prometheus, &directive.name.position))
}
