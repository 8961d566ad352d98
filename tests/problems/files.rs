//! Problems of files.
