//! Parses JSON values and resolves references in them.

use std::borrow::Cow;

use super::JsonError;
use super::lexer::JsonLexer;

/// Limits for a body. The frame limits its size in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JsonLimits {
    pub depth_max: usize,
    /// Keys, values, and copies made for references, together.
    pub values_max: usize,
}

impl Default for JsonLimits {
    /// Enough for a registration of ten thousand topics. Parsing needs at most about 60 MB.
    fn default() -> Self {
        Self {
            depth_max: 32,
            values_max: 500_000,
        }
    }
}

/// One JSON value. Texts borrow from the input unless they contained an escape.
#[derive(Clone, Debug, PartialEq)]
pub enum JsonValue<'a> {
    Null,
    Bool(bool),
    /// A number as written, or any other bare word.
    Bare(&'a str),
    Text(Cow<'a, str>),
    List(Vec<JsonValue<'a>>),
    /// Keys are texts, bare words or objects. Order and duplicates are kept.
    Map(Vec<(JsonValue<'a>, JsonValue<'a>)>),
}

impl<'a> JsonValue<'a> {
    /// Parses a whole text. Empty input is null, like a missing body.
    pub fn parse(bytes: &'a [u8], limits: JsonLimits) -> Result<Self, JsonError> {
        let text = std::str::from_utf8(bytes).map_err(|_| JsonError::NotUtf8)?;
        let mut parser = JsonParser {
            lexer: JsonLexer::new(text),
            limits,
            values: 0,
            references: false,
        };
        if parser.lexer.peek()?.is_none() {
            return Ok(Self::Null);
        }
        let mut value = parser.value(0)?;
        parser.lexer.end()?;
        if parser.references {
            let root = value.clone();
            parser.resolve(&mut value, &root)?;
        }
        Ok(value)
    }

    /// The text of a string or bare word.
    pub fn as_text(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            Self::Bare(word) => Some(word),
            Self::Bool(true) => Some("true"),
            Self::Bool(false) => Some("false"),
            Self::Null | Self::List(_) | Self::Map(_) => None,
        }
    }

    /// The last member with this text key.
    pub fn get(&self, key: &str) -> Option<&JsonValue<'a>> {
        match self {
            Self::Map(members) => members
                .iter()
                .rev()
                .find(|(name, _)| name.as_text() == Some(key))
                .map(|(_, value)| value),
            Self::Null | Self::Bool(_) | Self::Bare(_) | Self::Text(_) | Self::List(_) => None,
        }
    }

    fn at(&self, index: usize) -> Option<&JsonValue<'a>> {
        match self {
            Self::List(items) => items.get(index),
            Self::Null | Self::Bool(_) | Self::Bare(_) | Self::Text(_) | Self::Map(_) => None,
        }
    }

    /// The path, if this object is a reference.
    fn reference(&self) -> Option<&str> {
        match self {
            Self::Map(members) => match members.as_slice() {
                [(Self::Text(key), Self::Text(path))] if key == "$ref" => Some(path),
                _ => None,
            },
            Self::Null | Self::Bool(_) | Self::Bare(_) | Self::Text(_) | Self::List(_) => None,
        }
    }

    /// Counts the keys and values in this tree, itself included, plus one per 64 bytes of text, so
    /// that references cannot multiply a long text. Stops counting beyond `most`.
    fn count(&self, most: usize) -> usize {
        let mut count = 1;
        match self {
            Self::List(items) => {
                for item in items {
                    if count > most {
                        break;
                    }
                    count += item.count(most.saturating_sub(count));
                }
            }
            Self::Map(members) => {
                for (key, value) in members {
                    if count > most {
                        break;
                    }
                    count += key.count(most.saturating_sub(count));
                    count += value.count(most.saturating_sub(count));
                }
            }
            Self::Text(text) => count += text.len() / 64,
            Self::Bare(word) => count += word.len() / 64,
            Self::Null | Self::Bool(_) => {}
        }
        count
    }

    /// Follows a path such as `$.name[0].name`. Names may contain backslash escapes.
    fn follow(&self, path: &str) -> Option<&JsonValue<'a>> {
        let mut rest = path.strip_prefix('$')?;
        let mut here = self;
        while !rest.is_empty() {
            if let Some(tail) = rest.strip_prefix('[') {
                let (inside, after) = tail.split_once(']')?;
                here = match inside.parse() {
                    Ok(index) => here.at(index)?,
                    Err(_) => here.get(inside.trim_matches(['"', '\'']))?,
                };
                rest = after;
            } else {
                let (name, after) = path_name(rest.strip_prefix('.')?);
                here = here.get(&name)?;
                rest = after;
            }
        }
        Some(here)
    }
}

