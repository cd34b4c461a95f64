//! What differs on a master with slaves, and on a slave.
//!
//! The broker of a synchronous master reports a message as stored when a slave has it, too, or when it has given up
//! waiting. The response says which. A slave serves consumers and queries, and refuses the rest.

use broker::id::{Index, MessageRef};
use broker::refusal::Refusal;
use declarations::rocketmq::error::RocketmqError;
use remoting::{RequestCode, ResponseCode};

use crate::broker_groups::MASTER;
use crate::coordinator::RocketmqCoordinator;

impl RocketmqCoordinator {
    #[inline]
    pub fn is_slave(&self) -> bool {
        self.groups.own_id() != MASTER
    }

    /// The code of the response for a stored message. `waits`: its sender has not declined to wait for a slave.
    #[inline]
    pub fn stored_code(&self, message: MessageRef, waits: bool) -> ResponseCode {
        self.code_of_entry(message.index(), waits)
    }

    /// The same for anything else that a send has put into the log.
    #[inline]
    pub fn code_of_entry(&self, entry: Index, waits: bool) -> ResponseCode {
        let is_sync = (self.groups.serving.role.as_ref()).is_some_and(|role| role.is_sync);
        match entry {
            index if !is_sync || !waits || index <= self.slaves.copied => ResponseCode::Success,
            index if index <= self.slaves.timed_out => ResponseCode::FlushSlaveTimeout,
            _ => ResponseCode::SlaveNotAvailable,
        }
    }

    /// A message that a consumer has sent back is stored. After a refusal the consumer sends it again, as a producer.
    pub fn check_sent_back(&self, message: MessageRef) -> Result<(), RocketmqError> {
        let remark = match self.stored_code(message, true) {
            ResponseCode::Success => return Ok(()),
            ResponseCode::FlushSlaveTimeout => "FLUSH_SLAVE_TIMEOUT",
            _ => "SLAVE_NOT_AVAILABLE",
        };
        Err(RocketmqError::new(ResponseCode::SystemError, remark))
    }
}

/// Why a slave refuses a request at once. Its broker refuses the other changes.
pub fn refusal_of_slave(code: RequestCode) -> Option<RocketmqError> {
    use RequestCode as Code;
    Some(match code {
        Code::SendMessage
        | Code::SendMessageV2
        | Code::SendBatchMessage
        | Code::SendReplyMessage
        | Code::SendReplyMessageV2
        | Code::ConsumerSendMsgBack => RocketmqError::new(
            ResponseCode::ServiceNotAvailable,
            "service not available now: this broker is in slave mode",
        ),
        Code::EndTransaction | Code::RecallMessage => RocketmqError::new(
            ResponseCode::SlaveNotAvailable,
            "this broker is in slave mode",
        ),
        Code::UpdateAndCreateTopic
        | Code::UpdateAndCreateTopicList
        | Code::DeleteTopicInBroker
        | Code::UpdateAndCreateSubscriptionGroup
        | Code::UpdateAndCreateSubscriptionGroupList
        | Code::DeleteTopicInBrokerList
        | Code::DeleteSubscriptionGroupList
        | Code::DeleteSubscriptionGroup => RocketmqError::new(
            ResponseCode::SystemError,
            "Can't modify topic or subscription group from slave broker, please execute it from master \
             broker.",
        ),
        Code::InvokeBrokerToResetOffset | Code::CloneGroupOffset => RocketmqError::new(
            ResponseCode::SystemError,
            "Can not reset offset in slave broker",
        ),
        Code::ResumeCheckHalfMessage => (&Refusal::ReadOnly).into(),
        _ => return None,
    })
}

/// For a pull beyond a slave's end. The master may have these messages, so the consumer must keep its offset.
pub fn lacks_offset() -> RocketmqError {
    let remark = "this slave has not copied its queue up to that offset";
    RocketmqError::new(ResponseCode::ServiceNotAvailable, remark)
}
