//! `proxyproto`: proxies in front tell who their clients are.

use ipnet::IpNet;

use crate::diagnostic::ConfigError;
use crate::directive::loadbalance::networks;
use crate::form::DirectiveForm;
use crate::form::PropertyForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;
use crate::words::ArgumentCursor;

/// How it is written.
pub(crate) const FORM: DirectiveForm = DirectiveForm::new("proxyproto").properties(&[
    PropertyForm::words("allow RANGE..."),
    PropertyForm::word("default use|ignore|reject|skip"),
]);

/// Who may tell the addresses of clients. Of several blocks on one address the first that has
/// it decides.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProxyProto {
    /// The proxies; empty for all of private networks.
    pub allow: Vec<IpNet>,
    /// What is done with a header of anybody else.
    pub default: ProxyPolicy,
}

/// What is done with a PROXY header.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ProxyPolicy {
    /// It is believed.
    Use,
    /// It is taken off.
    #[default]
    Ignore,
    /// Its sender is not served.
    Reject,
    /// It is not looked for.
    Skip,
}

/// Reads the occurrences of `proxyproto`.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<ProxyProto>> {
    let directive = written.first()?;
    let (mut proxies, mut has_allow) = (ProxyProto::default(), false);
    for directive in written {
        scope.warn_of_arguments(directive);
        scope.properties(directive, |words, _| {
            match words.current().text.as_str() {
                "allow" => {
                    has_allow = true;
                    proxies.allow.extend(networks(words)?);
                }
                "default" => proxies.default = read_policy(words)?,
                "udp_session_tracking" => return Err(words.error(SESSION_TRACKING_ERROR)),
                _ => return Err(words.unknown_property()),
            }
            words.end()
        });
    }
    if proxies.default == ProxyPolicy::Use {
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

/// Reads what is done with the headers of others.
fn read_policy(words: &mut ArgumentCursor<'_>) -> Result<ProxyPolicy, ConfigError> {
    match words.expect()?.text.to_ascii_lowercase().as_str() {
        "use" => Ok(ProxyPolicy::Use),
        "ignore" => Ok(ProxyPolicy::Ignore),
        "reject" => Ok(ProxyPolicy::Reject),
        "skip" => Ok(ProxyPolicy::Skip),
        other => Err(words.error(format!(
            "unknown default '{other}': use, ignore, reject or skip"
        ))),
    }
}

/// What is said where everybody is believed.
const DEFAULT_USE_WARNING: &str = "with 'default use', any client can claim any source address and gain its access rights: \
     remove it unless only proxies can reach this port";

/// What is said where no proxy is named.
const NO_ALLOW_WARNING: &str = "any host on a private network can claim to be a proxy and forge the client address: write \
     'allow RANGE' with the addresses of the proxies";

/// What is said of a property of CoreDNS's.
const SESSION_TRACKING_ERROR: &str = "udp_session_tracking is not supported: remove it, and have the proxy send a header in each \
     datagram";
