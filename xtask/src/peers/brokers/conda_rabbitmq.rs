//! Runs the RabbitMQ of conda-forge. It needs neither root nor a root file system.

use std::fs;
use std::path::Path;

use super::{BrokerPorts, ComparedBroker, RunningBroker, guarded};

impl RunningBroker {
    /// `prefix` is the directory of its installation.
    pub fn conda_rabbitmq(prefix: &Path) -> Result<RunningBroker, String> {
        RunningBroker::conda_rabbitmq_with(prefix, "", "")
    }

    /// `plugins` are separated by commas, and `settings` is its `rabbitmq.conf`.
    pub fn conda_rabbitmq_with(
        prefix: &Path,
        plugins: &str,
        settings: &str,
    ) -> Result<RunningBroker, String> {
        let mut broker = RunningBroker::new(ComparedBroker::Given, BrokerPorts::free())?;
        let (ports, dir) = (broker.ports, broker.dir.clone());
        fs::write(dir.join("plugins"), format!("[{plugins}].\n"))
            .and_then(|()| fs::write(dir.join("rabbitmq.conf"), format!("{settings}\n")))
            .map_err(|error| error.to_string())?;
        let mut epmd = guarded(&prefix.join("bin/epmd"));
        epmd.args(["-address", "127.0.0.1", "-port", &ports.epmd().to_string()]);
        broker.spawn(epmd, "epmd")?;
        broker.wait_for(&[ports.epmd()])?;
        let mut server = guarded(&prefix.join("lib/rabbitmq/sbin/rabbitmq-server"));
        server.env_clear();
        server.envs(broker.rabbitmq_environment(&dir));
        server.env("PATH", format!("{}/bin:/usr/bin:/bin", prefix.display()));
        broker.spawn(server, "rabbitmq")?;
        broker.wait_for(&[ports.amqp()])?;
        Ok(broker)
    }
}
