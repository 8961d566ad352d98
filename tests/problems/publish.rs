//! Problems of publish.
