//! Sends a client's bytes to the RocketMQ front end of a whole node that already has a topic.

use remoting::RequestCode;

use super::frontends::converse;
use testbed::rocketmq_client::{self, RocketmqTestClient};

pub fn run(data: &[u8]) {
    let Some((pieces, bytes)) = data.split_first() else {
        return;
    };
    let mut world = rocketmq_client::harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let topic = [
        ("topic", "t"),
        ("defaultTopic", "TBW102"),
        ("readQueueNums", "2"),
        ("writeQueueNums", "2"),
        ("perm", "6"),
        ("topicFilterType", "SINGLE_TAG"),
        ("topicSysFlag", "0"),
        ("order", "false"),
    ];
    client.send_request(&mut world, RequestCode::UpdateAndCreateTopic, &topic, &[]);
    converse(&mut world, client.session, *pieces, bytes);
}
