//! Reads MBeans for `activemq query` and its siblings, which ask at the control socket.
//!
//! Only operators reach that socket, so the query has an administrator's rights. As in ActiveMQ, Jolokia's policy does
//! not apply to it.

use std::collections::{BTreeMap, HashSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use api::json::to_json;
use api::mbeans::{MbeanQuery, MbeanRow};
use control::error::ControlError;
use gateway::access::{ADMINISTRATOR, User};
use serde_json::Value;

use super::ActivemqUser;
use super::mbeans::{DOMAIN, JmxBudget, JmxFailure, Mbean, MbeanServer, ObjectName};
use crate::login::ApiUser;
use crate::node::ApiNode;
use crate::request::HttpPeer;

/// The most patterns and names in one query.
const WORDS_MAX: usize = 256;

/// Lets the node's control socket answer [`MbeanQuery`].
pub(crate) fn offer(node: &Arc<ApiNode>) {
    // The node owns this function.
    let weak = Arc::downgrade(node);
    let _ = node.control.read_mbeans.set(Box::new(move |query, emit| {
        if query.patterns.len() + query.excluded.len() + query.view.len() > WORDS_MAX {
            let text = format!("a query may have at most {WORDS_MAX} patterns and attributes");
            return Err(ControlError::Invalid(text));
        }
        let node = weak.upgrade();
        let node =
            node.ok_or_else(|| ControlError::Unavailable("the server is stopping".into()))?;
        read(node, query, emit).map_err(|failure| ControlError::Refused(failure.text().to_owned()))
    }));
}

fn read(
    node: Arc<ApiNode>,
    query: &MbeanQuery,
    emit: &mut dyn FnMut(Value),
) -> Result<(), JmxFailure> {
    let (user, budget) = (operator(node)?, JmxBudget::default());
    let mut server = MbeanServer::open(&user, &budget)?;
    server.obeys_policy = false;
    let matching = |patterns: &[String]| -> Result<_, JmxFailure> {
        let mut all = BTreeMap::new();
        for pattern in patterns {
            let found = server.find(&ObjectName::parse(&format!("{DOMAIN}:{pattern}"))?)?;
            all.extend(
                found
                    .into_iter()
                    .map(|it| (it.object_name(&server).canonical(), it)),
            );
        }
        Ok(all)
    };
    let (mut found, excluded) = (matching(&query.patterns)?, matching(&query.excluded)?);
    found.retain(|name, _| !excluded.contains_key(name));
    let found = Vec::from_iter(found.into_values());
    server.load_reports_of(&found)?;
    let view = HashSet::from_iter(query.view.iter().map(String::as_str));
    for mbean in &found {
        match row(mbean, &view, &server) {
            Ok(row) => emit(to_json(&row)),
            // The queue was deleted meanwhile.
            Err(failure) if failure.status() == 404 => {}
            Err(failure) => return Err(failure),
        }
    }
    Ok(())
}

fn operator(node: Arc<ApiNode>) -> Result<ActivemqUser, JmxFailure> {
    let login = ApiUser::of(User::anonymous(vec![ADMINISTRATOR.into()]));
    let topology = node.control.handle.topology()?;
    let here = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    Ok(ActivemqUser {
        is_only_of_console: false,
        memory: node.memory.of_request(login.identity.id(), &topology),
        node,
        login,
        peer: HttpPeer::new(here, here, false),
        full_vhost: None,
        block: None,
        terms: None,
    })
}

fn row(
    mbean: &Mbean,
    view: &HashSet<&str>,
    server: &MbeanServer<'_>,
) -> Result<MbeanRow, JmxFailure> {
    let is_wanted = |name: &str| view.is_empty() || view.contains(name);
    let mut values = mbean.object_name(server).into_properties();
    values.retain(|(key, _)| is_wanted(key));
    for name in mbean.readable_attributes(server) {
        if is_wanted(name) {
            let text = text_of(&mbean.read(name, server)?);
            values.extend(text.map(|text| (name.to_owned(), text)));
        }
    }
    Ok(MbeanRow { values })
}

/// `None` for null, which ActiveMQ leaves out.
fn text_of(value: &Value) -> Option<String> {
    Some(match value {
        Value::Null => return None,
        Value::String(text) => text.clone(),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
        Value::Array(items) => format!(
            "[{}]",
            Vec::from_iter(items.iter().filter_map(text_of)).join(", ")
        ),
        Value::Object(fields) if fields.contains_key("objectName") => {
            text_of(&fields["objectName"])?
        }
        Value::Object(fields) => {
            let pairs = fields
                .iter()
                .filter_map(|(key, value)| Some(format!("{key}={}", text_of(value)?)));
            format!("{{{}}}", Vec::from_iter(pairs).join(", "))
        }
    })
}
