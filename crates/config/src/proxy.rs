//! `proxy`, which CoreDNS had before `forward`, read as that.

use crate::diagnostic::Sink;
use crate::token::Directive;
use crate::token::Property;
use crate::token::RawBlock;

/// Makes every `proxy` a `forward`, and says so.
pub(crate) fn read(blocks: &mut [RawBlock], sink: &mut Sink) {
    let directives = blocks.iter_mut().flat_map(|block| &mut block.directives);
    for directive in directives.filter(|directive| directive.name.text == "proxy") {
        "forward".clone_into(&mut directive.name.text);
        let arguments = directive.arguments.iter().map(|word| word.text.as_str());
        let arguments = arguments.collect::<Vec<_>>().join(" ");
        let message =
            format!("'proxy' is read as 'forward', its successor: write 'forward {arguments}'");
        sink.warn(&directive.name.position, message);
        read_properties(directive, sink);
    }
}

/// Makes its properties those of `forward`.
fn read_properties(directive: &mut Directive, sink: &mut Sink) {
    let Some(block) = &mut directive.block else {
        return;
    };
    block.retain_mut(|property| match instead_of(property) {
        Instead::Same => true,
        Instead::Words(name, argument) => {
            name.clone_into(&mut property.name.text);
            property.arguments.truncate(argument.map_or(0, |_| 1));
            if let (Some(word), Some(text)) = (property.arguments.first_mut(), argument) {
                text.clone_into(&mut word.text);
            }
            true
        }
        Instead::Nothing(why) => {
            let name = &property.name;
            let message = format!("'{}' of 'proxy' is ignored: {why}", name.text);
            sink.warn(&name.position, message);
            false
        }
    });
}

/// What stands for a property of `proxy`.
enum Instead {
    /// The same: `forward` has it, or says that it has not.
    Same,
    /// A property, and its argument.
    Words(&'static str, Option<&'static str>),
    /// Nothing, and why.
    Nothing(&'static str),
}

/// What stands for a property of `proxy`.
fn instead_of(property: &Property) -> Instead {
    let words: Vec<&str> = property
        .arguments
        .iter()
        .map(|word| word.text.as_str())
        .collect();
    match (property.name.text.as_str(), &words[..]) {
        ("policy", ["first"]) => Instead::Words("policy", Some("sequential")),
        ("policy", ["least_conn"]) => Instead::Words("policy", Some("random")),
        ("protocol", ["dns", "force_tcp"]) => Instead::Words("force_tcp", None),
        ("protocol", ["dns"]) => Instead::Nothing("this is how upstreams are always queried"),
        ("spray", _) => Instead::Nothing("if all upstreams are down, one is still tried"),
        ("fail_timeout", _) => {
            Instead::Nothing("an upstream that failed is used again as soon as it answers a probe")
        }
        ("health_check", _) => Instead::Nothing("upstreams are probed over DNS, not over HTTP"),
        _ => Instead::Same,
    }
}
