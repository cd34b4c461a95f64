//! Replicates the log among the members of a cluster.
