//! The `docker-cluster` properties for names from patterns and other tools' labels, and for the
//! address that names point to.

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::suggestion::suggestion;
use portolan_corefile::token::Token;
use portolan_corefile::words::ArgumentCursor;
use portolan_proto::Name;
use portolan_text::{LabelSelector, NamePattern, NamePatternPlaceholder, NamePatternSegment};

use super::DockerSettings;

/// Parses a `names`, `names_of`, `only`, `target` or `host_name` property.
pub(super) fn read_property(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
    docker: &mut DockerSettings,
) -> Result<(), ConfigError> {
    match words.current().text.as_str() {
        "names" => {
            for token in words.expect_rest()? {
                let pattern = read_pattern(&token.text)
                    .map_err(|problem| error(words, token, "names pattern", &problem))?;
                if let Some(warning) = pattern_warning(&pattern) {
                    let message = format!("names {}: {warning}", token.text);
                    scope.sink.warn(&token.position, message);
                }
                docker.names.push(pattern);
            }
        }
        "host_name" => {
            let token = words.expect()?;
            let pattern = read_host_name(&token.text)
                .map_err(|problem| error(words, token, "host_name", &problem))?;
            docker.host_name = Some(pattern);
            words.end()?;
        }
        "target" => {
            let token = words.expect()?;
            docker.is_target_explicit = true;
            docker.own_networks = match token.text.as_str() {
                "host" => {
                    words.end()?;
                    None
                }
                "container" => {
                    let networks = words.rest();
                    if networks.is_empty() {
                        scope.sink.warn(&token.position, BRIDGE_NETWORK_WARNING);
                    }
                    let names = networks.iter().map(|network| network.text.clone());
                    Some(names.collect())
                }
                text => {
                    let message =
                        format!("invalid target: {text} (host, or container [NETWORK...])");
                    return Err(words.error_at(token, message));
                }
            };
        }
        "names_of" => {
            for token in words.expect_rest()? {
                add_tool(&token.text, docker)
                    .map_err(|tool| words.error_at(token, format!("invalid names_of: {tool}")))?;
            }
        }
        _ => {
            for token in words.expect_rest()? {
                let selector: LabelSelector = token
                    .text
                    .parse()
                    .map_err(|problem| error(words, token, "selector", &problem))?;
                if let Some(warning) = selector_warning(&token.text, &selector) {
                    let message = format!("only {}: {warning}", token.text);
                    scope.sink.warn(&token.position, message);
                }
                docker.only.push(selector);
            }
        }
    }
    Ok(())
}

/// Enables the names of one tool. The error is `text` with a suggestion.
pub(super) fn add_tool(text: &str, docker: &mut DockerSettings) -> Result<(), String> {
    match (text, caddy_prefix(text)) {
        ("traefik", _) => docker.traefik_labels = true,
        ("nginx-proxy", _) => docker.nginx_proxy = true,
        (_, Some(prefix)) => docker.caddy_labels.push(prefix.to_owned()),
        (_, None) => return Err(format!("{text}{}", tool_suggestion(text))),
    }
    Ok(())
}

/// Returns whether `text` names a tool whose container labels or variables `names_of` can read,
/// such as Traefik.
pub(super) fn is_tool(text: &str) -> bool {
    matches!(text, "traefik" | "nginx-proxy") || caddy_prefix(text).is_some()
}

/// Returns an error suffix that suggests the closest tool name, or lists all of them.
fn tool_suggestion(text: &str) -> String {
    let tools = ["traefik", "caddy", "nginx-proxy"];
    let mut begun = tools.iter().filter(|tool| tool.starts_with(text));
    match begun.next() {
        Some(tool) if !text.is_empty() => format!(" (did you mean '{tool}'?)"),
        _ => match suggestion(text, tools) {
            none if none.is_empty() => " (traefik, caddy, caddy=PREFIX or nginx-proxy)".to_owned(),
            near => near,
        },
    }
}

/// Returns a warning if a container selector of the `only` property seems to refer to something
/// other than a label.
fn selector_warning(text: &str, selector: &LabelSelector) -> Option<String> {
    if let Some(key) = selector.keys().find(|key| key.contains(['{', '}', ':'])) {
        return Some(format!(
            "'{key}' is not a label name: write the name of a label, as in traefik.enable=true or \
             com.docker.compose.project=shop"
        ));
    }
    let is_word = !text.is_empty()
        && text
            .chars()
            .all(|c| c.is_alphanumeric() || "-_".contains(c));
    is_word.then(|| {
        format!(
            "this selects containers that have a label named '{text}'; to select a service, write \
             com.docker.compose.service={text}"
        )
    })
}

