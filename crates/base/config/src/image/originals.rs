//! Recognises the data of the other brokers in a volume.

use std::path::{Path, PathBuf};

use crate::foreign::rocketmq::has_rocketmq_data;

/// Where the stores are, from a folder that a volume may be mounted at.
const BELOW: [&str; 7] = [
    "",
    "mnesia",
    "rabbitmq/mnesia",
    "kahadb",
    "activemq/kahadb",
    "localhost/KahaDB",
    "store",
];

/// The folder of a node is named like the node, and has more than our directory.
fn has_rabbitmq_data(folder: &Path) -> bool {
    let entries = |folder: &Path| folder.read_dir().into_iter().flatten().flatten();
    let is_of_node = |folder: &Path| {
        let name = folder.file_name().unwrap_or_default().to_string_lossy();
        name.contains('@')
            && entries(folder).any(|it| !it.file_name().as_encoded_bytes().starts_with(b"troika"))
    };
    is_of_node(folder) || entries(folder).any(|it| is_of_node(&it.path()))
}

fn has_activemq_data(folder: &Path) -> bool {
    folder.join("db.data").exists()
}

/// One line for each broker whose data is in these folders.
pub(super) fn notices<'a>(folders: impl Iterator<Item = &'a Path>) -> Vec<String> {
    let inside = |folder: &'a Path| BELOW.map(|below| folder.join(below));
    let places: Vec<PathBuf> = folders.flat_map(inside).collect();
    let notice = |broker: &str, has_data: fn(&Path) -> bool| {
        let place = places.iter().find(|place| has_data(place))?;
        Some(format!(
            "{} has {broker}'s data, which Troika neither reads nor changes; `troika migrate` takes the messages \
             from a running {broker}",
            place.components().as_path().display()
        ))
    };
    let all = [
        notice("RabbitMQ", has_rabbitmq_data),
        notice("ActiveMQ", has_activemq_data),
        notice("RocketMQ", has_rocketmq_data),
    ];
    all.into_iter().flatten().collect()
}
