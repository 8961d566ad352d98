//! Patterns of names, with places for what is known of a container.
//!
//! A configuration has them, and whoever knows the container fills them in.

/// A pattern such as `{service}.{project}.example`, part by part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamePattern(pub Vec<PatternSegment>);

/// A part of a pattern.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PatternSegment {
    /// Stands as it is.
    Text(String),
    /// Is replaced.
    Value(Placeholder),
}

/// What stands in the place of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Placeholder {
    /// `{service}`: the service of Compose or Swarm.
    Service,
    /// `{project}`: the project of Compose, or the stack of Swarm.
    Project,
    /// `{number}`: which of the service's containers it is.
    Number,
    /// `{container}`: the container's name.
    Container,
    /// `{image}`: the name of its image.
    Image,
    /// `{name}`: what Traefik calls its name, service and project, else the container's
    /// name.
    Name,
    /// `{node}`: the host.
    Node,
    /// `{hostname}`: the name that the container has for itself.
    Hostname,
    /// `{alias}`: the names that it has in its networks.
    Alias,
    /// `{label:KEY}`: the names in a label.
    Label(String),
}

// === impl Pattern ===

impl NamePattern {
    /// What is replaced.
    pub fn placeholders(&self) -> impl Iterator<Item = &Placeholder> {
        self.0.iter().filter_map(|part| match part {
            PatternSegment::Value(placeholder) => Some(placeholder),
            PatternSegment::Text(_) => None,
        })
    }

    /// Whether that is replaced.
    pub fn has(&self, wanted: &Placeholder) -> bool {
        self.placeholders().any(|placeholder| placeholder == wanted)
    }
}

impl std::fmt::Display for NamePattern {
    /// Writes it as a configuration has it.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.iter().try_for_each(|part| match part {
            PatternSegment::Text(text) => f.write_str(text),
            PatternSegment::Value(placeholder) => write!(f, "{{{placeholder}}}"),
        })
    }
}

// === impl Placeholder ===

impl std::fmt::Display for Placeholder {
    /// Writes what stands between braces.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Service => "service",
            Self::Project => "project",
            Self::Number => "number",
            Self::Container => "container",
            Self::Image => "image",
            Self::Name => "name",
            Self::Node => "node",
            Self::Hostname => "hostname",
            Self::Alias => "alias",
            Self::Label(key) => return write!(f, "label:{key}"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_is_shown_as_it_is_written() {
        let pattern = NamePattern(vec![
            PatternSegment::Text("*.".to_owned()),
            PatternSegment::Value(Placeholder::Service),
            PatternSegment::Text(".".to_owned()),
            PatternSegment::Value(Placeholder::Label("x.y".to_owned())),
            PatternSegment::Text(".example".to_owned()),
        ]);
        assert_eq!(pattern.to_string(), "*.{service}.{label:x.y}.example");
        assert!(pattern.has(&Placeholder::Service) && !pattern.has(&Placeholder::Alias));
    }
}
