//! A Troika that exports spans.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;

use super::{BrokerPorts, ComparedBroker, RunningBroker};
use crate::peers::usage::ProcessTree;

impl RunningBroker {
    /// Without a collector, the export is off.
    pub fn with_collector(
        troika: &Path,
        collector: Option<SocketAddr>,
    ) -> Result<RunningBroker, String> {
        let mut running = RunningBroker::new(ComparedBroker::Troika, BrokerPorts::free())?;
        running.variables = match collector {
            Some(at) => vec![
                ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", format!("http://{at}")),
                // A short run on a slow machine fills no batch.
                ("OTEL_BSP_SCHEDULE_DELAY", "250".into()),
            ],
            None => vec![("OTEL_SDK_DISABLED", "true".into())],
        };
        running.troika(troika)?;
        running.tree = ProcessTree::new(vec![running.process_id()], &running.dir);
        Ok(running)
    }

    /// The sum of each metric's series.
    pub fn metric_sums<const N: usize>(&self, names: [&str; N]) -> Result<[f64; N], String> {
        let mut text = String::new();
        TcpStream::connect((self.host, self.ports.metrics()))
            .and_then(|mut socket| {
                socket.write_all(b"GET /metrics HTTP/1.0\r\nhost: localhost\r\n\r\n")?;
                socket.read_to_string(&mut text)
            })
            .map_err(|error| format!("/metrics: {error}"))?;
        Ok(names.map(|name| {
            let series = text.lines().filter(|line| line.starts_with(name));
            let values = series.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
            values.sum()
        }))
    }
}
