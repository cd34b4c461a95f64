//! Writes large values as text, one MBean at a time: as a tree, they would need ten times the memory.

use broker::limits_met::Limit;
use serde_json::Value;

use crate::activemq::mbeans::JmxFailure;
use crate::memory::ANSWER_MEMORY;

/// The bytes that a value may have.
#[derive(Clone, Copy)]
pub(super) struct AnswerRoom<'m> {
    pub bytes: usize,
    /// The length of the answers before this one.
    pub earlier_bytes: usize,
    /// Whether the memory admits answers of this length.
    pub admits: &'m dyn Fn(usize) -> bool,
}

impl<'m> AnswerRoom<'m> {
    pub fn new(bytes: usize, admits: &'m dyn Fn(usize) -> bool) -> AnswerRoom<'m> {
        AnswerRoom {
            bytes,
            earlier_bytes: 0,
            admits,
        }
    }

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
        if bytes > self.bytes {
            Err(too_large())
        } else if (self.admits)(self.earlier_bytes + bytes) {
            Ok(())
        } else {
            Err(too_large().at(ANSWER_MEMORY))
        }
    }
}

/// Whether a value has failed because it did not fit.
pub(super) fn is_exceeded(failure: &JmxFailure) -> bool {
    *failure == too_large() || failure.limit == Some(ANSWER_MEMORY)
}

fn too_large() -> JmxFailure {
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
        let room = |bytes| AnswerRoom::new(bytes, &|_| true);
        let short = AnswerRoom::new(100, &|bytes| bytes < 10).object(members());
        assert_eq!(short.unwrap_err().limit, Some(ANSWER_MEMORY));
        let text = r#"{"a\"":1,"b":1}"#;
        assert_eq!(room(text.len()).object(members()).unwrap(), text);
        assert!(room(text.len() - 1).object(members()).is_err());
        assert!(room(100).array(std::iter::repeat("1".to_owned())).is_err());
        assert_eq!(room(2).array(std::iter::empty()).unwrap(), "[]");
    }
}
