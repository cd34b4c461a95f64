//! The meaning of the tokens of commands.

use broker::id::Token;

const KIND_SHIFT: u32 = 56;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum MqttToken {
    /// Its answer changes nothing.
    Ignored,
    /// The message whose answer has this number is stored.
    Publish(u64),
    /// The PUBRELs before the answer with this number are durable.
    Released(u64),
    /// The identifiers of deliveries are durable, up to the batch with this number.
    Marks(u64),
    /// The change of the topology for which the connection waits.
    Change,
    Bookmarks,
    Attach,
    Will,
    /// Retained messages are copied for the [mark](crate::retained) with this number; 0 without one.
    Retained(u64),
    End,
    /// A page of the wills of the namespace with this id.
    Wills(u64),
}

impl From<MqttToken> for Token {
    #[inline]
    fn from(token: MqttToken) -> Token {
        let (kind, number) = match token {
            MqttToken::Ignored => (0, 0),
            MqttToken::Publish(number) => (1, number),
            MqttToken::Released(number) => (2, number),
            MqttToken::Marks(number) => (3, number),
            MqttToken::Change => (4, 0),
            MqttToken::Bookmarks => (5, 0),
            MqttToken::Attach => (6, 0),
            MqttToken::Will => (7, 0),
            MqttToken::Retained(number) => (8, number),
            MqttToken::End => (9, 0),
            MqttToken::Wills(number) => (10, number),
        };
        Token(kind << KIND_SHIFT | number)
    }
}

impl From<Token> for MqttToken {
    #[inline]
    fn from(Token(bits): Token) -> MqttToken {
        let number = bits & ((1 << KIND_SHIFT) - 1);
        match bits >> KIND_SHIFT {
            1 => MqttToken::Publish(number),
            2 => MqttToken::Released(number),
            3 => MqttToken::Marks(number),
            4 => MqttToken::Change,
            5 => MqttToken::Bookmarks,
            6 => MqttToken::Attach,
            7 => MqttToken::Will,
            8 => MqttToken::Retained(number),
            9 => MqttToken::End,
            10 => MqttToken::Wills(number),
            _ => MqttToken::Ignored,
        }
    }
}
