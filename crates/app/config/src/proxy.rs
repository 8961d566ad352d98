//! Translates CoreDNS's obsolete `proxy` directive to `forward`.

use portolan_corefile::diagnostic::Diagnostics;
use portolan_corefile::token::{RawDirective, RawProperty, RawServerBlock};

/// Rewrites every `proxy` directive to `forward`, with a warning.
pub(crate) fn translate_to_forward(blocks: &mut [RawServerBlock], sink: &mut Diagnostics) {
    let directives = blocks
        .iter_mut()
        .flat_map(|block| &mut block.directives)
        .filter(|directive| directive.name.text == "proxy");
    for directive in directives {
        "forward".clone_into(&mut directive.name.text);
        let arguments = directive
            .arguments
            .iter()
            .map(|word| word.text.as_str())
            .collect::<Vec<_>>()
            .join(" ");
        let message =
            format!("'proxy' is read as 'forward', its successor: write 'forward {arguments}'");
        sink.warn(&directive.name.position, message);
        translate_properties(directive, sink);
    }
}

/// Rewrites the properties of a `proxy` directive to those of `forward`.
fn translate_properties(directive: &mut RawDirective, sink: &mut Diagnostics) {
    let Some(block) = &mut directive.block else {
        return;
    };
    block.retain_mut(|property| match replacement_for(property) {
        ProxyPropertyReplacement::Unchanged => true,
        ProxyPropertyReplacement::Replaced(name, argument) => {
            name.clone_into(&mut property.name.text);
            property.arguments.truncate(argument.map_or(0, |_| 1));
            if let (Some(word), Some(text)) = (property.arguments.first_mut(), argument) {
                text.clone_into(&mut word.text);
            }
            true
        }
        ProxyPropertyReplacement::Dropped(why) => {
            let name = &property.name;
            let message = format!("'{}' of 'proxy' is ignored: {why}", name.text);
            sink.warn(&name.position, message);
            false
        }
    });
}

/// The `forward` equivalent of a `proxy` property.
enum ProxyPropertyReplacement {
    /// The `proxy` property is left as it is, for `forward` to accept or reject.
    Unchanged,
    /// Replaced by this property name and optional argument.
    Replaced(&'static str, Option<&'static str>),
    /// Dropped, with the reason for the warning.
    Dropped(&'static str),
}

fn replacement_for(property: &RawProperty) -> ProxyPropertyReplacement {
    let words: Vec<&str> = property
        .arguments
        .iter()
        .map(|word| word.text.as_str())
        .collect();
    match (property.name.text.as_str(), &words[..]) {
        ("policy", ["first"]) => ProxyPropertyReplacement::Replaced("policy", Some("sequential")),
        ("policy", ["least_conn"]) => ProxyPropertyReplacement::Replaced("policy", Some("random")),
        ("protocol", ["dns", "force_tcp"]) => ProxyPropertyReplacement::Replaced("force_tcp", None),
        ("protocol", ["dns"]) => {
            ProxyPropertyReplacement::Dropped("this is how upstreams are always queried")
        }
        ("spray", _) => {
            ProxyPropertyReplacement::Dropped("if all upstreams are down, one is still tried")
        }
        ("fail_timeout", _) => ProxyPropertyReplacement::Dropped(
            "an upstream that failed is used again as soon as it answers a probe",
        ),
        ("health_check", _) => {
            ProxyPropertyReplacement::Dropped("upstreams are probed over DNS, not over HTTP")
        }
        _ => ProxyPropertyReplacement::Unchanged,
    }
}
