//! The releases of RabbitMQ. Each is the package of a Debian suite, in a root file system of its own.

use std::fs;
use std::path::PathBuf;

use super::paths;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RabbitmqPackage {
    /// The first two numbers of its version.
    pub series: &'static str,
    pub(super) suite: &'static str,
    pub(super) folder: &'static str,
}

impl RabbitmqPackage {
    /// The one that Troika is compared with.
    pub const NEWEST: RabbitmqPackage = RabbitmqPackage {
        series: "4.3",
        suite: "forky",
        folder: "rabbitmq",
    };
    pub const OLDEST: RabbitmqPackage = RabbitmqPackage {
        series: "3.10",
        suite: "bookworm",
        folder: "rabbitmq-3.10",
    };

    pub fn root(self) -> PathBuf {
        paths::installed().join(self.folder)
    }

    /// The Debian suite gets updates, so the version is read from the installed files.
    pub fn version(self) -> String {
        fs::read_dir(self.root().join("usr/lib/rabbitmq/lib"))
            .into_iter()
            .flatten()
            .flatten()
            .find_map(|entry| {
                let name = entry.file_name().into_string().ok()?;
                Some(name.strip_prefix("rabbitmq_server-")?.to_owned())
            })
            .unwrap_or_else(|| "of unknown version".into())
    }

    /// The path of one of its programs in its root file system. Those in `/usr/sbin` change the user.
    pub fn program(self, name: &str) -> String {
        let version = self.version();
        format!("/usr/lib/rabbitmq/lib/rabbitmq_server-{version}/sbin/{name}")
    }
}