/// The first name of a path without escapes, and the rest of the path.
fn path_name(path: &str) -> (String, &str) {
    let mut name = String::new();
    let mut letters = path.char_indices();
    while let Some((at, letter)) = letters.next() {
        match letter {
            '\\' => name.extend(letters.next().map(|(_, escaped)| escaped)),
            '.' | '[' => return (name, path.get(at..).unwrap_or_default()),
            _ => name.push(letter),
        }
    }
    (name, "")
}

struct JsonParser<'a> {
    lexer: JsonLexer<'a>,
    limits: JsonLimits,
    values: usize,
    references: bool,
}

impl<'a> JsonParser<'a> {
    fn charge(&mut self, values: usize) -> Result<(), JsonError> {
        self.values = self.values.saturating_add(values);
        if self.values > self.limits.values_max {
            return Err(JsonError::TooManyValues {
                values_max: self.limits.values_max,
            });
        }
        Ok(())
    }

    fn value(&mut self, depth: usize) -> Result<JsonValue<'a>, JsonError> {
        self.charge(1)?;
        match self.lexer.peek()? {
            Some(b'{') => self.map(self.deeper(depth)?),
            Some(b'[') => self.list(self.deeper(depth)?),
            Some(quote @ (b'"' | b'\'')) => self.lexer.string(quote).map(JsonValue::Text),
            Some(_) => self.word(),
            None => Err(JsonError::Cut),
        }
    }

    fn deeper(&self, depth: usize) -> Result<usize, JsonError> {
        let depth_max = self.limits.depth_max;
        if depth >= depth_max {
            return Err(JsonError::TooDeep { depth_max });
        }
        Ok(depth + 1)
    }

    /// An unquoted value: a number, `true`, `false` or `null`. Old versions of fastjson also write
    /// `undefined` and `NaN`, which both mean null.
    fn word(&mut self) -> Result<JsonValue<'a>, JsonError> {
        let at = self.lexer.at();
        let word = self.lexer.bare()?;
        Ok(match word {
            "null" | "undefined" | "NaN" => JsonValue::Null,
            "true" => JsonValue::Bool(true),
            "false" => JsonValue::Bool(false),
            number
                if number
                    .starts_with(|first: char| first.is_ascii_digit() || "+-.".contains(first)) =>
            {
                JsonValue::Bare(number)
            }
            other => {
                let byte = other.bytes().next().unwrap_or_default();
                return Err(JsonError::Unexpected { byte, at });
            }
        })
    }

    fn list(&mut self, depth: usize) -> Result<JsonValue<'a>, JsonError> {
        self.lexer.bump();
        let mut items = Vec::new();
        let mut separated = true;
        loop {
            match self.lexer.peek()? {
                Some(b']') => {
                    self.lexer.bump();
                    return Ok(JsonValue::List(items));
                }
                Some(b',') => {
                    self.lexer.bump();
                    separated = true;
                }
                Some(_) if separated => {
                    items.push(self.value(depth)?);
                    separated = false;
                }
                _ => return Err(self.lexer.unexpected()),
            }
        }
    }

    fn map(&mut self, depth: usize) -> Result<JsonValue<'a>, JsonError> {
        self.lexer.bump();
        let mut members = Vec::new();
        let mut separated = true;
        loop {
            match self.lexer.peek()? {
                Some(b'}') => {
                    self.lexer.bump();
                    let map = JsonValue::Map(members);
                    self.references |= map.reference().is_some();
                    return Ok(map);
                }
                Some(b',') => {
                    self.lexer.bump();
                    separated = true;
                }
                Some(_) if separated => {
                    let key = self.key(depth)?;
                    self.lexer.expect(b':')?;
                    let value = self.value(depth)?;
                    members.push((key, value));
                    separated = false;
                }
                _ => return Err(self.lexer.unexpected()),
            }
        }
    }

    fn key(&mut self, depth: usize) -> Result<JsonValue<'a>, JsonError> {
        match self.lexer.peek()? {
            Some(b'{' | b'[' | b'"' | b'\'') => self.value(depth),
            _ => {
                self.charge(1)?;
                self.lexer.bare().map(JsonValue::Bare)
            }
        }
    }

    /// Replaces references by copies of their targets. References inside a copy are not resolved
    /// and read as an object without known members; fastjson never nests them.
    fn resolve(
        &mut self,
        value: &mut JsonValue<'a>,
        root: &JsonValue<'a>,
    ) -> Result<(), JsonError> {
        if let Some(path) = value.reference() {
            let target = root.follow(path).unwrap_or(&JsonValue::Null);
            self.charge(target.count(self.limits.values_max))?;
            *value = target.clone();
            return Ok(());
        }
        match value {
            JsonValue::List(items) => {
                for item in items {
                    self.resolve(item, root)?;
                }
            }
            JsonValue::Map(members) => {
                for (key, member) in members {
                    self.resolve(key, root)?;
                    self.resolve(member, root)?;
                }
            }
            JsonValue::Null | JsonValue::Bool(_) | JsonValue::Bare(_) | JsonValue::Text(_) => {}
        }
        Ok(())
    }
}
