//! All structures that can be a frame, and all that can be in a field of any type.

use crate::commands::*;
use crate::ids::*;
use crate::schema::{BaseCommand, Structure, choice};

choice! {
    /// A structure that is sent as a frame.
    pub enum OpenwireCommand<'a> {
        Message(Message<'a>),
        MessageAck(MessageAck),
        MessageDispatch(MessageDispatch<'a>),
        Response(Response),
        MessagePull(MessagePull),
        TransactionInfo(TransactionInfo),
        ProducerAck(ProducerAck),
        KeepAliveInfo(KeepAliveInfo),
        ProducerInfo(ProducerInfo),
        ConsumerInfo(ConsumerInfo),
        RemoveInfo(RemoveInfo),
        SessionInfo(SessionInfo),
        ConnectionInfo(ConnectionInfo),
        DestinationInfo(DestinationInfo),
        RemoveSubscriptionInfo(RemoveSubscriptionInfo),
        WireFormatInfo(WireFormatInfo),
        BrokerInfo(BrokerInfo),
        ShutdownInfo(ShutdownInfo),
        ConsumerControl(ConsumerControl),
        ConnectionControl(ConnectionControl),
        ConnectionError(ConnectionError),
        ExceptionResponse(ExceptionResponse),
        DataResponse(DataResponse<'a>),
        DataArrayResponse(DataArrayResponse<'a>),
        IntegerResponse(IntegerResponse),
        ControlCommand(ControlCommand),
        FlushCommand(FlushCommand),
        BrokerSubscriptionInfo(BrokerSubscriptionInfo),
        MessageDispatchNotification(MessageDispatchNotification),
        ReplayCommand(ReplayCommand),
        PartialCommand(PartialCommand),
    }
}

impl OpenwireCommand<'_> {
    /// The OpenWire type code.
    pub fn type_code(&self) -> u8 {
        self.code()
    }

    /// Command id and whether a response is required. WireFormatInfo has neither.
    #[inline]
    pub fn base_command(&self) -> Option<BaseCommand> {
        self.base().copied()
    }

    /// Sets command id and whether a response is required, except in WireFormatInfo.
    pub fn set_base_command(&mut self, new: BaseCommand) {
        if let Some(base) = self.base_mut() {
            *base = new;
        }
    }
}

choice! {
    /// A structure in a field of any type: the subject of an advisory, or the data of a response.
    pub enum AnyStructure<'a> {
        Command(OpenwireCommand<'a>),
        Identity(OpenwireIdentity),
        MessageId(MessageId),
        SubscriptionInfo(SubscriptionInfo),
        NetworkBridgeFilter(NetworkBridgeFilter),
        DiscoveryEvent(DiscoveryEvent),
        JournalTopicAck(JournalTopicAck),
        JournalQueueAck(JournalQueueAck),
        JournalTrace(JournalTrace),
        JournalTransaction(JournalTransaction),
    }
}
