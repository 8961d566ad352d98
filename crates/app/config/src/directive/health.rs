//! The `health` directive: an HTTP endpoint that reports that the process is alive.

use std::time::Duration;

use crate::address::ListenAddress;
use crate::address::split_host_port;
use crate::diagnostic::ConfigError;
use crate::form::ArgumentForm;
use crate::form::DirectiveForm;
use crate::form::PropertyForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;
use crate::words::ArgumentCursor;

pub(crate) const FORM: DirectiveForm = DirectiveForm::new("health [ADDRESS]")
    .arguments(&[ArgumentForm::word("address")])
    .properties(&[PropertyForm::word("lameduck DURATION")]);

/// The settings of the HTTP health endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealthSettings {
    /// The address to listen on. Default `:8080`.
    pub address: ListenAddress,
    /// The time for which the server keeps answering after the shutdown signal. Default zero.
    pub lameduck: Duration,
}

pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<HealthSettings>> {
    let directive = scope.last(written)?;
    let address = read_endpoint(directive, scope);
    let address = scope
        .sink
        .ok_or_record(address)
        .flatten()
        .unwrap_or_else(|| ListenAddress::any(8080));
    let mut health = HealthSettings {
        address,
        lameduck: Duration::ZERO,
    };
    scope.properties(directive, |words, scope| {
        match words.current().text.as_str() {
            "lameduck" => {
                let token = words.expect()?;
                health.lameduck = scope.duration_or_zero(words, token).map_err(|error| {
                    words.error(format!(
                        "unable to parse lameduck duration value: '{}' : {}",
                        token.text,
                        error.message()
                    ))
                })?;
                words.end()
            }
            _ => Err(words.unknown_property()),
        }
    });
    Some(Located::new(health, &directive.name.position))
}

/// Reads the `[ADDRESS]` of one of CoreDNS's HTTP endpoints, whose port may also be empty or
/// the name of a service.
pub(crate) fn read_endpoint(
    directive: &RawDirective,
    scope: &mut DirectiveScope<'_>,
) -> Result<Option<ListenAddress>, ConfigError> {
    let mut words = ArgumentCursor::arguments(scope.plugin, directive);
    if let [token] = directive.arguments.as_slice()
        && let Ok((host, port)) = split_host_port(&token.text)
        && let Some((_, number)) = SERVICES.iter().find(|(name, _)| *name == port)
    {
        if port.is_empty() {
            let message = format!(
                "'{}' has no port, so the system chooses one: write the port after the colon",
                token.text
            );
            scope.warn_at(token, message);
        }
        return Ok(Some(ListenAddress {
            host: host.to_owned(),
            port: *number,
        }));
    }
    read_address(&mut words)
}

/// Reads the one argument of an HTTP endpoint, `[ADDRESS]`.
pub(crate) fn read_address(
    words: &mut ArgumentCursor<'_>,
) -> Result<Option<ListenAddress>, ConfigError> {
    let Some(token) = words.take() else {
        return Ok(None);
    };
    let address =
        ListenAddress::parse(&token.text).map_err(|error| words.error(error.to_string()))?;
    words.end()?;
    Ok(Some(address))
}

/// The service names, and the empty string, that are accepted in place of a port number.
const SERVICES: [(&str, u16); 4] = [("", 0), ("http", 80), ("https", 443), ("http-alt", 8080)];
