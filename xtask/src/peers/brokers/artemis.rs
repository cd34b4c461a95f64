//! Artemis from its distribution, with the settings of `artemis create` and without its web server.

use std::fs;

use super::{RunningBroker, guarded};
use crate::peers::{install, paths};

impl RunningBroker {
    /// Its one acceptor takes every protocol, at the port for AMQP.
    pub(super) fn artemis(&mut self) -> Result<(), String> {
        let script =
            paths::installed().join(format!("apache-artemis-{}/bin/artemis", install::ARTEMIS));
        let instance = self.dir.join("data");
        let (folder, port) = (
            instance.display().to_string(),
            self.ports.amqp().to_string(),
        );
        let mut words = vec!["create", &folder, "--default-port", &port];
        words.extend(
            "--silent --host 127.0.0.1 --user guest --password guest --require-login --no-web --no-amqp-acceptor \
             --no-hornetq-acceptor --no-mqtt-acceptor --no-stomp-acceptor"
                .split(' '),
        );
        install::quiet(&script.display().to_string(), &words)?;
        // Artemis would grant no credit on a disk with less than a tenth free.
        let settings = instance.join("etc/broker.xml");
        fs::read_to_string(&settings)
            .and_then(|text| {
                fs::write(
                    &settings,
                    text.replace("<max-disk-usage>90<", "<max-disk-usage>100<"),
                )
            })
            .map_err(|error| format!("{}: {error}", settings.display()))?;
        let mut command = guarded(&instance.join("bin/artemis"));
        command.arg("run");
        self.spawn(command, "artemis")?;
        self.wait_for(&[self.ports.amqp()])
    }
}
