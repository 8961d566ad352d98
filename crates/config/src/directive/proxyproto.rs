//! `proxyproto`: proxies in front tell who their clients are.

use ipnet::IpNet;

use crate::diagnostic::ConfigError;
use crate::directive::loadbalance::networks;
use crate::form::Form;
use crate::form::Property;
use crate::position::Located;
use crate::scope::Scope;
use crate::token::Directive;
use crate::words::Words;

/// How it is written.
pub(crate) const FORM: Form = Form::new("proxyproto").properties(&[
    Property::words("allow RANGE..."),
    Property::word("default use|ignore|reject|skip"),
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
pub(crate) fn setup(scope: &mut Scope<'_>, written: &[&Directive]) -> Option<Located<ProxyProto>> {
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
                "udp_session_tracking" => return Err(words.error(NO_TRACKING)),
                _ => return Err(words.unknown_property()),
            }
            words.end()
        });
    }
    if proxies.default == ProxyPolicy::Use {
        scope
            .sink
            .warn(&directive.name.position, ANYBODY.to_owned());
    } else if !has_allow {
        scope
            .sink
            .warn(&directive.name.position, NO_ALLOW.to_owned());
    }
    Some(Located::new(proxies, &directive.name.position))
}

/// Reads what is done with the headers of others.
fn read_policy(words: &mut Words<'_>) -> Result<ProxyPolicy, ConfigError> {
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
const ANYBODY: &str = "with 'default use', any client can claim any source address and gain its access rights: \
     remove it unless only proxies can reach this port";

/// What is said where no proxy is named.
const NO_ALLOW: &str = "any host on a private network can claim to be a proxy and forge the client address: write \
     'allow RANGE' with the addresses of the proxies";

/// What is said of a property of CoreDNS's.
const NO_TRACKING: &str = "udp_session_tracking is not supported: remove it, and have the proxy send a header in each \
     datagram";
