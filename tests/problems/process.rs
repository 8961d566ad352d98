//! Problems of process.
