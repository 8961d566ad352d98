//! The `proxyproto` directive: the proxies whose PROXY protocol headers are trusted.

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::values::networks;
use portolan_corefile::words::ArgumentCursor;
use portolan_forward::AllowedClients;

/// The syntax of the `proxyproto` directive.
pub const FORM: DirectiveSyntax = DirectiveSyntax::new("proxyproto").properties(&[
    PropertySyntax::words("allow RANGE..."),
    PropertySyntax::word("default use|ignore|reject|skip"),
]);

/// The settings of the `proxyproto` directive. If several server blocks share an address, the first
/// one with this directive applies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrustedProxies {
    /// The networks of the trusted proxies. If `None`, all private networks are trusted.
    pub allowed: Option<AllowedClients>,
    /// The policy for headers from senders outside `allowed`.
    pub others: ProxyHeaderPolicy,
}

/// The way to handle a PROXY protocol header.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ProxyHeaderPolicy {
    /// Trust the client address in the header.
    Use,
    /// Strip the header and use the sender's address.
    #[default]
    Ignore,
    /// Refuse to serve a sender that sends a header.
    Reject,
    /// Do not look for a header.
    Skip,
}

/// Parses and merges the `proxyproto` directives of a server block.
pub fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<TrustedProxies>> {
    let directive = written.first()?;
    for directive in written {
        scope.warn_of_arguments(directive);
    }

    let mut proxies = TrustedProxies::default();
    let mut has_allow = false;
    scope.merged_properties(written, |words, _| {
        match words.current().text.as_str() {
            "allow" => {
                has_allow = true;
                let networks = networks(words)?;
                let allowed = proxies
                    .allowed
                    .get_or_insert_with(|| AllowedClients::from_iter([]));
                allowed.extend(networks);
            }
            "default" => proxies.others = read_policy(words)?,
            "udp_session_tracking" => return Err(words.error(SESSION_TRACKING_ERROR)),
            _ => return Err(words.unknown_property()),
        }
        words.end()
    });

    if proxies.others == ProxyHeaderPolicy::Use {
        scope
            .sink
            .warn(&directive.name.position, DEFAULT_USE_WARNING.to_owned());
    } else if !has_allow {
        scope
            .sink
            .warn(&directive.name.position, NO_ALLOW_WARNING.to_owned());
    }
    Some(Located::new(proxies, &directive.name.position))
}

fn read_policy(words: &mut ArgumentCursor<'_>) -> Result<ProxyHeaderPolicy, ConfigError> {
    match words.expect()?.text.to_ascii_lowercase().as_str() {
        "use" => Ok(ProxyHeaderPolicy::Use),
        "ignore" => Ok(ProxyHeaderPolicy::Ignore),
        "reject" => Ok(ProxyHeaderPolicy::Reject),
        "skip" => Ok(ProxyHeaderPolicy::Skip),
        other => Err(words.error(format!(
            "unknown default '{other}': use, ignore, reject or skip"
        ))),
    }
}

const DEFAULT_USE_WARNING: &str = "with 'default use', any client can claim any source address and gain its access rights: \
     remove it unless only proxies can reach this port";

const NO_ALLOW_WARNING: &str = "any host on a private network can claim to be a proxy and forge the client address: write \
     'allow RANGE' with the addresses of the proxies";

const SESSION_TRACKING_ERROR: &str = "udp_session_tracking is not supported: remove it, and have the proxy send a header in each \
     datagram";
