//! Whether keys and directives about encrypted listeners fit one another.

use std::collections::BTreeSet;

use crate::diagnostic::ConfigError;
use crate::diagnostic::Sink;
use crate::directive::ServerBlock;
use crate::directive::tls::ClientAuth;
use crate::directive::tls::USAGE;
use crate::key::Key;
use crate::key::Scheme;
use crate::position::Located;

/// Checks that encrypted listeners have a certificate, and their directives a listener.
pub(crate) fn check(blocks: &[Located<ServerBlock>], sink: &mut Sink) {
    let mut seen = BTreeSet::new();
    for block in blocks {
        check_directives(block, sink);
        for key in &block.keys {
            if key.scheme != Scheme::Dns && seen.insert((key.scheme, key.port)) {
                check_listener(key, blocks, sink);
            }
        }
    }
}

/// Doubts directives for a scheme that no key of their block has.
fn check_directives(block: &ServerBlock, sink: &mut Sink) {
    let has = |scheme| block.keys.iter().any(|key| key.scheme == scheme);
    let is_encrypted = block.keys.iter().any(|key| key.scheme != Scheme::Dns);
    for (name, written, is_used) in [
        (
            "tls",
            block.tls.as_ref().map(|it| &it.position),
            is_encrypted,
        ),
        (
            "https",
            block.https.as_ref().map(|it| &it.position),
            has(Scheme::Https),
        ),
        (
            "quic",
            block.quic.as_ref().map(|it| &it.position),
            has(Scheme::Quic),
        ),
    ] {
        if let Some(position) = written.filter(|_| !is_used) {
            let upper = name.to_uppercase();
            sink.warn(
                position,
                format!(
                    "no key of this block is for {upper}: write '{name}://.' beside the others"
                ),
            );
        }
    }
}

/// Checks the listener of a key.
fn check_listener(key: &Located<Key>, blocks: &[Located<ServerBlock>], sink: &mut Sink) {
    let is_alike = |other: &Located<Key>| (other.scheme, other.port) == (key.scheme, key.port);
    let sharing = || {
        blocks
            .iter()
            .filter(|block| block.keys.iter().any(is_alike))
    };
    let Some((first, tls)) = sharing().find_map(|block| Some((block, block.tls.as_ref()?))) else {
        let scheme = key.scheme.as_str().to_uppercase();
        let message = format!("DNS over {scheme} needs a certificate: {USAGE}");
        return sink.error(ConfigError::parsing(&key.position, message));
    };
    for block in sharing() {
        let Some(own) = &block.tls else { continue };
        if own.is_off() && key.scheme == Scheme::Quic {
            let message = "there is no QUIC without TLS: give 'quic://' a block with a certificate";
            sink.error(ConfigError::plugin("tls", &own.position, message));
        } else if own.value != tls.value && share_an_address(block, first) {
            let message = format!(
                "this 'tls' has no effect on port {}: the one at {} decides; say it all there",
                key.port, tls.position
            );
            // To serve clients that a block wants to keep out is worse than not to start.
            let has_own_clients = own.client_auth != ClientAuth::No
                && (own.client_auth, &own.authorities) != (tls.client_auth, &tls.authorities);
            match has_own_clients {
                true => sink.error(ConfigError::plugin("tls", &own.position, message)),
                false => sink.warn(&own.position, message),
            }
        }
    }
    if tls.is_off() && sharing().all(|block| block.proxyproto.is_none()) {
        let message = "all clients have the address of the proxy, and its rights: write \
                       'proxyproto' with 'allow RANGE' in its braces";
        sink.warn(&tls.position, message.to_owned());
    }
}

/// Whether two blocks name an address or interface alike, or none.
fn share_an_address(one: &ServerBlock, other: &ServerBlock) -> bool {
    let mut addresses = one.bind.iter().flat_map(|bind| &bind.addresses);
    one.bind.is_empty()
        || addresses.any(|it| other.bind.iter().any(|bind| bind.addresses.contains(it)))
}
