//! An `activemq.xml`: it is malformed, or its root gets an outcome. The `troika.toml` for an accepted file has only
//! known keys. Behind a line with only a NUL comes the text of all files that it names.

use std::path::Path;

use config::foreign::TranslatedSettings;
use config::foreign::activemq::{self, XmlSurroundings};
use config::{ConfigError, ServerConfig};

const PATH: &str = "/broker/conf/activemq.xml";
const PROPERTIES: &[u8] = b"a=1\nloop=${loop}\npassword=sesame\n";

pub fn run(data: &[u8]) {
    translate(data);
}

/// `None` if the encoding or the syntax is wrong.
pub fn translate(data: &[u8]) -> Option<TranslatedSettings> {
    let (xml, other) = match data.windows(3).position(|part| part == b"\n\0\n") {
        Some(at) if !data.starts_with(b"\xff\xfe") => (&data[..at], &data[at + 3..]),
        Some(_) | None => (data, PROPERTIES),
    };
    let surroundings = XmlSurroundings {
        read: &|path| Ok(if path == Path::new(PATH) { xml } else { other }.to_vec()),
        variable: &|_| None,
    };
    let translation = activemq::translate(Path::new(PATH), surroundings).ok()?;
    assert!(translation.keys[0].place.starts_with(PATH));
    if translation.check().is_ok() {
        let own = translation.to_toml();
        match ServerConfig::parse(Path::new("troika.toml"), &own, [], []) {
            // Values can contradict each other.
            Ok(_) | Err(ConfigError::Value(_)) => {}
            Err(error) => panic!("{error}\n{own}"),
        }
    }
    Some(translation)
}
