//! Text as people write it: encodings, line ends, lists, quotes, selectors of labels,
//! patterns of names.
//!
//! Configuration, hosts files, variables and labels are written by hand, in
//! any editor. [`decode()`] is the one place that knows how files are saved,
//! [`words()`] the one that knows how lists are typed, and [`file`](mod@file) the one that
//! reads configured files.

#![forbid(unsafe_code)]

mod base64;
mod decode;
pub mod file;
mod paste_errors;
mod pattern;
mod percent;
mod selector;
mod words;

pub use self::base64::base64;
pub use decode::decode;
pub use paste_errors::paste_error_hint;
pub use pattern::NamePattern;
pub use pattern::PatternSegment;
pub use pattern::Placeholder;
pub use percent::percent_encoded;
pub use selector::LabelSelector;
pub use selector::SelectorError;
pub use words::is_quote;
pub use words::unquoted;
pub use words::words;
