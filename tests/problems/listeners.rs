//! Problems of listeners.
