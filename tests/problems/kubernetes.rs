//! Problems of kubernetes.
