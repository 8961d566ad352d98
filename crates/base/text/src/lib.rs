//! Parsing of hand-written text: encodings, line endings, lists, quotes, label selectors and name
//! patterns.
//!
//! Configuration, hosts files, variables and labels are written by hand, in any editor.
//! [`decode()`] handles all file encodings, [`words()`] splits all lists, and [`file`](mod@file)
//! reads all configured files.

#![forbid(unsafe_code)]

mod base64;
mod decode;
pub mod file;
mod paste_errors;
mod pattern;
mod selector;
mod shell;
pub mod toml;
mod words;

pub use decode::{DecodeError, decode, decode_lossy, to_utf8, transcode, utf8_reader};
pub use paste_errors::paste_error_hint;
pub use pattern::{NamePattern, NamePatternPlaceholder, NamePatternSegment};
pub use selector::{LabelSelector, LabelSelectorError};
pub use shell::shell_word;
pub use words::{is_quote, unquoted, words};

pub use self::base64::base64;
