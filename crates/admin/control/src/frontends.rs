//! The interfaces that only one front end has. Each is `None` while that front end does not serve.

use gateway::frontend::Protocol;
use gateway::mqtt_report::OperatedMqtt;
use gateway::operated::{OperatedActivemq, OperatedRabbitmq, OperatedRocketmq};
use gateway::stream_report::OperatedStreams;
use server::mailbox::LoopView;

pub(crate) fn rabbitmq<'a>(view: &'a mut LoopView<'_>) -> Option<&'a mut dyn OperatedRabbitmq> {
    view.event_loop.frontends.at(Protocol::Amqp)?.as_rabbitmq()
}

pub(crate) fn activemq<'a>(view: &'a mut LoopView<'_>) -> Option<&'a mut dyn OperatedActivemq> {
    view.event_loop
        .frontends
        .at(Protocol::Openwire)?
        .as_activemq()
}

pub(crate) fn mqtt<'a>(view: &'a mut LoopView<'_>) -> Option<&'a mut dyn OperatedMqtt> {
    view.event_loop.frontends.at(Protocol::Mqtt)?.as_mqtt()
}

pub(crate) fn rocketmq<'a>(view: &'a mut LoopView<'_>) -> Option<&'a mut dyn OperatedRocketmq> {
    view.event_loop
        .frontends
        .at(Protocol::Rocketmq)?
        .as_rocketmq()
}

pub(crate) fn streams<'a>(view: &'a mut LoopView<'_>) -> Option<&'a mut dyn OperatedStreams> {
    view.event_loop.frontends.at(Protocol::Stream)?.as_streams()
}
