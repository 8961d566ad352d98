//! The small directives, each with its parser, its handler and its tests in one folder.

#![forbid(unsafe_code)]
