//! Makes a node a member of a cluster: by founding one, or by copying a member.
