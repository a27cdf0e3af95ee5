//! Volumes: the OpenStack Block Storage API and the volume server.
