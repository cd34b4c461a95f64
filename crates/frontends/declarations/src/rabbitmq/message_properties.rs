//! What the properties of a published message mean to the broker.

use amqp::{AmqpValueRef, TableRef};
use broker::id::Millis;
use broker::limits_met::Limit;
use broker::record::CopyKeys;

use super::error::AmqpError;

/// Ten years, in milliseconds.
const EXPIRATION_MS_MAX: u64 = 315_360_000_000;
/// Maximum number of extra routing keys per message, `CC` and `BCC` together.
const EXTRA_KEYS_MAX: usize = 1024;

/// Converts the expiration property to an absolute time.
pub fn expiry(text: &[u8], now: Millis) -> Result<Millis, AmqpError> {
    let refuse = |detail: &str| {
        let text = String::from_utf8_lossy(text);
        Err(AmqpError::precondition(format!(
            "invalid expiration '{text}': {detail}"
        )))
    };
    let (sign, digits) = match text {
        [b'-', digits @ ..] => ("-", digits),
        [b'+', digits @ ..] | digits => ("", digits),
    };
    let length = digits
        .iter()
        .take_while(|octet| octet.is_ascii_digit())
        .count();
    let (number, left) = digits.split_at(length);
    let number = str::from_utf8(number)
        .unwrap_or_default()
        .trim_start_matches('0');
    if length == 0 {
        return refuse("no_integer");
    }
    if !left.is_empty() {
        return refuse(&format!(
            "{{leftover_string,\"{}\"}}",
            String::from_utf8_lossy(left)
        ));
    }
    if sign == "-" && !number.is_empty() {
        return refuse(&format!("{{value_negative,-{number}}}"));
    }
    match number {
        "" => Ok(now),
        number => match number.parse() {
            Ok(ms) if ms <= EXPIRATION_MS_MAX => Ok(now.plus(ms)),
            Ok(_) | Err(_) => refuse(&format!("{{value_too_large,{number}}}")),
        },
    }
}

/// Extra routing keys from the headers `CC` and `BCC`.
#[derive(Default)]
pub struct ExtraKeys<'a> {
    pub copies: CopyKeys<'a>,
    /// Whether there is a header `BCC`, which consumers must not see.
    pub has_bcc: bool,
}

impl<'a> ExtraKeys<'a> {
    /// Allocates only if there are such headers.
    pub fn of(headers: TableRef<'a>) -> Result<ExtraKeys<'a>, AmqpError> {
        let mut extra = ExtraKeys::default();
        for (name, value) in headers.entries() {
            let CopyKeys {
                cc: shown,
                bcc: hidden,
            } = &mut extra.copies;
            let (header, keys) = match name {
                b"CC" => ("CC", shown),
                b"BCC" => {
                    extra.has_bcc = true;
                    ("BCC", hidden)
                }
                _ => continue,
            };
            let AmqpValueRef::Array(array) = value else {
                return Err(AmqpError::precondition(format!(
                    "invalid message: {{unacceptable_type_in_header,\"{header}\",{}}}",
                    value.type_name()
                )));
            };
            let texts = array.values().filter_map(|value| value.as_long_string());
            keys.extend(texts.filter_map(|text| str::from_utf8(text).ok()));
            let CopyKeys {
                cc: shown,
                bcc: hidden,
            } = &extra.copies;
            if shown.len() + hidden.len() > EXTRA_KEYS_MAX {
                let text = format!("a message has more than {EXTRA_KEYS_MAX} extra routing keys");
                return Err(AmqpError::precondition(text).at(Limit::fixed("keys in CC and BCC")));
            }
        }
        Ok(extra)
    }
}

/// The headers that consumers see.
pub fn without_bcc(headers: TableRef<'_>) -> Vec<u8> {
    let mut table = headers.to_table();
    table.remove("BCC");
    table.to_bytes()
}

/// The key that orders a message within a RocketMQ topic.
pub fn ordering_key(headers: Option<TableRef<'_>>) -> Option<&str> {
    let headers = headers?;
    let text = headers
        .find("__SHARDINGKEY")
        .or_else(|| headers.find("JMSXGroupID"))?;
    str::from_utf8(text.as_long_string()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expirations_are_whole_numbers_up_to_ten_years() {
        let now = Millis(1000);
        for (text, expected) in [
            ("0", Ok(1000)),
            ("60000", Ok(61_000)),
            ("315360000000", Ok(315_360_001_000)),
            ("", Err("no_integer")),
            ("z", Err("no_integer")),
            ("10x", Err("{leftover_string,\"x\"}")),
            ("1.5", Err("{leftover_string,\".5\"}")),
            ("-1", Err("{value_negative,-1}")),
            ("315360000001", Err("{value_too_large,315360000001}")),
            (
                "99999999999999999999",
                Err("{value_too_large,99999999999999999999}"),
            ),
        ] {
            let found = expiry(text.as_bytes(), now)
                .map(|at| at.0)
                .map_err(|error| error.text("/"));
            let expected =
                expected.map_err(|detail| format!("invalid expiration '{text}': {detail}"));
            assert_eq!(found, expected);
        }
    }
}
