//! Cron expressions in ActiveMQ's dialect: minute, hour, day, month and weekday, as numbers.
//!
//! A step selects the multiples of its number: `*/2` in the field of days is 2, 4 and so on, where other
//! dialects begin with 1. So each field is spelled out as a list before `croner` gets it.

use broker::id::Millis;
use broker::schedule::CronRule;
use croner::parser::CronParser;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

const LOCAL_TIME: &str = "%Y-%m-%d %H:%M:%S";
/// In bytes.
const EXPRESSION_MAX: usize = 512;
/// The days of each month in a leap year.
const MONTH_DAYS: [u32; 12] = [31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
/// Like 0.
const SUNDAY: u32 = 7;
const FIELDS: [CronField; 5] = [
    CronField::new("minute", 0, 59, 60),
    CronField::new("hour", 0, 23, 24),
    CronField::new("day", 1, 31, 32),
    CronField::new("month", 1, 12, 12),
    CronField::new("weekday", 0, 6, SUNDAY),
];

struct CronField {
    name: &'static str,
    first: u32,
    last: u32,
    /// Clients accept values up to this one, as in `0-60`. Those above `last` never match, but for [`SUNDAY`].
    tolerated: u32,
}

impl CronField {
    const fn new(name: &'static str, first: u32, last: u32, tolerated: u32) -> CronField {
        CronField {
            name,
            first,
            last,
            tolerated,
        }
    }

    /// The values that a field selects, ascending; `None` if it is invalid or selects none.
    fn values(&self, text: &str) -> Option<Vec<u32>> {
        let (list, step) = match text.split_once('/') {
            Some((list, step)) => (list, step.parse().ok().filter(|step| *step > 0)?),
            None => (text, 1u32),
        };
        let mut selected = 0u64;
        for part in list.split(',') {
            let (from, to) = match (part, part.split_once('-')) {
                ("*" | "?", _) => (self.first, self.last),
                (_, Some((from, to))) => (from.parse().ok()?, to.parse().ok()?),
                (_, None) => (part.parse().ok()?, part.parse().ok()?),
            };
            if from < self.first || from > to || to > self.tolerated {
                return None;
            }
            selected = (from..=to).fold(selected, |bits, value| bits | (1 << value));
        }
        let has = |value: u32| (selected >> value) & 1 == 1 && value.is_multiple_of(step);
        let has_sunday = self.tolerated == SUNDAY && has(SUNDAY);
        let is_selected = |value: &u32| has(*value) || (*value == 0 && has_sunday);
        let values: Vec<u32> = (self.first..=self.last).filter(is_selected).collect();
        (!values.is_empty()).then_some(values)
    }

    fn is_all(&self, values: &[u32]) -> bool {
        values.len() as u32 == self.last - self.first + 1
    }

    fn spelled(&self, values: &[u32]) -> String {
        match self.is_all(values) {
            true => "*".to_owned(),
            false => Vec::from_iter(values.iter().map(u32::to_string)).join(","),
        }
    }
}

/// The expression without ranges and steps, or what is wrong with it.
fn spelled_out(expression: &str) -> Result<String, String> {
    if expression.len() > EXPRESSION_MAX {
        return Err(format!("it has more than {EXPRESSION_MAX} bytes"));
    }
    let texts: Vec<&str> = expression.split_ascii_whitespace().collect();
    if texts.len() != FIELDS.len() {
        return Err(format!("it has {} fields instead of 5", texts.len()));
    }
    let mut fields = Vec::new();
    for (field, text) in FIELDS.iter().zip(texts) {
        let invalid = || format!("\"{text}\" selects no {}", field.name);
        fields.push(field.values(text).ok_or_else(invalid)?);
    }
    // The library would search thousands of years for February 30.
    let has_day = |month: &u32| fields[2][0] <= MONTH_DAYS[*month as usize - 1];
    if FIELDS[4].is_all(&fields[4]) && !fields[3].iter().any(has_day) {
        return Err("none of its months has such a day".to_owned());
    }
    let spelled = FIELDS.iter().zip(&fields);
    Ok(Vec::from_iter(spelled.map(|(field, values)| field.spelled(values))).join(" "))
}

/// The database is a part of the binary, so that all members of a cluster have it.
fn time_zone(name: &str) -> Option<TimeZone> {
    TimeZone::get(name).or_else(|_| TimeZone::posix(name)).ok()
}

/// Whether this is a name of the IANA database, or a POSIX rule such as `CST-8`.
pub fn is_time_zone(name: &str) -> bool {
    time_zone(name).is_some()
}

/// A time as ActiveMQ's management shows it.
pub fn local_time(at: Millis, zone: &str) -> Option<String> {
    let time = Timestamp::from_millisecond(at.0.cast_signed()).ok()?;
    let local = time_zone(zone)?.to_datetime(time);
    Some(local.strftime(LOCAL_TIME).to_string())
}

/// The beginning of the second that [`local_time`] shows like this.
pub fn parse_local_time(text: &str, zone: &str) -> Option<Millis> {
    let local = DateTime::strptime(LOCAL_TIME, text).ok()?;
    let time = time_zone(zone)?.to_timestamp(local).ok()?;
    Some(Millis(time.as_millisecond().max(0).cast_unsigned()))
}

/// The first time of a rule that is later than `after`, or what is wrong with the rule.
pub fn time_after(rule: CronRule<'_>, after: Millis) -> Result<Millis, String> {
    let cron = CronParser::new().parse(&spelled_out(rule.expression)?);
    let cron = cron.map_err(|error| error.to_string())?;
    let zone = time_zone(rule.time_zone).ok_or("its time zone is unknown")?;
    let second = Timestamp::from_second((after.0 / 1000).cast_signed());
    let start = second.map_err(|error| error.to_string())?;
    let next = cron.find_next_occurrence(&jiff::ZonedDateTime::new(start, zone), false);
    let next = next.map_err(|error| error.to_string())?;
    Ok(Millis(next.timestamp().as_millisecond().cast_unsigned()))
}

/// For [`Records::next_cron_time`](broker::event::Records::next_cron_time).
pub fn next_cron_time(rule: CronRule<'_>, after: Millis) -> Option<Millis> {
    time_after(rule, after).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(time: &str) -> Millis {
        Millis(time.parse::<Timestamp>().unwrap().as_millisecond() as u64)
    }

    #[test]
    fn the_next_time_is_that_of_the_time_zone() {
        // Expression, time zone, after, next; the times are in UTC.
        for line in [
            "* * * * *|UTC|2026-01-01T00:00:00|2026-01-01T00:01:00",
            "* * * * *|UTC|2026-01-01T00:00:59.999|2026-01-01T00:01:00",
            "0 9 * * *|Asia/Shanghai|2026-01-01T02:00:00|2026-01-02T01:00:00",
            "0 9 * * *|CST-8|2026-01-01T00:00:00|2026-01-01T01:00:00",
            "0 0 ? * 0|UTC|2026-01-01T00:00:00|2026-01-04T00:00:00",
            "0 0 29 2 *|UTC|2026-01-01T00:00:00|2028-02-29T00:00:00",
            "0 0 */2 * *|UTC|2026-01-30T00:00:00|2026-02-02T00:00:00",
            "10-40/15 * * * *|UTC|2026-01-01T00:00:00|2026-01-01T00:15:00",
            // Day or weekday.
            "0 0 20 * 1|UTC|2026-01-01T00:00:00|2026-01-05T00:00:00",
            // A time that is skipped in spring, and one that comes twice in autumn.
            "30 2 * * *|Europe/Berlin|2026-03-28T12:00:00|2026-03-29T01:00:00",
            "30 2 * * *|Europe/Berlin|2026-10-25T00:30:00|2026-10-26T01:30:00",
        ] {
            let parts: Vec<&str> = line.split('|').collect();
            let rule = CronRule {
                expression: parts[0],
                time_zone: parts[1],
            };
            let [after, next] = [parts[2], parts[3]].map(|time| ms(&format!("{time}Z")));
            assert_eq!(time_after(rule, after), Ok(next), "{line}");
        }
    }

    #[test]
    fn a_local_time_is_shown_and_parsed() {
        let (at, text) = (ms("2026-01-01T20:00:05Z"), "2026-01-02 04:00:05");
        assert_eq!(local_time(at.plus(999), "CST-8").as_deref(), Some(text));
        assert_eq!(parse_local_time(text, "Asia/Shanghai"), Some(at));
        assert_eq!(parse_local_time("2026-01-02", "UTC"), None);
    }

    #[test]
    fn invalid_expressions_are_explained() {
        for (expression, reason) in [
            ("* * * *", "it has 4 fields instead of 5"),
            ("0 * * * * *", "it has 6 fields instead of 5"),
            ("61 * * * *", "\"61\" selects no minute"),
            ("60 * * * *", "\"60\" selects no minute"),
            ("5/15 * * * *", "\"5/15\" selects no minute"),
            ("*/0 * * * *", "\"*/0\" selects no minute"),
            ("* 9-5 * * *", "\"9-5\" selects no hour"),
            ("* * 0 * *", "\"0\" selects no day"),
            ("* * * * MON", "\"MON\" selects no weekday"),
            ("0 0 30 2 *", "none of its months has such a day"),
            (&"1,".repeat(300), "it has more than 512 bytes"),
        ] {
            assert_eq!(spelled_out(expression), Err(reason.to_owned()));
        }
        assert_eq!(spelled_out("0-60 0,24 ? 1-2 *").unwrap(), "* 0 * 1,2 *");
        assert_eq!(spelled_out("7 7 7 7 5-7").unwrap(), "7 7 7 7 0,5,6");
    }

    #[test]
    fn random_expressions_are_refused_or_have_a_later_time() {
        const PARTS: [&str; 14] = [
            "*",
            "*",
            "?",
            "0",
            "2",
            "5",
            "29",
            "31",
            "1-6",
            "*/7",
            "2,4",
            "-",
            "/",
            "4294967295",
        ];
        let mut rng = support::Rng::congruential(1, 1);
        let mut accepted = 0;
        for _ in 0..2000 {
            let expression = [(); 5].map(|()| PARTS[rng.below(14) as usize]).join(" ");
            let rule = CronRule {
                expression: &expression,
                time_zone: "America/Santiago",
            };
            let after = Millis(1_800_000_000_000 + rng.below(1 << 30) * 100);
            if spelled_out(&expression).is_ok() {
                let next = time_after(rule, after).unwrap();
                assert!(
                    next > after && next.0.is_multiple_of(60_000),
                    "{expression}"
                );
                accepted += 1;
            }
        }
        assert!(accepted > 100, "{accepted}");
    }
}
