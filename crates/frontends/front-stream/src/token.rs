//! The meaning of the tokens of commands.

use broker::id::Token;

const KIND_SHIFT: u32 = 56;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum StreamToken {
    /// Its answer changes nothing.
    Ignored,
    /// The run of entries with this number.
    Run(u64),
    /// The request for which the connection waits.
    Request,
    /// The subscription with this id has become the active one of its group.
    Activation(u8),
    /// Only a refusal is answered.
    StoredOffset,
    End,
}

impl From<StreamToken> for Token {
    fn from(token: StreamToken) -> Token {
        let (kind, number) = match token {
            StreamToken::Ignored => (0, 0),
            StreamToken::Run(number) => (1, number),
            StreamToken::Request => (2, 0),
            StreamToken::Activation(id) => (3, id.into()),
            StreamToken::StoredOffset => (4, 0),
            StreamToken::End => (5, 0),
        };
        Token(kind << KIND_SHIFT | number)
    }
}

impl From<Token> for StreamToken {
    fn from(Token(bits): Token) -> StreamToken {
        let number = bits & ((1 << KIND_SHIFT) - 1);
        match bits >> KIND_SHIFT {
            1 => StreamToken::Run(number),
            2 => StreamToken::Request,
            3 => StreamToken::Activation(number as u8),
            4 => StreamToken::StoredOffset,
            5 => StreamToken::End,
            _ => StreamToken::Ignored,
        }
    }
}
