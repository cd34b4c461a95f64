//! The time zone of the system.

use std::{env, fs};

use formats::openwire::cron::is_time_zone;

const LOCAL_TIME: &str = "/etc/localtime";

/// Its name in the IANA database, or a POSIX rule.
pub fn system_time_zone() -> String {
    let link = fs::read_link(LOCAL_TIME).unwrap_or_default();
    let file = fs::read(LOCAL_TIME).unwrap_or_default();
    let variable = env::var("TZ").unwrap_or_default();
    time_zone_of(&variable, &link.to_string_lossy(), &file)
}

/// The zone that `TZ` names, or the link `/etc/localtime`, else the rule in the last line of that file.
fn time_zone_of(variable: &str, link: &str, file: &[u8]) -> String {
    let name = |path: &str| path.rsplit("zoneinfo/").next().map(str::to_owned);
    // A container may have the file of its host mounted over that of UTC.
    let linked = name(link).filter(|name| !name.ends_with("UTC"));
    let rule = file.trim_ascii_end().rsplit(|byte| *byte == b'\n').next();
    let rule = rule.map(|rule| String::from_utf8_lossy(rule).into_owned());
    let rule = rule.filter(|rule| rule != "UTC0");
    let candidates = [name(variable.trim_start_matches(':')), linked, rule];
    let mut candidates = candidates.into_iter().flatten();
    let found = candidates.find(|name| is_time_zone(name));
    found.unwrap_or_else(|| "UTC".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_zone_of_the_system_is_found() {
        let (berlin, utc) = (
            "../usr/share/zoneinfo/Europe/Berlin",
            "/usr/share/zoneinfo/Etc/UTC",
        );
        for (variable, link, file, expected) in [
            (":Asia/Tokyo", berlin, "", "Asia/Tokyo"),
            ("", berlin, "TZif\nCET-1\n", "Europe/Berlin"),
            ("", utc, "TZif\nCST-8\n", "CST-8"),
            ("", utc, "TZif\nUTC0\n", "UTC"),
            ("Nowhere", "", "", "UTC"),
        ] {
            assert_eq!(time_zone_of(variable, link, file.as_bytes()), expected);
        }
    }
}
