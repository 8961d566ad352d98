//! Problems of pools.
