//! Checks that the keys of encrypted listeners and their directives are consistent.

use std::collections::{BTreeMap, BTreeSet};

use portolan_corefile::diagnostic::{ConfigError, Diagnostics, IgnoredDirectiveExtent};
use portolan_corefile::key::{ServerBlockKey, ServerBlockScheme};
use portolan_corefile::position::Located;
use portolan_server::tls::{ClientAuth, USAGE};

use crate::directive::ServerBlock;

/// Checks that every encrypted listener has a certificate, and that every `tls`, `https` and `quic`
/// directive has a listener.
pub(crate) fn check(blocks: &[Located<ServerBlock>], sink: &mut Diagnostics) {
    check_directives(blocks, sink);
    let mut listeners = BTreeMap::new();
    for block in blocks {
        for key in block
            .keys
            .iter()
            .filter(|key| key.scheme != ServerBlockScheme::Dns)
        {
            let entry = listeners.entry((key.scheme, key.port));
            let (_, sharing) = entry.or_insert((key, Vec::<&ServerBlock>::new()));
            if !sharing
                .last()
                .is_some_and(|it| std::ptr::eq(*it, &raw const block.value))
            {
                sharing.push(block);
            }
        }
    }
    for (key, sharing) in listeners.values() {
        check_listener(key, sharing, sink);
    }
}

/// Warns about directives for a scheme that their block does not listen on.
fn check_directives(blocks: &[Located<ServerBlock>], sink: &mut Diagnostics) {
    let mut used = BTreeSet::new();
    let mut unused = Vec::new();
    for block in blocks {
        let has = |scheme| block.keys.iter().any(|key| key.scheme == scheme);
        let is_encrypted = block
            .keys
            .iter()
            .any(|key| key.scheme != ServerBlockScheme::Dns);
        for (name, written, is_used) in [
            (
                "tls",
                block.tls.as_ref().map(|it| &it.position),
                is_encrypted,
            ),
            (
                "https",
                block.https.as_ref().map(|it| &it.position),
                has(ServerBlockScheme::Https),
            ),
            (
                "quic",
                block.quic.as_ref().map(|it| &it.position),
                has(ServerBlockScheme::Quic),
            ),
        ] {
            if is_used {
                used.extend(written);
            } else {
                unused.extend(written.map(|position| (name, position)));
            }
        }
    }
    for (name, position) in unused {
        let upper = name.to_uppercase();
        let message = format!(
            "this block does not listen for {upper}: add '{name}://.' to the block's zones"
        );
        // A line from a snippet may take effect in another block that imports it.
        if used.contains(position) {
            sink.warn(position, message);
        } else {
            sink.warn_ignored(name, IgnoredDirectiveExtent::Whole, position, message);
        }
    }
}

/// Checks the `tls` directives of the blocks that share the listener of `key`.
fn check_listener(key: &Located<ServerBlockKey>, blocks: &[&ServerBlock], sink: &mut Diagnostics) {
    let sharing = || blocks.iter();
    let Some((first, tls)) = sharing().find_map(|block| Some((block, block.tls.as_ref()?))) else {
        let scheme = key.scheme.as_str().to_uppercase();
        let message = format!("DNS over {scheme} needs a certificate: {USAGE}");
        return sink.error(ConfigError::parsing(&key.position, message));
    };
    for block in sharing() {
        let Some(own) = &block.tls else { continue };
        if own.is_off() && key.scheme == ServerBlockScheme::Quic {
            let message = "QUIC requires TLS: put 'quic://' in a block with a certificate";
            sink.error(ConfigError::plugin("tls", &own.position, message));
        } else if own.value != tls.value && share_an_address(block, first) {
            let message = format!(
                "this 'tls' has no effect on port {}: the one at {} is used; move all settings \
                 there",
                key.port, tls.position
            );
            // Refusing to start is better than serving clients that a block wants to keep out.
            let has_own_clients = own.client_auth != ClientAuth::No
                && (own.client_auth, &own.authorities) != (tls.client_auth, &tls.authorities);
            if has_own_clients {
                sink.error(ConfigError::plugin("tls", &own.position, message));
            } else {
                sink.warn_ignored("tls", IgnoredDirectiveExtent::Whole, &own.position, message);
            }
        }
    }
    if tls.is_off() && sharing().all(|block| block.proxyproto.is_none()) {
        let message = "all clients appear with the proxy's address and get its access rights: \
                       write 'proxyproto' with 'allow RANGE' in its braces";
        sink.warn(&tls.position, message.to_owned());
    }
}

/// Returns whether `one` has no `bind`, or both blocks bind the same address or interface.
fn share_an_address(one: &ServerBlock, other: &ServerBlock) -> bool {
    let mut addresses = one.bind.iter().flat_map(|bind| &bind.addresses);
    one.bind.is_empty()
        || addresses.any(|it| other.bind.iter().any(|bind| bind.addresses.contains(it)))
}
