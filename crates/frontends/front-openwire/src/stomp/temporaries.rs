//! Resolves JMS destinations. A client names its temporary destinations itself, and creates them by
//! using them.

use std::collections::HashMap;
use std::sync::Arc;

use declarations::activemq::destination::COMPOSITE_MAX;
use declarations::activemq::error::OpenwireError;
use gateway::client_memory::ENTRY_BYTES;
use openwire::{Destination, DestinationInfo, DestinationKind, OpenwireCommand};

use super::StompConnection;
use super::answers::execute;
use super::destination::JmsPart;
use super::headers::short;
use crate::connection::OpenwireConnection;
use crate::wire::scope::OpenwireScope;
use crate::wire::waiting::CommandProgress;

/// The temporary destinations of a connection, and the client's names for them.
#[derive(Default)]
pub(super) struct StompTemporaries {
    destinations: HashMap<Arc<str>, Destination>,
    names: HashMap<Destination, Arc<str>>,
}

impl StompTemporaries {
    pub fn name_of(&self, destination: &Destination) -> Option<&str> {
        let is_temporary = destination.kind.is_temporary();
        let name = is_temporary.then(|| self.names.get(destination)).flatten();
        name.map(|name| &**name)
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        self.destinations
            .keys()
            .map(|name| name.len() + 4 * ENTRY_BYTES)
            .sum()
    }
}

impl StompConnection {
    /// `None`: the frame must wait until a temporary destination exists.
    pub(super) fn jms_destination(
        &mut self,
        text: &str,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<Option<Destination>, OpenwireError> {
        if !text.contains(',') {
            return self.jms_part(JmsPart::parse(text), conn, scope);
        }
        if text.split(',').count() > COMPOSITE_MAX {
            let what = "the number of parts of a destination";
            return Err(OpenwireError::limit(what, COMPOSITE_MAX));
        }
        let mut parts = Vec::new();
        for part in text.split(',') {
            let Some(part) = self.jms_part(JmsPart::parse(part), conn, scope)? else {
                return Ok(None);
            };
            parts.push(part);
        }
        let kind = parts.first().map(|part| part.kind).unwrap_or_default();
        let names = Vec::from_iter(parts.iter().map(ToString::to_string));
        Ok(Some(Destination::new(kind, names.join(","))))
    }

    pub(super) fn jms_part(
        &mut self,
        part: JmsPart<'_>,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<Option<Destination>, OpenwireError> {
        match part {
            JmsPart::Named(kind, name) => Ok(Some(Destination::new(kind, name))),
            JmsPart::Own(kind, name) => self.own_temporary(kind, name, conn, scope),
            JmsPart::WithoutPrefix(name) => {
                let mut kinds = [DestinationKind::Topic, DestinationKind::Queue].into_iter();
                let named = kinds.find_map(|kind| Some((kind, name.strip_prefix(kind.prefix())?)));
                let (kind, name) = named.unwrap_or((DestinationKind::Queue, name));
                Ok(Some(Destination::new(kind, name)))
            }
        }
    }

    fn own_temporary(
        &mut self,
        kind: DestinationKind,
        name: &str,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<Option<Destination>, OpenwireError> {
        let stomp = scope.wire.stomp();
        if let Some(known) = stomp.temporaries.destinations.get(name) {
            return Ok(Some(known.clone()));
        }
        short("name of a temporary destination", name)?;
        // Java clients read the connection and the number from this name.
        let number = stomp.temporaries.names.len() + 1;
        let destination = Destination::new(kind, format!("{}:{number}", self.id));
        let info = DestinationInfo {
            connection_id: Some(scope.client.connection_id()),
            destination: Some(destination.clone()),
            operation_type: DestinationInfo::ADD,
            ..DestinationInfo::default()
        };
        if execute(OpenwireCommand::DestinationInfo(info), conn, scope)? == CommandProgress::Retry {
            return Ok(None);
        }
        let (temporaries, name) = (&mut scope.wire.stomp().temporaries, Arc::<str>::from(name));
        temporaries
            .names
            .insert(destination.clone(), Arc::clone(&name));
        temporaries.destinations.insert(name, destination.clone());
        Ok(Some(destination))
    }
}
