//! Declarative syntax of each directive. It drives both the usage hints in error messages, which
//! may be the only documentation at hand, and the translation from TOML.

/// The syntax of a directive, in a Corefile and in TOML.
#[derive(Debug)]
pub struct DirectiveSyntax {
    /// The Corefile syntax line from the directive's reference page: the name, then the arguments.
    pub syntax: &'static str,
    /// The directive's representation in TOML.
    pub shape: DirectiveTomlShape,
    /// The TOML keys of the directive's arguments.
    pub arguments: &'static [ArgumentSyntax],
    /// The Corefile argument that setting the directive to `false` in TOML translates to. `None` if
    /// `false` is the same as omitting the directive.
    pub negated: Option<&'static str>,
    /// The properties in the order of the reference page. TOML keys are translated in this order.
    pub properties: &'static [PropertySyntax],
}

/// The representation of a directive in a TOML configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectiveTomlShape {
    /// A table within a server, or `true` for an empty one.
    Table,
    /// An array of tables within a server, for a directive that may be repeated.
    Tables,
    /// A list within a server, in which each string holds the arguments of one directive.
    Lines,
    /// A list of arguments within a server. The keys of the properties are prefixed with the
    /// directive's name.
    Arguments,
    /// A top-level table, for a directive that applies to the whole process.
    Process,
}

/// The syntax of one property inside a directive's braces.
#[derive(Debug)]
pub struct PropertySyntax {
    /// The Corefile syntax line from the directive's reference page.
    pub syntax: &'static str,
    /// The TOML key, if it is not the hyphenated property name. A dot selects a nested table.
    pub key: Option<&'static str>,
    /// The type of the property's TOML value.
    pub value: TomlValueKind,
    /// Whether a later line replaces the value of an earlier one, which causes a warning. Otherwise
    /// the parser must keep the values of all lines. By default, only words, switches and tables
    /// have a single value.
    pub is_single: bool,
}

/// The type of a property's value in TOML.
#[derive(Clone, Copy, Debug)]
pub enum TomlValueKind {
    /// The property has no TOML key of its own and is written as a Corefile line in a
    /// [`Lines`](Self::Lines) list.
    None,
    /// `true` enables a property that has no arguments.
    Flag,
    /// A boolean that selects one of the property's two keywords.
    Switch,
    /// A single argument.
    Word,
    /// A list of arguments.
    Words,
    /// A list of zones, or `true` for the property without arguments.
    Zones,
    /// One key for each possible first argument, with the remaining arguments as its value.
    Choice,
    /// A table with a key for each argument.
    Table(&'static [ArgumentSyntax]),
    /// An array of tables with a key for each argument, for a property that may be repeated.
    Tables(&'static [ArgumentSyntax]),
    /// A list of strings, each of which is one line of the directive's block.
    Lines,
}

/// The syntax of an argument of a directive or property that has its own key in TOML.
#[derive(Debug)]
pub struct ArgumentSyntax {
    /// The TOML key.
    pub key: &'static str,
    /// The way the value is translated to Corefile tokens.
    pub word: TomlArgumentKind,
    /// The Corefile token to insert, if any, when the argument's TOML key is absent.
    pub missing: TomlArgumentFallback,
}

/// The way an argument's TOML value is translated to Corefile tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TomlArgumentKind {
    /// A single token.
    One,
    /// A list of tokens.
    Several,
    /// Two tokens: the TOML key, followed by its value.
    Named,
    /// The TOML key as a single token if its value is `true`, and otherwise no token.
    Flag,
}

/// The token to insert for an argument whose TOML key is absent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TomlArgumentFallback {
    /// Insert nothing.
    Nothing,
    /// Always insert this token.
    Always(&'static str),
    /// Insert this token if a later argument is present.
    Default(&'static str),
    /// If a later argument is present, insert the value of the directive's argument whose TOML key
    /// is the first field. If that is absent too, insert the second field.
    Argument(&'static str, &'static str),
    /// Insert the second field as a token if a later argument is present and the previous argument
    /// equals the first field.
    After(&'static str, &'static str),
    /// Insert nothing, but warn that the omission is probably an error and suggest this value.
    Warn(&'static str),
}

/// The type of the items in an argument list, which determines the checks that apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArgumentListKind {
    /// Zone names.
    Zones,
    /// Zone names, where an empty list means all names.
    AllOrZones,
    /// Addresses with optional ports, possibly preceded by a zone.
    Upstreams,
    /// Addresses, networks or interfaces.
    Addresses,
    /// File paths, which may contain commas, and the arguments that follow them.
    Files,
    /// Any other arguments, with no particular syntax.
    Words,
}

impl DirectiveSyntax {
    /// Creates the syntax description of a directive that is a table in TOML and has no arguments
    /// or properties.
    pub const fn new(syntax: &'static str) -> Self {
        Self {
            syntax,
            shape: DirectiveTomlShape::Table,
            arguments: &[],
            negated: None,
            properties: &[],
        }
    }

    /// Sets the Corefile argument that setting the directive to `false` in TOML translates to.
    pub const fn negated(self, word: &'static str) -> Self {
        Self {
            negated: Some(word),
            ..self
        }
    }

    /// Sets the shape of the directive in TOML.
    pub const fn shaped(self, shape: DirectiveTomlShape) -> Self {
        Self { shape, ..self }
    }

    /// Sets the arguments of the directive.
    pub const fn arguments(self, arguments: &'static [ArgumentSyntax]) -> Self {
        Self { arguments, ..self }
    }

    /// Sets the properties of the directive.
    pub const fn properties(self, properties: &'static [PropertySyntax]) -> Self {
        Self { properties, ..self }
    }

    /// Returns the name of the directive.
    pub fn name(&self) -> &'static str {
        first_word(self.syntax)
    }

    /// Returns the names of the directive's properties.
    pub fn property_names(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.properties
            .iter()
            .filter(|property| !matches!(property.value, TomlValueKind::Lines))
            .map(PropertySyntax::name)
    }

    /// Returns whether `word` is the name of one of the directive's properties.
    pub fn has_property(&self, word: &str) -> bool {
        self.property_names().any(|property| property == word)
    }

    /// Returns the syntax line of the directive or property named `word`.
    pub(crate) fn syntax_of(&self, word: &str) -> Option<&'static str> {
        if word == self.name() {
            return Some(self.syntax);
        }
        self.properties
            .iter()
            .find(|property| property.name() == word)
            .map(|property| property.syntax)
    }
}

