//! Reports refused changes of topics, groups and users.

use declarations::rocketmq::error::RocketmqError;
use gateway::frontend::Context;
use gateway::refused_change::{ChangeKind, RefusedChange};
use remoting::RequestCode;
use remoting::body::{SetMessageRequestModeBody, SubscriptionGroupConfig, from_slice};
use remoting::header::Header;
use remoting::header::client::DeleteSubscriptionGroup;
use remoting::header::offset::ResetOffset;
use remoting::header::topic::Topic;

use super::Request;

/// Does nothing unless the request is a change.
pub(crate) fn report(request: &Request<'_>, error: &RocketmqError, cx: &mut Context<'_>) {
    let fields = &request.command.ext;
    let topic = || Topic::parse(fields).ok().map(|header| header.topic.into());
    let (kind, name): (_, Option<String>) = match request.code {
        RequestCode::UpdateAndCreateTopic => (ChangeKind::DeclareTopic, topic()),
        RequestCode::DeleteTopicInBroker => (ChangeKind::DeleteAddress, topic()),
        RequestCode::UpdateAndCreateSubscriptionGroup => {
            let config = from_slice::<SubscriptionGroupConfig>(request.command.body).ok();
            (ChangeKind::SetGroup, config.map(|config| config.group_name))
        }
        RequestCode::SetMessageRequestMode => {
            let body = from_slice::<SetMessageRequestModeBody>(request.command.body).ok();
            (ChangeKind::SetGroup, body.map(|body| body.consumer_group))
        }
        RequestCode::DeleteSubscriptionGroup => {
            let header = DeleteSubscriptionGroup::parse(fields).ok();
            (
                ChangeKind::DeleteGroup,
                header.map(|header| header.group_name.into()),
            )
        }
        RequestCode::InvokeBrokerToResetOffset => {
            let header = ResetOffset::parse(fields).ok();
            (
                ChangeKind::ResetGroup,
                header.map(|header| header.group.into()),
            )
        }
        _ => match crate::acl::refused_change(request).or_else(|| {
            crate::tools::attempted_change(request).map(|(kind, name)| (kind, Some(name)))
        }) {
            Some(change) => change,
            None => return,
        },
    };
    let refused = RefusedChange {
        kind,
        name: name.unwrap_or_default(),
        reason: error.remark.to_string(),
    };
    cx.connections
        .change_refused(request.responder.session, refused);
}
