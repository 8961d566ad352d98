//! Problems of docker.
