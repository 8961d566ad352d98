//! Problems of forward.
