//! The words of a configuration, and the structure they are put into.

use crate::position::SourcePosition;

/// One word.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Token {
    /// The word, without quotes, environment references replaced.
    pub(crate) text: String,
    /// Where it begins.
    pub(crate) position: SourcePosition,
    /// Whether it is the first of its line.
    pub(crate) first_on_line: bool,
    /// Whether it is text whatever it looks like: it was quoted, or came out
    /// of the environment. Such a word is never a brace.
    pub(crate) literal: bool,
}

/// A server block as written.
#[derive(Clone, Debug)]
pub(crate) struct RawBlock {
    /// What stands before the brace.
    pub(crate) keys: Vec<Token>,
    /// What stands in it.
    pub(crate) directives: Vec<RawDirective>,
    /// Where its first key stands.
    pub(crate) position: SourcePosition,
}

/// A directive as written.
#[derive(Clone, Debug)]
pub(crate) struct RawDirective {
    /// Its name.
    pub(crate) name: Token,
    /// The words after the name, on its line.
    pub(crate) arguments: Vec<Token>,
    /// The lines of its own block, if it has one.
    pub(crate) block: Option<Vec<RawProperty>>,
}

/// A line of a directive's block: at least one word.
#[derive(Clone, Debug)]
pub(crate) struct RawProperty {
    /// The first word.
    pub(crate) name: Token,
    /// The others.
    pub(crate) arguments: Vec<Token>,
}

// === impl Token ===

impl Token {
    /// Returns another word at the same place, without copying the text of this one.
    pub(crate) fn with_text(&self, text: String) -> Self {
        Self {
            text,
            position: self.position.clone(),
            ..*self
        }
    }

    /// Whether this opens a block.
    pub(crate) fn opens(&self) -> bool {
        !self.literal && self.text == "{"
    }

    /// Whether this closes a block.
    pub(crate) fn closes(&self) -> bool {
        !self.literal && self.text == "}"
    }

    /// Whether this is an empty block without its space, `{}`.
    pub(crate) fn is_empty_block(&self) -> bool {
        !self.literal && self.text == "{}"
    }

    /// The word before a brace that lacks its space, as in `.:53{`.
    pub(crate) fn strip_attached_brace(&self) -> Option<&str> {
        self.text
            .strip_suffix('{')
            .filter(|word| !self.literal && !word.is_empty())
    }
}

// === impl Directive ===

impl RawDirective {
    /// Returns whether another occurrence has the same words.
    pub(crate) fn has_same_tokens(&self, other: &Self) -> bool {
        self.words().eq(other.words())
    }

    fn words(&self) -> impl Iterator<Item = &str> {
        let lines = self.block.iter().flatten();
        let lines = lines.flat_map(|line| std::iter::once(&line.name).chain(&line.arguments));
        self.arguments.iter().chain(lines).map(|it| &*it.text)
    }
}

// === impl Property ===

impl RawProperty {
    /// Makes a line of words; none of no words.
    pub(crate) fn from_tokens(words: Vec<Token>) -> Option<Self> {
        let mut words = words.into_iter();
        let name = words.next()?;
        Some(Self {
            name,
            arguments: words.collect(),
        })
    }
}
