//! Finds bodies, client ids and secret names in the bytes of any protocol.

use std::collections::BTreeSet;

use crate::attempt::{MAIN_VHOST, Named, OTHER_VHOST};
use crate::chance::{
    BODY_DIGITS, BODY_MARK, CLIENT_MARK, SECRET_GROUP, SECRET_MARK, SECRET_OTHER_QUEUE,
    SECRET_PARTITIONED, SECRET_QUEUE, SECRET_STREAM, SECRET_SUBSCRIPTION, SECRET_TOPIC,
};

pub fn body_marks(text: &str) -> BTreeSet<&str> {
    marks(text, BODY_MARK, BODY_DIGITS)
}

pub fn client_marks(text: &str) -> BTreeSet<&str> {
    marks(text, CLIENT_MARK, BODY_DIGITS)
}

pub fn secret_marks(text: &str) -> BTreeSet<&str> {
    marks(text, SECRET_MARK, 1)
}

fn marks<'t>(text: &'t str, prefix: &str, digits: usize) -> BTreeSet<&'t str> {
    let starts = text.match_indices(prefix).map(|(at, _)| at);
    let found = starts.filter_map(|at| text.get(at..at + prefix.len() + digits));
    let is_mark = |it: &&str| it[prefix.len()..].bytes().all(|byte| byte.is_ascii_digit());
    found.filter(is_mark).collect()
}

/// The virtual host and the object whose readers may know a secret name.
pub fn secret_object(mark: &str) -> (&'static str, Named) {
    let topic = Named::Topic(SECRET_TOPIC.into());
    let secrets = [
        (SECRET_QUEUE, MAIN_VHOST, Named::Queue(SECRET_QUEUE.into())),
        (
            SECRET_STREAM,
            MAIN_VHOST,
            Named::Queue(SECRET_STREAM.into()),
        ),
        (SECRET_TOPIC, MAIN_VHOST, topic.clone()),
        (SECRET_SUBSCRIPTION, MAIN_VHOST, topic),
        (
            SECRET_PARTITIONED,
            MAIN_VHOST,
            Named::exchange(SECRET_PARTITIONED),
        ),
        (SECRET_GROUP, MAIN_VHOST, Named::Group(SECRET_GROUP.into())),
        (
            SECRET_OTHER_QUEUE,
            OTHER_VHOST,
            Named::Queue(SECRET_OTHER_QUEUE.into()),
        ),
    ];
    let found = secrets.into_iter().find(|(name, ..)| name.contains(mark));
    found
        .map(|(_, vhost, object)| (vhost, object))
        .expect("a secret")
}