/// Parses the argument of `host_name`.
fn read_host_name(text: &str) -> Result<NamePattern, String> {
    let pattern = parse_pattern(text)?;
    let depends_on_container = pattern
        .placeholders()
        .any(|placeholder| *placeholder != NamePatternPlaceholder::Node);
    if depends_on_container || text.contains('*') {
        return Err(
            "write one name whose only placeholder is {node}, such as {node}.home.arpa".to_owned(),
        );
    }
    Ok(pattern)
}

/// Parses an argument of `names`.
fn read_pattern(text: &str) -> Result<NamePattern, String> {
    if is_tool(text) {
        return Err(format!(
            "to use the host names from that tool's labels, write 'names_of {text}'"
        ));
    }
    let pattern = parse_pattern(text)?;
    if pattern.placeholders().next().is_none() {
        return Err(
            "it has no placeholder, such as {service}: every container would have this name"
                .to_owned(),
        );
    }
    Ok(pattern)
}

/// Parses a name pattern, and checks that it can give a valid name.
fn parse_pattern(text: &str) -> Result<NamePattern, String> {
    let mut parts = Vec::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('{') {
        let (word, next) = after
            .split_once('}')
            .ok_or_else(|| format!("'{{{after}' lacks a closing brace"))?;
        if !before.is_empty() {
            parts.push(NamePatternSegment::Text(before.to_owned()));
        }
        parts.push(NamePatternSegment::Value(read_placeholder(word)?));
        rest = next;
    }
    if !rest.is_empty() {
        parts.push(NamePatternSegment::Text(rest.to_owned()));
    }
    let pattern = NamePattern(parts);
    // Validate a sample name in which each placeholder is one label.
    let sample: String = pattern
        .0
        .iter()
        .map(|part| match part {
            NamePatternSegment::Text(text) => text.as_str(),
            NamePatternSegment::Value(_) => "x",
        })
        .collect();
    let is_odd = |c: &char| c.is_ascii() && !c.is_ascii_alphanumeric() && !"-_.*".contains(*c);
    if let Some(odd) = sample.chars().find(is_odd) {
        return Err(format!("'{odd}' is not allowed in a host name"));
    }
    Name::from_host(&sample).map_err(|error| format!("{error}, as in {sample}"))?;
    Ok(pattern)
}

/// Parses the text between the braces of a placeholder.
fn read_placeholder(text: &str) -> Result<NamePatternPlaceholder, String> {
    if let Some(key) = text.strip_prefix("label:") {
        return match key {
            "" => Err("{label:} lacks a label, as in {label:app.name}".to_owned()),
            // In engine events, these attributes hold the container's name and image, not the
            // label.
            "name" => Err(
                "a label called 'name' cannot be used: for the container's name, write \
                     {container}"
                    .to_owned(),
            ),
            "image" => Err(
                "a label called 'image' cannot be used: for the container's image, write \
                     {image}"
                    .to_owned(),
            ),
            _ => Ok(NamePatternPlaceholder::Label(key.to_owned())),
        };
    }
    PLACEHOLDERS
        .into_iter()
        .find(|placeholder| placeholder.to_string() == text)
        .ok_or_else(|| {
            let known = PLACEHOLDERS.map(|it| format!("{{{it}}}"));
            let word = format!("{{{}}}", text.trim_start_matches('{'));
            let suggestion = suggestion(&word, known.iter().map(String::as_str));
            let remedy = if suggestion.is_empty() {
                format!(" ({}, {{label:KEY}})", known.join(", "))
            } else {
                suggestion
            };
            format!("unknown placeholder '{{{text}}}'{remedy}")
        })
}

