//! Tokens of the commands that a connection sends to the broker.

use broker::id::Token;
use openwire::BaseCommand;

/// The meaning of a broker's answer. Together with a number it forms the command's token.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum OpenwireToken {
    Nothing,
    /// Send the response to the command with this id.
    Response,
    /// Retry the command that waits at the front of the input.
    Retry,
    /// Continue with the next command, whatever the answer is.
    Continue,
    /// This consumer was attached to a queue.
    Attach,
    /// This command's transaction was committed.
    Commit,
    /// The result of this consumer's pull.
    Pull,
    /// The messages that a closed consumer had seen were returned; the unseen ones follow.
    Requeued,
    /// All resources of a removed connection are released.
    Ended,
    /// This command has browsed or removed jobs of the scheduler.
    Jobs,
    /// A step of an XA transaction is answered, or a branch is decided.
    Branch,
    /// The queue or subscription of this demand of a bridge exists.
    Demand,
    /// This consumer of a bridge was attached.
    DemandAttached,
    /// A message was sent without a request for a response. Its refusal becomes a ConnectionError.
    AsyncSend,
}

impl OpenwireToken {
    const ALL: [OpenwireToken; 14] = [
        OpenwireToken::Nothing,
        OpenwireToken::Response,
        OpenwireToken::Retry,
        OpenwireToken::Continue,
        OpenwireToken::Attach,
        OpenwireToken::Commit,
        OpenwireToken::Pull,
        OpenwireToken::Requeued,
        OpenwireToken::Ended,
        OpenwireToken::Jobs,
        OpenwireToken::Branch,
        OpenwireToken::Demand,
        OpenwireToken::DemandAttached,
        OpenwireToken::AsyncSend,
    ];

    pub fn token(self, number: u64) -> Token {
        Token((self as u64) << 56 | number)
    }

    pub fn response(base: BaseCommand) -> Token {
        OpenwireToken::Response.token(u64::from(base.command_id.cast_unsigned()))
    }

    /// Whether the client waits for the answer to a publish with this token.
    pub fn is_confirm(token: Option<Token>) -> bool {
        token.is_some_and(|it| it != OpenwireToken::AsyncSend.token(0))
    }

    pub fn of(token: Token) -> (OpenwireToken, u64) {
        let kind = OpenwireToken::ALL.get((token.0 >> 56) as usize).copied();
        (
            kind.unwrap_or(OpenwireToken::Nothing),
            token.0 & ((1 << 56) - 1),
        )
    }

    /// The number of a token that is answered whether or not its command requests a response.
    pub fn number_of(base: BaseCommand) -> u64 {
        u64::from(base.command_id.cast_unsigned()) << 1 | u64::from(base.response_required)
    }

    /// The inverse of [`OpenwireToken::number_of`].
    pub fn command_of(number: u64) -> BaseCommand {
        BaseCommand {
            command_id: ((number >> 1) as u32).cast_signed(),
            response_required: number & 1 == 1,
        }
    }
}
