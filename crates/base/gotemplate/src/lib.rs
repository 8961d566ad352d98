//! Go templates (`text/template`), with the Sprig functions that configurations use.
//!
//! ```text
//! {{ $domain := env "DOMAIN" }}
//! {{ range $host := list "nas" "tv" }}{{ $host }}.{{ $domain | lower }} {{ end }}
//! ```
//!
//! This implementation differs from Go in one respect. Go, like the crates gtmpl and gotmpl, fails
//! the whole template on an unknown function and prints nothing for an unset variable. The
//! templates here are written for another program, which may have that function and that variable.
//! So both become an [`UnresolvedValue`], represented in the output by a marker character that
//! passes through functions like any other. The rest of the output stays usable, and callers can
//! find out which parts to trust ([`UnresolvedValues::first_in`]).
//!
//! | value | as a condition | as an argument | printed |
//! |---|---|---|---|
//! | unset variable | false | an empty string | a marker |
//! | unknown function | neither branch is used | makes the result unknown | a marker |
//!
//! Templates are untrusted: input size, depth, work and output are bounded, and nothing panics.
//! Rendering reads neither the clock nor the disk.

#![forbid(unsafe_code)]

mod budget;
mod fields;
mod format;
mod functions;
mod gaps;
mod lex;
mod parse;
mod printf;
mod render;
mod tree;
mod value;

pub use gaps::{UnresolvedValue, UnresolvedValues, is_marker};
pub use lex::parse_integer;
pub use parse::Template;
pub use render::RenderOutput;
pub use value::{TemplateValue, ValueList, ValueMap};

/// The error for a template that cannot be parsed or rendered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {fault}")]
pub struct TemplateError {
    /// The 1-based line on which the failing action starts.
    pub line: usize,
    /// The cause of the error.
    pub fault: TemplateErrorKind,
}

/// The cause of a template error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TemplateErrorKind {
    /// An action has no closing `}}`.
    #[error("'{{{{' is not closed")]
    UnclosedAction,
    /// A string literal has no closing quote.
    #[error("a quote is not closed")]
    UnclosedQuote,
    /// A single quote, which in Go starts a character constant rather than a string.
    #[error("a string needs double quotes or backticks, not single quotes")]
    SingleQuote,
    /// A character that is not valid in an action.
    #[error("unexpected character {0:?}")]
    Character(char),
    /// The parser expected the given syntax element.
    #[error("{0} is expected")]
    Expected(&'static str),
    /// An `if`, `range`, `with`, `define` or `block` has no `end`.
    #[error("'{{{{ end }}}}' is missing")]
    MissingEnd,
    /// The given keyword has no matching opening action.
    #[error("'{{{{ {0} }}}}' has no matching opening action")]
    Unmatched(&'static str),
    /// Blocks, parentheses or template calls are nested too deeply.
    #[error("more than {MAX_DEPTH} nested blocks or parentheses")]
    TooDeep,
    /// Rendering exceeds the work budget or the output limit.
    #[error("the template's output is longer than {} MiB, or takes too long to render", MAX_OUTPUT >> 20)]
    LimitExceeded,
}

/// Maximum size of a template's output, in bytes.
pub const MAX_OUTPUT: usize = 4 << 20;

/// Maximum nesting depth of blocks, parentheses and template calls.
pub const MAX_DEPTH: usize = 64;

#[cfg(test)]
mod tests;
