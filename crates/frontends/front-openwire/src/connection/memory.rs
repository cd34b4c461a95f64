//! Estimates of the commands that a connection keeps, for the [account of memory](gateway::client_memory).

use gateway::client_memory::ENTRY_BYTES;
use openwire::{BrokerId, ConnectionInfo, ConsumerInfo, JavaString, ProducerInfo};

pub(crate) fn connection_bytes(info: &ConnectionInfo) -> usize {
    let texts = [
        &info.client_id,
        &info.user_name,
        &info.password,
        &info.client_ip,
    ];
    let id = info.connection_id.iter().map(|it| &it.value);
    text_bytes(texts.into_iter().flatten().chain(id))
        + path_bytes(info.broker_path.iter().flatten())
}

pub(crate) fn producer_bytes(info: &ProducerInfo) -> usize {
    // The name of its sequence has the id again.
    let id = 2 * text_bytes(info.producer_id.iter().map(|it| &it.connection_id));
    let destination = text_bytes(info.destination.iter().map(|it| &it.physical_name));
    2 * size_of_val(info) + id + destination + path_bytes(info.broker_path.iter().flatten())
}

pub(crate) fn consumer_bytes(info: &ConsumerInfo) -> usize {
    let texts = [&info.selector, &info.client_id, &info.subscription_name];
    let ids = info
        .consumer_id
        .iter()
        .chain(info.network_consumer_path.iter().flatten());
    size_of_val(info)
        + text_bytes(texts.into_iter().flatten())
        + text_bytes(ids.map(|it| &it.connection_id))
        + 2 * text_bytes(info.destination.iter().map(|it| &it.physical_name))
        + path_bytes(info.broker_path.iter().flatten())
}

fn path_bytes<'a>(brokers: impl Iterator<Item = &'a BrokerId>) -> usize {
    text_bytes(brokers.map(|it| &it.value))
}

fn text_bytes<'a>(texts: impl Iterator<Item = &'a JavaString>) -> usize {
    texts.map(|it| it.as_bytes().len() + ENTRY_BYTES).sum()
}
