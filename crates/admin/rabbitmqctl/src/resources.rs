//! Commands that change the limits of alarms until the next start.

use api::request::{AlarmResource, ChangeRequest};

use super::call::Call;
use super::failure::{CtlError, ExitStatus, UsageError};
use super::output::Answer;
use super::verbs::{CtlVerb, verb};

pub(super) static VERBS: [CtlVerb; 2] = [
    verb(
        "set_vm_memory_high_watermark",
        "<fraction> | absolute <value>",
        |call| set_limit(call, AlarmResource::Memory, memory_limit(call)),
    )
    .checked(|call| memory_limit(call).map(drop))
    .banner_from(|call| {
        let (node, limit) = (call.node(), call.argument(0));
        match limit {
            "absolute" => {
                let bytes = call.argument(1);
                format!("Setting memory threshold on {node} to {bytes} bytes ...")
            }
            fraction => format!("Setting memory threshold on {node} to {fraction} ..."),
        }
    }),
    verb(
        "set_disk_free_limit",
        "<disk_limit> | mem_relative <fraction>",
        |call| set_limit(call, AlarmResource::Disk, disk_limit(call)),
    )
    .checked(|call| disk_limit(call).map(drop))
    .banner_from(|call| {
        let (node, limit) = (call.node(), call.argument(0));
        match limit {
            "mem_relative" => {
                let factor = call.argument(1);
                format!("Setting disk free limit on {node} to {factor} times the total RAM ...")
            }
            bytes => format!("Setting disk free limit on {node} to {bytes} bytes ..."),
        }
    }),
];

#[derive(Clone, Copy, PartialEq, Debug)]
enum Limit {
    Bytes(u64),
    /// Relative to the memory that the server can use.
    OfMemory(f64),
}

fn set_limit(
    call: &Call,
    resource: AlarmResource,
    limit: Result<Limit, UsageError>,
) -> Result<Answer, CtlError> {
    let bytes = match limit.expect("checked before") {
        Limit::Bytes(bytes) => bytes,
        Limit::OfMemory(factor) => {
            let memory = call.status()?.usable_memory_bytes;
            let unknown = "the size of the memory is unknown";
            let memory = memory.ok_or_else(|| CtlError::new(ExitStatus::Unavailable, unknown))?;
            (memory as f64 * factor) as u64
        }
    };
    call.set(ChangeRequest::SetAlarmLimit { resource, bytes })
}

fn memory_limit(call: &Call) -> Result<Limit, UsageError> {
    let arguments: Vec<_> = call.options.arguments.iter().map(String::as_str).collect();
    match arguments[..] {
        [] | ["absolute"] => Err("not enough arguments.".to_owned().into()),
        ["absolute", value] => Ok(Limit::Bytes(bytes(value, "Bad argument: Invalid units.")?)),
        [fraction] => match fraction.parse() {
            Ok(fraction) if (0.0..=1.0).contains(&fraction) => Ok(Limit::OfMemory(fraction)),
            Ok(_) => Err(UsageError::bad_argument(
                "The threshold should be a fraction between 0.0 and 1.0",
            )),
            Err(_) => Err(UsageError::data("Bad argument.")),
        },
        _ => Err("too many arguments.".to_owned().into()),
    }
}

fn disk_limit(call: &Call) -> Result<Limit, UsageError> {
    let arguments: Vec<_> = call.options.arguments.iter().map(String::as_str).collect();
    match arguments[..] {
        [] | ["mem_relative"] => Err("not enough arguments.".to_owned().into()),
        ["mem_relative", factor] => match factor.parse() {
            Ok(factor) if factor >= 0.0 => Ok(Limit::OfMemory(factor)),
            _ => Err(UsageError::data("Bad argument.")),
        },
        [value] => Ok(Limit::Bytes(bytes(value, "Bad argument.")?)),
        _ => Err("too many arguments.".to_owned().into()),
    }
}

/// Reads a number with an optional unit, such as `2GiB`. `invalid` is the error.
pub(super) fn bytes(text: &str, invalid: &str) -> Result<u64, UsageError> {
    let digits = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let factor = match text[digits.len()..].to_lowercase().as_str() {
        "" => Some(1),
        "kb" => Some(1000),
        "mb" => Some(1000 * 1000),
        "gb" => Some(1000 * 1000 * 1000),
        "k" | "kib" => Some(1 << 10),
        "m" | "mib" => Some(1 << 20),
        "g" | "gib" => Some(1 << 30),
        _ => None,
    };
    let number: Option<u64> = digits.parse().ok();
    let bytes = number
        .zip(factor)
        .and_then(|(number, factor)| number.checked_mul(factor));
    bytes.ok_or_else(|| UsageError::data(invalid))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_units() {
        let read = |text| bytes(text, "").ok();
        assert_eq!(read("50000000"), Some(50_000_000));
        assert_eq!(read("50MB"), Some(50_000_000));
        assert_eq!(read("2GiB"), Some(2 << 30));
        assert_eq!(read("1k"), Some(1024));
        for wrong in ["", "MB", "1zz", "-1", "1.5GB", "99999999999GB"] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }
}