impl PropertySyntax {
    const fn new(syntax: &'static str, value: TomlValueKind) -> Self {
        Self {
            syntax,
            key: None,
            value,
            is_single: matches!(
                value,
                TomlValueKind::Word | TomlValueKind::Switch | TomlValueKind::Table(_)
            ),
        }
    }

    /// Declares a property without arguments.
    pub const fn flag(syntax: &'static str) -> Self {
        Self::new(syntax, TomlValueKind::Flag)
    }

    /// Declares a property that accepts one of two keywords, the first of which means `true`.
    pub const fn switch(syntax: &'static str) -> Self {
        Self::new(syntax, TomlValueKind::Switch)
    }

    /// Declares a property with one argument.
    pub const fn word(syntax: &'static str) -> Self {
        Self::new(syntax, TomlValueKind::Word)
    }

    /// Declares a property with a list of arguments.
    pub const fn words(syntax: &'static str) -> Self {
        Self::new(syntax, TomlValueKind::Words)
    }

    /// Declares a property with an optional list of zones. Without zones it applies to all names.
    pub const fn zones(syntax: &'static str) -> Self {
        Self::new(syntax, TomlValueKind::Zones)
    }

    /// Declares a property whose first argument is one of several keywords, each with its own TOML
    /// key.
    pub const fn choice(syntax: &'static str) -> Self {
        Self::new(syntax, TomlValueKind::Choice)
    }

    /// Declares a property whose arguments have their own TOML keys.
    pub const fn table(syntax: &'static str, parts: &'static [ArgumentSyntax]) -> Self {
        Self::new(syntax, TomlValueKind::Table(parts))
    }

    /// Declares a repeatable property whose arguments have their own TOML keys.
    pub const fn tables(syntax: &'static str, parts: &'static [ArgumentSyntax]) -> Self {
        Self::new(syntax, TomlValueKind::Tables(parts))
    }

    /// Declares a property that has no TOML key.
    pub const fn line(syntax: &'static str) -> Self {
        Self::new(syntax, TomlValueKind::None)
    }

    /// Declares a TOML key that holds verbatim lines of the directive's block.
    pub const fn lines(syntax: &'static str, key: &'static str) -> Self {
        Self::new(syntax, TomlValueKind::Lines).with_key(key)
    }

    /// Overrides the property's TOML key.
    pub const fn with_key(self, key: &'static str) -> Self {
        Self {
            key: Some(key),
            ..self
        }
    }

    /// Declares that the arguments form a single value, which a later line replaces.
    pub const fn single(self) -> Self {
        Self {
            is_single: true,
            ..self
        }
    }

    /// Declares that each line adds a value to those of earlier lines.
    pub const fn repeatable(self) -> Self {
        Self {
            is_single: false,
            ..self
        }
    }

    /// Returns the name of the property.
    pub fn name(&self) -> &'static str {
        first_word(self.syntax)
    }

    /// Returns the keywords that the property accepts as its first argument.
    pub fn choices(&self) -> impl Iterator<Item = &'static str> + use<> {
        let choices = self.syntax.split(' ').nth(1);
        choices.into_iter().flat_map(|choices| choices.split('|'))
    }
}

impl ArgumentSyntax {
    const fn new(key: &'static str, word: TomlArgumentKind) -> Self {
        Self {
            key,
            word,
            missing: TomlArgumentFallback::Nothing,
        }
    }

    /// Declares an argument that is a single token.
    pub const fn word(key: &'static str) -> Self {
        Self::new(key, TomlArgumentKind::One)
    }

    /// Declares an argument that is a list of tokens.
    pub const fn words(key: &'static str) -> Self {
        Self::new(key, TomlArgumentKind::Several)
    }

    /// Declares an argument that is written as its key followed by a value.
    pub const fn named(key: &'static str) -> Self {
        Self::new(key, TomlArgumentKind::Named)
    }

    /// Declares a keyword argument that is either present or absent.
    pub const fn flag(key: &'static str) -> Self {
        Self::new(key, TomlArgumentKind::Flag)
    }

    /// Sets the fallback for when the argument's TOML key is absent.
    pub const fn or(self, missing: TomlArgumentFallback) -> Self {
        Self { missing, ..self }
    }
}

/// The hint for a property that was written among a directive's arguments.
pub const MISPLACED_PROPERTY_HINT: &str = "write it into the braces, on a line of its own";

fn first_word(line: &'static str) -> &'static str {
    let end = line.bytes().position(|byte| byte == b' ');
    end.and_then(|end| line.get(..end)).unwrap_or(line)
}
