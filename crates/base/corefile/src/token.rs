//! Tokens and the uninterpreted syntax tree of a configuration.

use crate::position::SourcePosition;

/// A word of a configuration file, with its position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    /// The text without quotes, with environment variable references expanded.
    pub text: String,
    /// The position of the token in its file.
    pub position: SourcePosition,
    /// Whether this is the first token on its line.
    pub first_on_line: bool,
    /// Whether the token was quoted or came from an environment variable. Such a token is never
    /// treated as a brace.
    pub literal: bool,
}

/// A parsed server block whose directives are not interpreted yet.
#[derive(Clone, Debug)]
pub struct RawServerBlock {
    /// The server block's addresses before the opening brace, such as `example.org:53`.
    pub keys: Vec<Token>,
    /// The directives, in the order in which they are written.
    pub directives: Vec<RawDirective>,
    /// The position of the server block's first address in the configuration.
    pub position: SourcePosition,
}

/// A parsed directive whose arguments are not interpreted yet.
#[derive(Clone, Debug)]
pub struct RawDirective {
    /// The name of the directive.
    pub name: Token,
    /// The tokens that follow the name on the same line.
    pub arguments: Vec<Token>,
    /// The lines inside the directive's braces, or `None` if it has no braces.
    pub block: Option<Vec<RawProperty>>,
}

/// One line inside a directive's braces: a name and its arguments.
#[derive(Clone, Debug)]
pub struct RawProperty {
    /// The name of the property.
    pub name: Token,
    /// The tokens after the name.
    pub arguments: Vec<Token>,
}

impl Token {
    /// Returns a token with different text at the same position, without copying this token's text.
    pub fn with_text(&self, text: String) -> Self {
        Self {
            text,
            position: self.position.clone(),
            ..*self
        }
    }

    /// Returns whether this token is an opening brace.
    pub fn opens(&self) -> bool {
        !self.literal && self.text == "{"
    }

    /// Returns whether this token is a closing brace.
    pub fn closes(&self) -> bool {
        !self.literal && self.text == "}"
    }

    /// Returns whether this token is `{}`, an empty block written without a space.
    pub fn is_empty_block(&self) -> bool {
        !self.literal && self.text == "{}"
    }

    /// Returns the text before a trailing `{` that lacks a space, as in `.:53{`.
    pub fn strip_attached_brace(&self) -> Option<&str> {
        self.text
            .strip_suffix('{')
            .filter(|word| !self.literal && !word.is_empty())
    }
}

impl RawDirective {
    /// Returns whether `other` has the same arguments and properties.
    pub(crate) fn has_same_tokens(&self, other: &Self) -> bool {
        self.words().eq(other.words())
    }

    fn words(&self) -> impl Iterator<Item = &str> {
        let lines = self
            .block
            .iter()
            .flatten()
            .flat_map(|line| std::iter::once(&line.name).chain(&line.arguments));
        self.arguments.iter().chain(lines).map(|token| &*token.text)
    }
}

impl RawProperty {
    /// Builds a property from the tokens of a line. Returns `None` if the line is empty.
    pub fn from_tokens(words: Vec<Token>) -> Option<Self> {
        let mut words = words.into_iter();
        let name = words.next()?;
        Some(Self {
            name,
            arguments: words.collect(),
        })
    }
}
