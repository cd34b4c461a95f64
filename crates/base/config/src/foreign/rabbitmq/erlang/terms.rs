//! Erlang's terms, as far as configuration files use them.

/// Of lists and tuples inside each other.
pub(super) const DEPTH_MAX: usize = 32;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ConfigTerm {
    /// Where it begins, from 1.
    pub line: usize,
    pub value: ErlangValue,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum ErlangValue {
    Atom(String),
    /// A string, a binary or a number.
    Text(String),
    /// A map is a list of pairs.
    List(Vec<ConfigTerm>),
    Tuple(Vec<ConfigTerm>),
    /// A function, or a binary of numbers.
    Other,
}

/// The line, and what is expected there. It does not quote the text, which may have a password.
pub(crate) type TermError = (usize, &'static str);

struct TermReader<'t> {
    rest: &'t str,
    line: usize,
}

/// Reads one term, with or without the full stop after it. `None` if the text has only comments.
pub(crate) fn parse(text: &str) -> Result<Option<ConfigTerm>, TermError> {
    let mut reader = TermReader {
        rest: text,
        line: 1,
    };
    reader.skip_blanks();
    if reader.rest.is_empty() {
        return Ok(None);
    }
    let term = reader.term(0)?;
    reader.take(".");
    reader.skip_blanks();
    match reader.rest.is_empty() {
        true => Ok(Some(term)),
        false => Err((reader.line, "the end of the file")),
    }
}

impl<'t> TermReader<'t> {
    fn advance(&mut self, bytes: usize) -> &'t str {
        let (taken, rest) = self.rest.split_at(bytes);
        self.line += taken.matches('\n').count();
        self.rest = rest;
        taken
    }

    fn take_while(&mut self, belongs: impl Fn(char) -> bool) -> &'t str {
        self.advance(self.rest.find(|c| !belongs(c)).unwrap_or(self.rest.len()))
    }

    fn skip_blanks(&mut self) {
        self.take_while(char::is_whitespace);
        while self.rest.starts_with('%') {
            self.take_while(|c| c != '\n');
            self.take_while(char::is_whitespace);
        }
    }

    fn take(&mut self, wanted: &str) -> bool {
        self.skip_blanks();
        let is_there = self.rest.starts_with(wanted);
        if is_there {
            self.advance(wanted.len());
        }
        is_there
    }

    fn term(&mut self, depth: usize) -> Result<ConfigTerm, TermError> {
        self.skip_blanks();
        let line = self.line;
        if depth > DEPTH_MAX {
            return Err((line, "fewer brackets inside each other"));
        }
        let value = if self.take("[") {
            ErlangValue::List(self.items("]", |reader| reader.term(depth + 1))?)
        } else if self.take("{") {
            ErlangValue::Tuple(self.items("}", |reader| reader.term(depth + 1))?)
        } else if self.take("#{") {
            ErlangValue::List(self.items("}", |reader| reader.association(depth + 1))?)
        } else if self.take("<<") {
            self.binary(depth + 1)?
        } else {
            self.scalar()?
        };
        Ok(ConfigTerm { line, value })
    }

    fn items(
        &mut self,
        end: &str,
        item: impl Fn(&mut Self) -> Result<ConfigTerm, TermError>,
    ) -> Result<Vec<ConfigTerm>, TermError> {
        let mut items = Vec::new();
        while !self.take(end) {
            if !items.is_empty() && !self.take(",") {
                return Err((self.line, "a comma or a closing bracket"));
            }
            items.push(item(self)?);
        }
        Ok(items)
    }

    fn association(&mut self, depth: usize) -> Result<ConfigTerm, TermError> {
        let key = self.term(depth)?;
        if !self.take("=>") {
            return Err((self.line, "=>"));
        }
        let line = key.line;
        let value = ErlangValue::Tuple(vec![key, self.term(depth)?]);
        Ok(ConfigTerm { line, value })
    }

    fn binary(&mut self, depth: usize) -> Result<ErlangValue, TermError> {
        self.skip_blanks();
        let is_text = self.rest.starts_with(['"', '>']);
        let mut parts = self.items(">>", |reader| {
            let part = reader.term(depth);
            reader.take("/utf8");
            part
        })?;
        Ok(match parts.pop() {
            None => ErlangValue::Text(String::new()),
            Some(only) if is_text && parts.is_empty() => only.value,
            Some(_) => ErlangValue::Other,
        })
    }

    fn scalar(&mut self) -> Result<ErlangValue, TermError> {
        let is_of_atom = |c: char| c.is_alphanumeric() || c == '_' || c == '@';
        if self.take("'") {
            return self.quoted('\'').map(ErlangValue::Atom);
        }
        if self.rest.starts_with('"') {
            let mut text = String::new();
            while self.take("\"") {
                text += &self.quoted('"')?;
            }
            return Ok(ErlangValue::Text(text));
        }
        if self
            .rest
            .starts_with(|c: char| c.is_ascii_digit() || c == '-' || c == '$')
        {
            let number = self.take_while(|c| is_of_atom(c) || "-+.#$".contains(c));
            return Ok(ErlangValue::Text(number.replace('_', "")));
        }
        match self.take_while(is_of_atom) {
            "" => Err((self.line, "a term")),
            "fun" => {
                self.take_while(|c| is_of_atom(c) || " :/'".contains(c));
                Ok(ErlangValue::Other)
            }
            atom => Ok(ErlangValue::Atom(atom.to_owned())),
        }
    }

    /// The opening quote is taken already.
    fn quoted(&mut self, quote: char) -> Result<String, TermError> {
        let mut text = String::new();
        let mut letters = self.rest.char_indices();
        while let Some((at, letter)) = letters.next() {
            if letter == quote {
                self.advance(at + 1);
                return Ok(text);
            }
            text.push(match (letter == '\\').then(|| letters.next()).flatten() {
                None => letter,
                Some((_, 'n')) => '\n',
                Some((_, 't')) => '\t',
                Some((_, 's')) => ' ',
                Some((_, escaped)) => escaped,
            });
        }
        Err((self.line, "a closing quote"))
    }
}
