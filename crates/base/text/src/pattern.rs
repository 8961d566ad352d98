//! Name patterns with placeholders for the properties of a container.
//!
//! Patterns come from the configuration, and the record source fills them in for each container.

/// A parsed pattern from which the DNS names of containers are generated, such as
/// `{service}.{project}.example`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamePattern(pub Vec<NamePatternSegment>);

/// One segment of a name pattern: literal text or a placeholder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NamePatternSegment {
    /// Literal text.
    Text(String),
    /// A placeholder that is replaced with a property of the container.
    Value(NamePatternPlaceholder),
}

/// A container property that can appear in braces in a name pattern.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NamePatternPlaceholder {
    /// `{service}`: the service of Compose or Swarm.
    Service,
    /// `{project}`: the project of Compose, or the stack of Swarm.
    Project,
    /// `{number}`: the container's replica number within its service.
    Number,
    /// `{container}`: the container's name.
    Container,
    /// `{image}`: the name of the container's image.
    Image,
    /// `{name}`: the name that Traefik uses, which is the service and project, or else the
    /// container's name.
    Name,
    /// `{node}`: the name of the host that runs the container.
    Node,
    /// `{hostname}`: the container's own host name.
    Hostname,
    /// `{alias}`: the container's network aliases.
    Alias,
    /// `{label:KEY}`: the names listed in the container label `KEY`.
    Label(String),
}

impl NamePattern {
    /// Iterates over the placeholders in the pattern.
    pub fn placeholders(&self) -> impl Iterator<Item = &NamePatternPlaceholder> {
        self.0.iter().filter_map(|part| match part {
            NamePatternSegment::Value(placeholder) => Some(placeholder),
            NamePatternSegment::Text(_) => None,
        })
    }

    /// Returns the whole labels after the last placeholder, such as `home.arpa`.
    pub fn fixed_domain(&self) -> Option<&str> {
        match self.0.last()? {
            NamePatternSegment::Text(text) => Some(text.split_once('.')?.1),
            NamePatternSegment::Value(_) => None,
        }
    }

    /// Returns whether the pattern contains the given placeholder.
    pub fn has(&self, wanted: &NamePatternPlaceholder) -> bool {
        self.placeholders().any(|placeholder| placeholder == wanted)
    }
}

impl std::fmt::Display for NamePattern {
    /// Formats the pattern in configuration syntax.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.iter().try_for_each(|part| match part {
            NamePatternSegment::Text(text) => f.write_str(text),
            NamePatternSegment::Value(placeholder) => write!(f, "{{{placeholder}}}"),
        })
    }
}

impl std::fmt::Display for NamePatternPlaceholder {
    /// Formats the placeholder without its braces.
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
            NamePatternSegment::Text("*.".to_owned()),
            NamePatternSegment::Value(NamePatternPlaceholder::Service),
            NamePatternSegment::Text(".".to_owned()),
            NamePatternSegment::Value(NamePatternPlaceholder::Label("x.y".to_owned())),
            NamePatternSegment::Text(".example".to_owned()),
        ]);
        assert_eq!(pattern.to_string(), "*.{service}.{label:x.y}.example");
        assert!(
            pattern.has(&NamePatternPlaceholder::Service)
                && !pattern.has(&NamePatternPlaceholder::Alias)
        );
    }
}
