//! Keeps the data of a container in the volume that its compose file has for RabbitMQ.

use std::fs;
use std::path::{Path, PathBuf};

use super::RabbitmqConfig;

/// The data directory of the container image.
const IMAGE_DATA_DIR: &str = "/var/lib/troika";
/// In the volume. RabbitMQ's files stay as they are, so that it can be started again.
const OWN_FOLDER: &str = "troika";

impl RabbitmqConfig {
    /// The data directory in a mounted volume. `None` if the operator has chosen another one, or that
    /// of the image has data.
    pub(crate) fn data_dir(&self, configured: &Path) -> Option<PathBuf> {
        let volume = self.volume.as_deref()?;
        if configured != Path::new(IMAGE_DATA_DIR) || configured.join("node").exists() {
            return None;
        }
        in_volume(volume, &fs::read_to_string("/proc/self/mountinfo").ok()?)
    }
}

/// Some compose files mount only the folder of RabbitMQ's databases, or that of one node in it.
fn in_volume(volume: &Path, mountinfo: &str) -> Option<PathBuf> {
    let databases = volume.join("mnesia");
    let is_of_node = |point: &Path| {
        let name = point.file_name().unwrap_or_default();
        point.parent() == Some(&*databases) && name.as_encoded_bytes().contains(&b'@')
    };
    let mount_points = mountinfo.lines().filter_map(|line| line.split(' ').nth(4));
    let ours = mount_points
        .map(Path::new)
        .filter(|point| *point == volume || *point == databases || is_of_node(point));
    // A folder comes before those in it.
    Some(ours.min()?.join(OWN_FOLDER))
}

#[test]
fn only_a_mounted_volume_gets_the_data() {
    let found = |point: &str| {
        let mountinfo =
            format!("1 0 0:1 / / rw - overlay overlay rw\n2 1 8:1 /a {point} rw - ext4 sda rw");
        in_volume(Path::new("/var/lib/rabbitmq"), &mountinfo)
    };
    assert_eq!(found("/var/lib/troika"), None);
    assert_eq!(found("/var/lib/rabbitmq/.erlang.cookie"), None);
    assert_eq!(
        found("/var/lib/rabbitmq/mnesia/rabbit@host"),
        Some("/var/lib/rabbitmq/mnesia/rabbit@host/troika".into())
    );
    assert_eq!(
        found("/var/lib/rabbitmq"),
        Some("/var/lib/rabbitmq/troika".into())
    );
    assert_eq!(
        found("/var/lib/rabbitmq/mnesia"),
        Some("/var/lib/rabbitmq/mnesia/troika".into())
    );
}
