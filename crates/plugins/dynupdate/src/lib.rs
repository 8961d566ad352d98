//! The `dynupdate` directive.
