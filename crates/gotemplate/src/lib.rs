//! Templates of Go (`text/template`), with the functions of Sprig that
//! configurations use.
//!
//! ```text
//! {{ $domain := env "DOMAIN" }}
//! {{ range $host := list "nas" "tv" }}{{ $host }}.{{ $domain | lower }} {{ end }}
//! ```
//!
//! It differs from Go in one thing. Go gives a whole template up at a function
//! that it does not know, and prints nothing for a variable that is not set;
//! the crates that speak the language (gtmpl, gotmpl) follow it. Here a
//! template is read for others, who may have the function and the variable. So
//! both leave a [`Gap`] in the text, a character that passes through functions
//! like any other: the rest of the text counts, and whoever reads it can tell
//! which part of it to trust ([`Gaps::first_in`]).
//!
//! | value | as a condition | as an argument | printed |
//! |---|---|---|---|
//! | of a variable that is not set | false | an empty text | a gap |
//! | of a function that is not known | neither branch counts | makes the result unknown | a gap |
//!
//! Templates are written by others: text, depth, work and output are bounded,
//! and nothing panics. There is neither clock nor disk.

#![forbid(unsafe_code)]

mod budget;
mod format;
mod functions;
mod gaps;
mod lex;
mod parse;
mod printf;
mod render;
mod tree;
mod value;

pub use gaps::UnresolvedValue;
pub use gaps::UnresolvedValues;
pub use gaps::is_marker;
pub use lex::parse_integer;
pub use parse::Template;
pub use render::RenderOutput;
pub use value::TemplateValue;
pub use value::ValueList;
pub use value::ValueMap;

/// Why a text is no template, or cannot be rendered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {fault}")]
pub struct TemplateError {
    /// Where the action begins; the first line is 1.
    pub line: usize,
    /// What is wrong.
    pub fault: TemplateErrorKind,
}

/// What is wrong with an action.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TemplateErrorKind {
    /// It does not end.
    #[error("'{{{{' is not closed")]
    UnclosedAction,
    /// A text within it does not end.
    #[error("a quote is not closed")]
    UnclosedQuote,
    /// Single quotes enclose a number in Go.
    #[error("a string needs double quotes or backticks, not single quotes")]
    SingleQuote,
    /// No action has this character.
    #[error("unexpected character {0:?}")]
    Character(char),
    /// Something is missing or too much.
    #[error("{0} is expected")]
    Expected(&'static str),
    /// `if`, `range`, `with`, `define` or `block` does not end.
    #[error("'{{{{ end }}}}' is missing")]
    MissingEnd,
    /// Nothing is open.
    #[error("'{{{{ {0} }}}}' has no matching opening action")]
    Unmatched(&'static str),
    /// Blocks, groups or templates are too deep in one another.
    #[error("more than {MAX_DEPTH} nested blocks or parentheses")]
    TooDeep,
    /// It would never end, or fill the memory.
    #[error("the template's output is longer than {} MiB, or takes too long to render", MAX_OUTPUT >> 20)]
    LimitExceeded,
}

/// Longest text that comes out of a template, in octets.
pub const MAX_OUTPUT: usize = 4 << 20;

/// How many blocks, groups and templates may be in one another.
pub const MAX_DEPTH: usize = 64;

#[cfg(test)]
mod tests;
