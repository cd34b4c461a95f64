//! Divides the file descriptors of the process, so that connections never take those that the store
//! needs.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::error::ServerError;

/// For the store, spilled messages, the control socket, and the rest of the server.
const RESERVED: usize = 160;
/// Connections of each kind. With fewer, the server does not start.
const CONNECTIONS_MIN: usize = 4;
const HTTP_CONNECTIONS_MAX: usize = 1024;

/// How many connections the limit of open files allows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct DescriptorBudget {
    limit: usize,
    /// The limit for all protocols together.
    pub connections: usize,
    pub per_http_port: usize,
}

impl DescriptorBudget {
    /// Raises the limit as far as the process may: many systems begin with 1024. `ports` counts all
    /// listening sockets.
    pub fn claim(ports: usize, http_ports: usize) -> Result<DescriptorBudget, ServerError> {
        let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
        let raised = Rlimit {
            current: maximum,
            maximum,
        };
        let limit = setrlimit(Resource::Nofile, raised).map_or(current, |()| maximum);
        let limit = limit.and_then(|limit| usize::try_from(limit).ok());
        DescriptorBudget::divide(limit.unwrap_or(usize::MAX), ports, http_ports)
    }

    /// HTTP gets at most a third.
    fn divide(
        limit: usize,
        ports: usize,
        http_ports: usize,
    ) -> Result<DescriptorBudget, ServerError> {
        let http_ports = http_ports.max(1);
        let needed = RESERVED + ports + 3 * http_ports * CONNECTIONS_MIN;
        if limit < needed {
            return Err(ServerError::TooFewFiles { limit, needed });
        }
        let free = limit - RESERVED - ports;
        let per_http_port = (free / 3 / http_ports).min(HTTP_CONNECTIONS_MAX);
        Ok(DescriptorBudget {
            limit,
            connections: free - per_http_port * http_ports,
            per_http_port,
        })
    }

    /// Warns if the configuration allows more connections.
    pub fn report(self, configured: usize) {
        let DescriptorBudget {
            limit, connections, ..
        } = self;
        if connections < configured {
            tracing::warn!(
                "the process may open {limit} files, so it accepts {connections} connections, not the \
                 {configured} of limits.connections; raise the limit with `ulimit -n` or LimitNOFILE="
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_the_reserve_free() {
        assert!(DescriptorBudget::divide(200, 16, 6).is_err());
        for limit in [256, 512, 1024, 65_536] {
            let budget = DescriptorBudget::divide(limit, 16, 6).unwrap();
            let used = budget.connections + 6 * budget.per_http_port + 16;
            assert_eq!(used + RESERVED, limit);
            assert!((CONNECTIONS_MIN..=HTTP_CONNECTIONS_MAX).contains(&budget.per_http_port));
            assert!(budget.connections >= 12 * budget.per_http_port);
        }
    }
}