/// Returns a warning if a pattern is likely to behave unexpectedly.
fn pattern_warning(pattern: &NamePattern) -> Option<&'static str> {
    // A container name is unique on a host.
    let mut distinguishing = [
        NamePatternPlaceholder::Project,
        NamePatternPlaceholder::Container,
        NamePatternPlaceholder::Name,
    ]
    .iter();
    let end = match pattern.0.last() {
        Some(NamePatternSegment::Text(text)) => text.trim_end_matches('.').to_ascii_lowercase(),
        _ => String::new(),
    };
    if !end.contains('.') {
        Some(
            "it has no fixed suffix, such as .home.arpa, so any user who can start a container \
             can claim any name",
        )
    } else if end.ends_with(".local") {
        Some(
            "clients resolve .local names with multicast DNS and do not query this server: write \
             .home.arpa",
        )
    } else if pattern.has(&NamePatternPlaceholder::Service)
        && !distinguishing.any(|it| pattern.has(it))
    {
        Some(
            "services in two projects can have the same name: use {service}.{project} to \
             distinguish them",
        )
    } else {
        None
    }
}

/// Returns the label prefix for `caddy` or `caddy=PREFIX`, or `None` for any other text.
fn caddy_prefix(text: &str) -> Option<&str> {
    match text {
        "caddy" => Some(text),
        _ => text.strip_prefix("caddy=").filter(|it| !it.is_empty()),
    }
}

fn error(
    words: &ArgumentCursor<'_>,
    token: &Token,
    what: &str,
    problem: &dyn std::fmt::Display,
) -> ConfigError {
    words.error_at(token, format!("invalid {what}: {}: {problem}", token.text))
}

/// The warning for `target container` without a list of networks.
const BRIDGE_NETWORK_WARNING: &str = "target container: addresses on bridge networks (Docker's default) are reachable only from \
     this host; list networks that other hosts can reach, as in 'target container lan'";

/// All placeholders that a name pattern may contain, except `{label:KEY}`.
const PLACEHOLDERS: [NamePatternPlaceholder; 9] = [
    NamePatternPlaceholder::Service,
    NamePatternPlaceholder::Project,
    NamePatternPlaceholder::Number,
    NamePatternPlaceholder::Container,
    NamePatternPlaceholder::Image,
    NamePatternPlaceholder::Name,
    NamePatternPlaceholder::Node,
    NamePatternPlaceholder::Hostname,
    NamePatternPlaceholder::Alias,
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_is_read_part_by_part() {
        let text = |text: &str| NamePatternSegment::Text(text.to_owned());
        for (written, expected) in [
            (
                "{service}.lan",
                vec![
                    NamePatternSegment::Value(NamePatternPlaceholder::Service),
                    text(".lan"),
                ],
            ),
            (
                "*.a-{label:x.y}",
                vec![
                    text("*.a-"),
                    NamePatternSegment::Value(NamePatternPlaceholder::Label("x.y".to_owned())),
                ],
            ),
        ] {
            assert_eq!(read_pattern(written), Ok(NamePattern(expected)));
        }
    }

    #[test]
    fn an_invalid_pattern_is_rejected_with_a_remedy() {
        for (written, expected) in [
            ("lan", "it has no placeholder"),
            (
                "{servce}.lan",
                "unknown placeholder '{servce}' (did you mean '{service}'?)",
            ),
            (
                "{{service}}.lan",
                "unknown placeholder '{{service}' (did you mean '{service}'?)",
            ),
            ("${service}.lan", "'$' is not allowed"),
            ("{x}.lan", "unknown placeholder '{x}' ({service}, "),
            ("{label:}.lan", "lacks a label"),
            ("{label:name}.lan", "write {container}"),
            ("{service.lan", "lacks a closing brace"),
            ("{service}..lan", "as in x..lan"),
            ("a.*.{service}", "as in a.*.x"),
        ] {
            let problem = read_pattern(written).unwrap_err();
            assert!(problem.contains(expected), "{written}: {problem}");
        }
    }

    #[test]
    fn risky_patterns_get_a_warning() {
        for (written, expected) in [
            ("{service}.{project}.home.arpa", None),
            ("{container}.lan", None),
            ("{service}.{container}.lan", None),
            ("{name}", Some("no fixed suffix")),
            ("{label:x}", Some("no fixed suffix")),
            ("{container}.local", Some("multicast")),
            ("{service}.lan", Some("{service}.{project}")),
        ] {
            let warning = pattern_warning(&read_pattern(written).unwrap());
            let is_expected = match (warning, expected) {
                (Some(warning), Some(part)) => warning.contains(part),
                (warning, expected) => warning == expected,
            };
            assert!(is_expected, "{written}: {warning:?}");
        }
    }
}
