//! A Troika with a chosen number of I/O threads, and perhaps with TLS for AMQP.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{BrokerPorts, ComparedBroker, RunningBroker};
use crate::peers::usage::ProcessTree;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AmqpTransport {
    Plain,
    Tls,
}

impl BrokerPorts {
    /// Of a single Troika, which has no links to other nodes there.
    pub fn amqps(self) -> u16 {
        self.base + 8
    }
}

impl RunningBroker {
    pub fn with_io_threads(
        troika: &Path,
        io_threads: usize,
        transport: AmqpTransport,
    ) -> Result<RunningBroker, String> {
        let mut running = RunningBroker::new(ComparedBroker::Troika, BrokerPorts::free())?;
        let mut settings = format!("io_threads = {io_threads}\n");
        if transport == AmqpTransport::Tls {
            let mut issue = Command::new(troika);
            let issued = issue.arg("certificates").arg(running.dir.join("tls"));
            let issued = issued.output().map_err(|error| error.to_string())?;
            if !issued.status.success() {
                return Err(String::from_utf8_lossy(&issued.stderr).into_owned());
            }
            settings += "tls.certificate = 'tls/server.pem'\ntls.key = 'tls/server-key.pem'\n";
            settings += &format!("listeners.amqps = {}\n", running.ports.amqps());
        }
        // The server finds the file in its working directory.
        fs::write(running.dir.join("troika.toml"), settings).map_err(|error| error.to_string())?;
        running.troika(troika)?;
        if transport == AmqpTransport::Tls {
            running.wait_for(&[running.ports.amqps()])?;
        }
        running.tree = ProcessTree::new(vec![running.process_id()], &running.dir);
        Ok(running)
    }

    /// Of a Troika.
    pub fn process_id(&self) -> u32 {
        self.children[0].id()
    }

    /// The certificate of its authority, if it has TLS for AMQP.
    pub fn amqps_authority(&self) -> Option<PathBuf> {
        Some(self.dir.join("tls/ca.pem")).filter(|file| file.exists())
    }
}
