//! The lists that ActiveMQ's web console offers as XML. Telegraf and Datadog read them.
//!
//! ```text
//! <queues>
//! <queue name="orders">
//! <stats size="3" consumerCount="0" enqueueCount="3" dequeueCount="0"/>
//! </queue>
//! </queues>
//! ```

use std::fmt::Write;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, Request, State};
use axum::http::header::{CONTENT_TYPE, HeaderValue};
use axum::http::{Response, StatusCode};
use serde_json::Value;
use tokio::task::spawn_blocking;

use super::mbeans::{JmsDestinationType, JmxBudget, JmxFailure, Mbean, MbeanServer};
use super::{ActivemqSite, ActivemqUser, response};
use crate::service::failed;

/// Names in XML, and the attributes of the MBean with the values.
type XmlAttributes = &'static [(&'static str, &'static str)];

struct ConsoleList {
    page: &'static str,
    /// The elements of the list and of its items.
    elements: [&'static str; 2],
    is_listed: fn(&Mbean) -> bool,
    attributes: XmlAttributes,
    stats: XmlAttributes,
}

static LISTS: [ConsoleList; 3] = [
    ConsoleList {
        page: "queues.jsp",
        elements: ["queues", "queue"],
        is_listed: |mbean| is_of(mbean, JmsDestinationType::Queue),
        attributes: &[("name", "Name")],
        stats: &[
            ("size", "QueueSize"),
            ("consumerCount", "ConsumerCount"),
            ("enqueueCount", "EnqueueCount"),
            ("dequeueCount", "DequeueCount"),
        ],
    },
    ConsoleList {
        page: "topics.jsp",
        elements: ["topics", "topic"],
        is_listed: |mbean| is_of(mbean, JmsDestinationType::Topic),
        attributes: &[("name", "Name")],
        stats: &[
            ("size", "QueueSize"),
            ("consumerCount", "ConsumerCount"),
            ("enqueueCount", "EnqueueCount"),
        ],
    },
    ConsoleList {
        page: "subscribers.jsp",
        elements: ["subscribers", "subscriber"],
        is_listed: |mbean| matches!(mbean, Mbean::Subscription(one) if one.durable.is_some()),
        attributes: &[
            ("clientId", "ClientId"),
            ("subscriptionName", "SubscriptionName"),
            ("destinationName", "DestinationName"),
            ("selector", "Selector"),
            ("active", "Active"),
        ],
        stats: &[
            ("pendingQueueSize", "PendingQueueSize"),
            ("dispatchedQueueSize", "DispatchedQueueSize"),
            ("dispatchedCounter", "DispatchedCounter"),
            ("enqueueCounter", "EnqueueCounter"),
            ("dequeueCounter", "DequeueCounter"),
        ],
    },
];

fn is_of(mbean: &Mbean, kind: JmsDestinationType) -> bool {
    matches!(mbean, Mbean::Destination(destination) if destination.kind == kind)
}

pub(super) async fn answer(
    State(site): State<Arc<ActivemqSite>>,
    Path(page): Path<String>,
    request: Request,
) -> Response<Body> {
    let Some(list) = LISTS.iter().find(|list| list.page == page) else {
        return response(StatusCode::NOT_FOUND, "");
    };
    let user = match site.admit(request.headers(), request.extensions()).await {
        Ok(user) => user,
        Err(refusal) => return refusal,
    };
    let memory = Arc::clone(&user.memory);
    let slot = site.api.lookups.begin(&user.login, &memory).await;
    let xml = move || {
        let _slot = slot;
        (user.login.identity).unless_undecided(list.xml(&user), JmxFailure::undecided)
    };
    match spawn_blocking(xml).await {
        Ok(Ok(text)) => {
            let mut listed = response(StatusCode::OK, text);
            let xml = HeaderValue::from_static("text/xml;charset=utf-8");
            listed.headers_mut().insert(CONTENT_TYPE, xml);
            memory.charge_answer(listed).await
        }
        Ok(Err(failure)) => {
            let status = StatusCode::from_u16(failure.status());
            response(
                status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
                format!("{}\n", failure.text()),
            )
        }
        Err(error) => failed(error).into_reply().into_response(),
    }
}

impl ConsoleList {
    fn xml(&self, user: &ActivemqUser) -> Result<String, JmxFailure> {
        let budget = JmxBudget::default();
        let server = MbeanServer::open(user, &budget)?;
        let mut listed = server.all()?;
        listed.retain(self.is_listed);
        server.load_reports_of(&listed)?;
        let [list, item] = self.elements;
        let mut text = format!("<{list}>\n");
        for mbean in &listed {
            let attributes = xml_attributes(self.attributes, mbean, &server)?;
            let stats = xml_attributes(self.stats, mbean, &server)?;
            let _ = write!(text, "<{item}{attributes}>\n<stats{stats}/>\n</{item}>\n");
        }
        text += &format!("</{list}>\n");
        Ok(text)
    }
}

fn xml_attributes(
    names: XmlAttributes,
    mbean: &Mbean,
    server: &MbeanServer<'_>,
) -> Result<String, JmxFailure> {
    let mut text = String::new();
    for (name, attribute) in names {
        let value = match mbean.read(attribute, server)? {
            Value::String(value) => escaped(&value),
            Value::Bool(true) => "yes".to_owned(),
            Value::Bool(false) => "no".to_owned(),
            Value::Null => String::new(),
            number => number.to_string(),
        };
        let _ = write!(text, " {name}=\"{value}\"");
    }
    Ok(text)
}

/// XML cannot have control characters at all.
fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            c if terminal::say::is_hidden(c) => escaped.push('\u{fffd}'),
            other => escaped.push(other),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_end_its_attribute() {
        assert_eq!(
            escaped("a\"><b&\u{1}\u{202e}é"),
            "a&quot;&gt;&lt;b&amp;\u{fffd}\u{fffd}é"
        );
    }
}
