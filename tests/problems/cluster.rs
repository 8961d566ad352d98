//! Problems of cluster.
