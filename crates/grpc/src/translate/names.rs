//! The names of topics and groups. As with Apache's proxy, the namespace of a resource has no meaning.

use crate::proto::{Resource, Status, code};

const TOPIC_BYTES_MAX: usize = 127;
/// Also of the topics that are named after a group.
const GROUP_BYTES_MAX: usize = 255;

pub fn topic(resource: &Option<Resource>) -> Result<&str, Status> {
    topic_named(resource.as_ref().map_or("", |it| &it.name))
}

pub fn topic_named(name: &str) -> Result<&str, Status> {
    let bytes_max = match name.starts_with("%DLQ%") || name.starts_with("%RETRY%") {
        true => GROUP_BYTES_MAX,
        false => TOPIC_BYTES_MAX,
    };
    checked(name, "topic", bytes_max, code::ILLEGAL_TOPIC)
}

pub fn group(resource: &Option<Resource>) -> Result<&str, Status> {
    let name = resource.as_ref().map_or("", |it| &it.name);
    if name.starts_with("CID_RMQ_SYS_") {
        return Err(Status::new(
            code::ILLEGAL_CONSUMER_GROUP,
            "this group belongs to the broker",
        ));
    }
    checked(name, "group", GROUP_BYTES_MAX, code::ILLEGAL_CONSUMER_GROUP)
}

fn checked<'n>(name: &'n str, kind: &str, bytes_max: usize, code: i32) -> Result<&'n str, Status> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"%|_-".contains(&byte);
    if (1..=bytes_max).contains(&name.len()) && name.bytes().all(is_allowed) {
        return Ok(name);
    }
    let message =
        format!("the name of a {kind} has 1 to {bytes_max} letters, digits and any of % | - _");
    Err(Status::new(code, message))
}
