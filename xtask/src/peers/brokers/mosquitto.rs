//! Runs the Mosquitto of conda-forge, which is built without WebSocket.

use std::fs;
use std::path::Path;

use super::{BrokerPorts, ComparedBroker, RunningBroker, guarded};

impl RunningBroker {
    /// `prefix` is the directory of its installation. `settings` are further lines of its configuration.
    pub fn conda_mosquitto(
        prefix: &Path,
        port: u16,
        settings: &str,
    ) -> Result<RunningBroker, String> {
        let mut broker = RunningBroker::new(ComparedBroker::Given, BrokerPorts::free())?;
        // Only root changes its user, and would then outlive this process.
        let text =
            format!("user root\nallow_anonymous true\n{settings}\nlistener {port} 127.0.0.1\n");
        let file = broker.dir.join("mosquitto.conf");
        fs::write(&file, text).map_err(|error| format!("{}: {error}", file.display()))?;
        let mut server = guarded(&prefix.join("sbin/mosquitto"));
        server.arg("-c").arg(file);
        broker.spawn(server, "mosquitto")?;
        broker.wait_for(&[port])?;
        Ok(broker)
    }
}
