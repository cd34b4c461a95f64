//! Exchanges as destinations, for STOMP clients.
//!
//! JMS has no kind of destination for an exchange and a key. A temporary topic comes closest: it is an
//! address of its own, without policies or advisories. So the pair is a temporary topic with the name
//! `/exchange/NAME/KEY`, which needs the permissions of the exchange.

use std::borrow::Cow;
use std::fmt::{self, Write};

use formats::openwire::temporary::EXCHANGE;
use openwire::DestinationKind;
use percent_encoding::percent_decode_str;

use super::destination::DestinationName;
use super::error::OpenwireError;

/// Shows a name with `%` escapes for what has a meaning in destinations.
pub struct PercentEscaped<'a>(pub &'a str);

impl fmt::Display for PercentEscaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.chars().try_for_each(|character| match character {
            '%' | '/' | ',' | '?' | '\0'..=' ' => write!(f, "%{:02X}", u32::from(character)),
            other => f.write_char(other),
        })
    }
}

/// A `%` without two hexadecimal digits stays as it is.
pub fn percent_unescaped(text: &str) -> Cow<'_, str> {
    if !text.contains('%') {
        return Cow::Borrowed(text);
    }
    percent_decode_str(text).decode_utf8_lossy()
}

pub fn no_exchange(name: &str) -> OpenwireError {
    OpenwireError::jms(format!("The exchange '{name}' does not exist"))
}

impl DestinationName {
    pub fn of_exchange(exchange: &str, key: &str) -> DestinationName {
        let (exchange, key) = (PercentEscaped(exchange), PercentEscaped(key));
        DestinationName::new(
            DestinationKind::TempTopic,
            &format!("{EXCHANGE}{exchange}/{key}"),
        )
    }

    /// The exchange and the key, if this names them.
    #[inline]
    pub fn exchange(&self) -> Option<(Cow<'_, str>, Cow<'_, str>)> {
        if self.kind != DestinationKind::TempTopic {
            return None;
        }
        let (exchange, key) = self.name.strip_prefix(EXCHANGE)?.split_once('/')?;
        Some((percent_unescaped(exchange), percent_unescaped(key)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::activemq::destination::is_plain;

    #[test]
    fn any_exchange_and_key_make_one_plain_name() {
        for (exchange, key) in [("", ""), ("a/b", "c://d"), ("%41", "ä, ?\n%")] {
            let place = DestinationName::of_exchange(exchange, key);
            assert!(is_plain(&place.name), "{place:?}");
            assert_eq!(place.exchange(), Some((exchange.into(), key.into())));
        }
        assert_eq!(percent_unescaped("%c3%A4%+1%zz%ä%"), "ä%+1%zz%ä%");
    }
}
