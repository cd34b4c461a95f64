//! The subject of an advisory as JSON or XML, with the names of ActiveMQ's classes and fields.

use std::borrow::Cow;

use formats::convert::{PortableValue, json};
use jms::map_forms::{StompForm, text_of, xml_element};
use openwire::{AnyStructure, Destination, JavaString, OpenwireCommand, OpenwireIdentity};

type AdvisoryFields = Vec<(Cow<'static, str>, PortableValue<'static>)>;

/// Leaves out the fields without a value.
fn fields<const N: usize>(
    all: [(&'static str, Option<PortableValue<'static>>); N],
) -> AdvisoryFields {
    let present = all
        .into_iter()
        .filter_map(|(name, value)| Some((name.into(), value?)));
    present.collect()
}

fn text(text: Option<&JavaString>) -> Option<PortableValue<'static>> {
    text.map(|text| PortableValue::Text(text.to_string().into()))
}

fn identity(id: Option<OpenwireIdentity>) -> Option<PortableValue<'static>> {
    let (connection, session, value) = match id? {
        OpenwireIdentity::Consumer(id) => (id.connection_id, id.session_id, id.value),
        OpenwireIdentity::Producer(id) => (id.connection_id, id.session_id, id.value),
        OpenwireIdentity::Connection(id) => {
            return Some(PortableValue::Map(fields([(
                "value",
                text(Some(&id.value)),
            )])));
        }
        OpenwireIdentity::Destination(_)
        | OpenwireIdentity::Transaction(_)
        | OpenwireIdentity::Session(_)
        | OpenwireIdentity::Broker(_) => return None,
    };
    Some(PortableValue::Map(fields([
        ("connectionId", text(Some(&connection))),
        ("sessionId", Some(PortableValue::Long(session))),
        ("value", Some(PortableValue::Long(value))),
    ])))
}

fn destination(destination: Option<&Destination>) -> Option<PortableValue<'static>> {
    let name = text(Some(&destination?.physical_name));
    Some(PortableValue::Map(fields([("string", name)])))
}

/// The class of a subject, and its main fields.
fn describe(subject: &AnyStructure<'_>) -> (&'static str, AdvisoryFields) {
    let flag = |value| Some(PortableValue::Bool(value));
    let AnyStructure::Command(command) = subject else {
        return ("DataStructure", Vec::new());
    };
    match command {
        OpenwireCommand::ConnectionInfo(info) => (
            "ConnectionInfo",
            fields([
                (
                    "connectionId",
                    identity(info.connection_id.clone().map(Into::into)),
                ),
                ("clientId", text(info.client_id.as_ref())),
                ("clientIp", text(info.client_ip.as_ref())),
                ("userName", text(info.user_name.as_ref())),
            ]),
        ),
        OpenwireCommand::ConsumerInfo(info) => (
            "ConsumerInfo",
            fields([
                (
                    "consumerId",
                    identity(info.consumer_id.clone().map(Into::into)),
                ),
                ("destination", destination(info.destination.as_ref())),
                ("prefetchSize", Some(PortableValue::Int(info.prefetch_size))),
                ("selector", text(info.selector.as_ref())),
                ("subscriptionName", text(info.subscription_name.as_ref())),
                ("browser", flag(info.browser)),
                ("noLocal", flag(info.no_local)),
                ("exclusive", flag(info.exclusive)),
                ("retroactive", flag(info.retroactive)),
                ("priority", Some(PortableValue::Byte(info.priority))),
            ]),
        ),
        OpenwireCommand::ProducerInfo(info) => (
            "ProducerInfo",
            fields([
                (
                    "producerId",
                    identity(info.producer_id.clone().map(Into::into)),
                ),
                ("destination", destination(info.destination.as_ref())),
            ]),
        ),
        OpenwireCommand::DestinationInfo(info) => (
            "DestinationInfo",
            fields([
                (
                    "connectionId",
                    identity(info.connection_id.clone().map(Into::into)),
                ),
                ("destination", destination(info.destination.as_ref())),
                (
                    "operationType",
                    Some(PortableValue::Byte(info.operation_type)),
                ),
            ]),
        ),
        OpenwireCommand::RemoveInfo(info) => (
            "RemoveInfo",
            fields([("objectId", identity(info.object_id.clone()))]),
        ),
        OpenwireCommand::Message(message) => {
            let id = message.message_id.as_ref().map(|id| id.to_string().into());
            (
                "ActiveMQMessage",
                fields([
                    ("messageId", text(id.as_ref())),
                    ("destination", destination(message.destination.as_ref())),
                    ("correlationId", text(message.correlation_id.as_ref())),
                ]),
            )
        }
        _ => ("DataStructure", Vec::new()),
    }
}

pub(super) fn write(subject: &AnyStructure<'_>, form: StompForm) -> String {
    let (class, fields) = describe(subject);
    let document = [(class.into(), PortableValue::Map(fields))];
    match form {
        StompForm::Json => json::of_map(&document),
        StompForm::Xml => {
            let mut xml = String::new();
            write_xml(&document, 0, &mut xml);
            xml
        }
    }
}

fn write_xml(fields: &[(Cow<'_, str>, PortableValue<'_>)], depth: usize, xml: &mut String) {
    let indent = "  ".repeat(depth);
    for (name, value) in fields {
        match value {
            PortableValue::Map(inner) => {
                xml.extend([&*indent, "<", &**name, ">\n"]);
                write_xml(inner, depth + 1, xml);
                xml.extend([&*indent, "</", &**name, ">\n"]);
            }
            value => xml_element(name, &text_of(value), depth, xml),
        }
    }
}
