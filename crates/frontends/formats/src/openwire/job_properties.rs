//! The properties with which a JMS message asks ActiveMQ's scheduler for a job.

use openwire::primitive::{OpenwireValue, PrimitiveLimits, decode_map};
use openwire::{JavaString, Message, decode_canonical};

pub const DELAY: &str = "AMQ_SCHEDULED_DELAY";
pub const PERIOD: &str = "AMQ_SCHEDULED_PERIOD";
pub const REPEAT: &str = "AMQ_SCHEDULED_REPEAT";
pub const CRON: &str = "AMQ_SCHEDULED_CRON";
pub const JOB_ID: &str = "scheduledJobId";

/// Why a property cannot be used.
pub struct MalformedProperty(pub String);

/// The decoded properties of a message.
pub struct SchedulerProperties(pub(crate) Vec<(JavaString, OpenwireValue)>);

impl SchedulerProperties {
    pub fn of(message: &Message<'_>) -> Result<SchedulerProperties, MalformedProperty> {
        let Some(bytes) = message.marshalled_properties.as_deref() else {
            return Ok(SchedulerProperties(Vec::new()));
        };
        let properties = decode_map(bytes, PrimitiveLimits::default());
        let unreadable =
            |error| MalformedProperty(format!("The properties cannot be read: {error}"));
        properties.map(SchedulerProperties).map_err(unreadable)
    }

    /// Null counts as absent.
    pub fn value(&self, name: &str) -> Option<&OpenwireValue> {
        let (_, value) = self.0.iter().find(|(key, _)| *key == *name)?;
        (*value != OpenwireValue::Null).then_some(value)
    }

    pub fn text(&self, name: &str) -> Result<Option<String>, MalformedProperty> {
        match self.value(name) {
            None => Ok(None),
            Some(OpenwireValue::String(text)) => Ok(Some(text.to_str().into_owned())),
            Some(_) => Err(MalformedProperty(format!("{name} must be a string"))),
        }
    }

    /// An integer of any size, or its digits.
    pub fn number(&self, name: &str) -> Result<Option<i64>, MalformedProperty> {
        let number = match self.value(name) {
            None => return Ok(None),
            Some(OpenwireValue::Byte(number)) => Some(i64::from(*number)),
            Some(OpenwireValue::Short(number)) => Some(i64::from(*number)),
            Some(OpenwireValue::Int(number)) => Some(i64::from(*number)),
            Some(OpenwireValue::Long(number)) => Some(*number),
            Some(OpenwireValue::String(text)) => text.to_str().parse().ok(),
            Some(_) => None,
        };
        let number =
            number.ok_or_else(|| MalformedProperty(format!("{name} must be a whole number")))?;
        Ok(Some(number))
    }
}

/// Whether the stored message of a job has a positive `AMQ_SCHEDULED_DELAY`.
pub fn has_delay(native: &[u8]) -> bool {
    let delay = |message| SchedulerProperties::of(&message).ok()?.number(DELAY).ok()?;
    decode_canonical(native).ok().and_then(delay) > Some(0)
}
