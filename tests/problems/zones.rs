//! Problems of zones.
