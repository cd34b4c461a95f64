//! Writes large values as text, one MBean at a time: as a tree, they would need ten times the memory.

use broker::limits_met::Limit;
use serde_json::Value;

use crate::activemq::mbeans::JmxFailure;

/// The bytes that a value may have.
#[derive(Clone, Copy)]
pub(super) struct AnswerRoom(pub usize);

impl AnswerRoom {
    /// Each item is JSON.
    pub fn array(self, items: impl Iterator<Item = String>) -> Result<String, JmxFailure> {
        self.joined(['[', ']'], items.map(Ok))
    }

    /// Each member is a name and JSON.
    pub fn object(
        self,
        members: impl Iterator<Item = Result<(String, String), JmxFailure>>,
    ) -> Result<String, JmxFailure> {
        let member = |(name, value): (String, String)| format!("{}:{value}", Value::from(name));
        self.joined(['{', '}'], members.map(|one| one.map(member)))
    }

    pub fn value(self, value: &Value) -> Result<String, JmxFailure> {
        let text = value.to_string();
        self.check(text.len()).map(|()| text)
    }

    fn joined(
        self,
        [open, close]: [char; 2],
        parts: impl Iterator<Item = Result<String, JmxFailure>>,
    ) -> Result<String, JmxFailure> {
        let mut text = String::from(open);
        for part in parts {
            let part = part?;
            if text.len() > 1 {
                text.push(',');
            }
            self.check(text.len() + part.len() + 1)?;
            text += &part;
        }
        text.push(close);
        Ok(text)
    }

    fn check(self, bytes: usize) -> Result<(), JmxFailure> {
        match bytes <= self.0 {
            true => Ok(()),
            false => Err(too_large()),
        }
    }
}

pub(super) fn too_large() -> JmxFailure {
    JmxFailure::unsupported(
        "the answer is too large; ask for fewer MBeans or attributes, or set maxDepth",
    )
    .at(Limit::fixed("bytes of Jolokia's answers"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_ends_with_its_room() {
        let members = || {
            ["a\"", "b"]
                .map(|name| Ok((name.to_owned(), "1".to_owned())))
                .into_iter()
        };
        let text = r#"{"a\"":1,"b":1}"#;
        assert_eq!(AnswerRoom(text.len()).object(members()).unwrap(), text);
        assert!(AnswerRoom(text.len() - 1).object(members()).is_err());
        assert!(
            AnswerRoom(100)
                .array(std::iter::repeat("1".to_owned()))
                .is_err()
        );
        assert_eq!(AnswerRoom(2).array(std::iter::empty()).unwrap(), "[]");
    }
}
