//! Tokens, and what continues when the broker has answered a command.

use broker::event::CommandAnswer;
use broker::id::Token;
use broker::map::IdMap;
use broker::refusal::Refusal;

use crate::client::LinkNumber;
use crate::scope::Amqp10Scope;
use crate::session::Amqp10Session;

const PUBLISH: u64 = 1 << 63;
const LINK: u64 = 1 << 62;

/// The meaning of a token.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Amqp10Token {
    Publish {
        link: LinkNumber,
        delivery_id: u32,
    },
    /// A command that is answered only if it fails. That ends the link.
    Link(LinkNumber),
    /// From [`AwaitedAnswers::new_token`].
    Request(u64),
}

impl From<Token> for Amqp10Token {
    fn from(Token(bits): Token) -> Amqp10Token {
        if bits & PUBLISH != 0 {
            Amqp10Token::Publish {
                link: LinkNumber(((bits & !PUBLISH) >> 32) as u32),
                delivery_id: bits as u32,
            }
        } else if bits & LINK != 0 {
            Amqp10Token::Link(LinkNumber(bits as u32))
        } else {
            Amqp10Token::Request(bits)
        }
    }
}

impl From<Amqp10Token> for Token {
    fn from(token: Amqp10Token) -> Token {
        Token(match token {
            Amqp10Token::Publish { link, delivery_id } => {
                PUBLISH | u64::from(link.0) << 32 | u64::from(delivery_id)
            }
            Amqp10Token::Link(link) => LINK | u64::from(link.0),
            Amqp10Token::Request(number) => number,
        })
    }
}

pub(crate) type BrokerAnswer = Result<CommandAnswer, Refusal>;
type SessionContinuation =
    Box<dyn FnOnce(&mut Amqp10Session, BrokerAnswer, &mut Amqp10Scope<'_, '_>)>;

pub(crate) struct PendingContinuation {
    pub channel: u16,
    pub then: SessionContinuation,
    blocks_input: bool,
}

/// The commands of a connection whose answers matter. Other answers are ignored.
#[derive(Default)]
pub(crate) struct AwaitedAnswers {
    last_token: u64,
    awaited: IdMap<Token, PendingContinuation>,
    blocking: usize,
}

impl AwaitedAnswers {
    pub fn new_token(&mut self) -> Token {
        self.last_token += 1;
        Amqp10Token::Request(self.last_token).into()
    }

    /// The input of the connection waits until `then` has run. It does not run if the session ends before.
    pub fn wait(
        &mut self,
        token: Token,
        channel: u16,
        then: impl FnOnce(&mut Amqp10Session, BrokerAnswer, &mut Amqp10Scope<'_, '_>) + 'static,
    ) {
        self.insert(
            token,
            PendingContinuation {
                channel,
                then: Box::new(then),
                blocks_input: true,
            },
        );
    }

    /// Like [`AwaitedAnswers::wait`], but the input continues.
    pub fn expect(
        &mut self,
        token: Token,
        channel: u16,
        then: impl FnOnce(&mut Amqp10Session, BrokerAnswer, &mut Amqp10Scope<'_, '_>) + 'static,
    ) {
        self.insert(
            token,
            PendingContinuation {
                channel,
                then: Box::new(then),
                blocks_input: false,
            },
        );
    }

    fn insert(&mut self, token: Token, awaited: PendingContinuation) {
        self.blocking += usize::from(awaited.blocks_input);
        self.awaited.insert(token, awaited);
    }

    pub fn take(&mut self, token: Token) -> Option<PendingContinuation> {
        let awaited = self.awaited.remove(&token)?;
        self.blocking -= usize::from(awaited.blocks_input);
        Some(awaited)
    }

    /// The session has ended, and another one may get its channel.
    pub fn forget(&mut self, channel: u16) {
        let forgotten = self
            .awaited
            .extract_if(|_, awaited| awaited.channel == channel);
        self.blocking -= forgotten
            .filter(|(_, awaited)| awaited.blocks_input)
            .count();
    }

    pub fn blocks_input(&self) -> bool {
        self.blocking > 0
    }
}
