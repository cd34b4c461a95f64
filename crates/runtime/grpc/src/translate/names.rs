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
            "cannot use system consumer group",
        ));
    }
    checked(name, "group", GROUP_BYTES_MAX, code::ILLEGAL_CONSUMER_GROUP)
}

fn checked<'n>(name: &'n str, kind: &str, bytes_max: usize, code: i32) -> Result<&'n str, Status> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"%|_-".contains(&byte);
    let fault = if name.trim().is_empty() {
        " is blank".to_owned()
    } else if name.len() > bytes_max {
        format!(" is longer than {kind} max length {bytes_max}.")
    } else if !name.bytes().all(is_allowed) {
        let name = name.escape_debug();
        format!("[{name}] contains illegal characters, allowing only ^[%|a-zA-Z0-9_-]+$")
    } else {
        return Ok(name);
    };
    let article = if code == code::ILLEGAL_TOPIC {
        "The"
    } else {
        "the"
    };
    let message = format!("{article} specified {kind}{fault}");
    Err(Status::new(code, message).at_if(name.len() > bytes_max, "bytes of a name or key"))
}
