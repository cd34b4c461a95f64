//! The payloads of SUBSCRIBE and UNSUBSCRIBE. They are checked once, and then kept as bytes.

use crate::fields::{MqttReader, put_text};
use crate::packet::{MqttVersion, Qos};
use crate::reason::{MqttMalformed, malformed, protocol_error, require};
use crate::topic::{check_filter, split_shared};

/// When a SUBSCRIBE fetches the retained messages.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum RetainHandling {
    #[default]
    Always,
    IfNew,
    Never,
}

/// 3.x has only the QoS.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct MqttSubscriptionOptions {
    pub qos: Qos,
    pub no_local: bool,
    pub retain_as_published: bool,
    pub retain_handling: RetainHandling,
}

const QOS_BITS: u8 = 0x03;
const NO_LOCAL: u8 = 0x04;
const RETAIN_AS_PUBLISHED: u8 = 0x08;
const RESERVED_BITS: u8 = 0xC0;

impl MqttSubscriptionOptions {
    pub fn new(qos: Qos) -> Self {
        MqttSubscriptionOptions {
            qos,
            ..Self::default()
        }
    }

    /// Reads the byte of MQTT 5.
    pub fn from_byte(byte: u8) -> Option<Self> {
        Some(MqttSubscriptionOptions {
            qos: Qos::of(byte & QOS_BITS)?,
            no_local: byte & NO_LOCAL != 0,
            retain_as_published: byte & RETAIN_AS_PUBLISHED != 0,
            retain_handling: match byte >> 4 {
                0 => RetainHandling::Always,
                1 => RetainHandling::IfNew,
                2 => RetainHandling::Never,
                _ => return None,
            },
        })
    }

    pub fn to_byte(self) -> u8 {
        self.qos.number()
            | (u8::from(self.no_local) * NO_LOCAL)
            | (u8::from(self.retain_as_published) * RETAIN_AS_PUBLISHED)
            | ((self.retain_handling as u8) << 4)
    }
}

/// The filters of a SUBSCRIBE, with their options.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MqttSubscriptions<'a>(&'a [u8]);

impl<'a> MqttSubscriptions<'a> {
    /// Replaces the content of `buffer`.
    pub fn write<'f>(
        items: impl IntoIterator<Item = (&'f str, MqttSubscriptionOptions)>,
        buffer: &'a mut Vec<u8>,
    ) -> Self {
        buffer.clear();
        for (filter, options) in items {
            put_text(filter, buffer);
            buffer.push(options.to_byte());
        }
        MqttSubscriptions(buffer)
    }

    pub(crate) fn check(bytes: &'a [u8], version: MqttVersion) -> Result<Self, MqttMalformed> {
        // [MQTT-3.8.3-2]
        require(
            !bytes.is_empty(),
            protocol_error("a SUBSCRIBE has no filter"),
        )?;
        let reserved = match version {
            MqttVersion::V31 | MqttVersion::V311 => !QOS_BITS,
            MqttVersion::V5 => RESERVED_BITS,
        };
        let mut reader = MqttReader(bytes);
        while !reader.0.is_empty() {
            let (filter, byte) = (reader.text()?, reader.byte()?);
            check_filter(filter)?;
            // [MQTT-3.8.3-5]
            require(
                byte & reserved == 0,
                malformed("a subscription has a reserved option"),
            )?;
            let options = MqttSubscriptionOptions::from_byte(byte).ok_or(protocol_error(
                "a subscription has QoS 3 or retain handling 3",
            ))?;
            // [MQTT-3.8.3-4]
            require(
                !options.no_local || split_shared(filter).0.is_none(),
                protocol_error("a shared subscription has the option no-local"),
            )?;
        }
        Ok(MqttSubscriptions(bytes))
    }
}

impl<'a> Iterator for MqttSubscriptions<'a> {
    type Item = (&'a str, MqttSubscriptionOptions);

    fn next(&mut self) -> Option<Self::Item> {
        let mut reader = MqttReader(self.0);
        let (filter, byte) = (reader.text().ok()?, reader.byte().ok()?);
        self.0 = reader.0;
        Some((filter, MqttSubscriptionOptions::from_byte(byte)?))
    }
}

/// The filters of an UNSUBSCRIBE.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MqttFilters<'a>(&'a [u8]);

impl<'a> MqttFilters<'a> {
    /// Replaces the content of `buffer`.
    pub fn write<'f>(items: impl IntoIterator<Item = &'f str>, buffer: &'a mut Vec<u8>) -> Self {
        buffer.clear();
        items.into_iter().for_each(|it| put_text(it, buffer));
        MqttFilters(buffer)
    }

    pub(crate) fn check(bytes: &'a [u8]) -> Result<Self, MqttMalformed> {
        // [MQTT-3.10.3-2]
        require(
            !bytes.is_empty(),
            protocol_error("an UNSUBSCRIBE has no filter"),
        )?;
        let mut reader = MqttReader(bytes);
        while !reader.0.is_empty() {
            check_filter(reader.text()?)?;
        }
        Ok(MqttFilters(bytes))
    }
}

impl<'a> Iterator for MqttFilters<'a> {
    type Item = &'a str;

    fn next(&mut self) -> Option<&'a str> {
        let mut reader = MqttReader(self.0);
        let filter = reader.text().ok()?;
        self.0 = reader.0;
        Some(filter)
    }
}
