//! Dispatches requests by their code.

use declarations::rocketmq::error::RocketmqError;
use remoting::body::{from_slice, to_vec};
use remoting::json::Json;
use remoting::{CommandRef, RemotingDecoder, RequestCode, ResponseCode};

use super::deferred::{DeferredPayload, DeferredRequest};
use super::{ConnectionParts, Responder, RocketmqScope, grpc, proxied, refused_change};
use crate::admin::surveys::is_survey;
use crate::admin::{broker_settings, broker_stats, controller, delay_survey, lookup, query, stats};
use crate::clients::{consumer_info, heartbeat};
use crate::consume::{assignment, offset, pull, reset};
use crate::coordinator::creation::RequestError;
use crate::produce::{recall, retry};
use crate::registry::{RegistryVerdict, route};
use crate::tools::{changed_settings, forbidden, key_values, lists, maintenance, offsets, queues};
use crate::{acl, admin, registry, slaves, tools, transaction};

/// A request that is being executed.
#[derive(Clone, Copy)]
pub struct Request<'r> {
    pub responder: Responder,
    pub code: RequestCode,
    pub command: &'r CommandRef<'r>,
    /// The bytes of `command`.
    pub frame: &'r [u8],
    /// Prerequisites that could not be created earlier.
    pub refused: &'r [(Box<str>, RocketmqError)],
}

impl Request<'_> {
    pub fn body<T: Json>(&self) -> Result<T, RocketmqError> {
        from_slice(self.command.body).map_err(heartbeat::unreadable)
    }

    /// Ends the request with a body.
    pub fn answer(
        &self,
        body: &impl Json,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<(), RequestError> {
        self.responder.body(&to_vec(body), scope.cx);
        Ok(())
    }

    /// Ends the request without content.
    pub fn done(&self, scope: &mut RocketmqScope<'_, '_>) -> Result<(), RequestError> {
        self.responder.done(scope.cx);
        Ok(())
    }

    /// Why a prerequisite could not be created, if that was tried.
    pub fn refusal_of(&self, key: &str) -> Option<&RocketmqError> {
        self.refused
            .iter()
            .find(|(tried, _)| **tried == *key)
            .map(|(_, refused)| refused)
    }
}

impl ConnectionParts {
    /// Handles one frame of the client.
    pub fn handle_command(
        &mut self,
        frame: &[u8],
        command: &CommandRef<'_>,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        scope.enter(scope.shared.vhosts.usual);
        if command.is_response() {
            scope
                .shared
                .client_answered(scope.caller.session, command, scope.cx);
            return;
        }
        let responder =
            Responder::new(scope.caller.session, command, scope.shared.settings.version);
        if proxied::take_request(responder, command, scope) {
            return;
        }
        scope.caller.select_broker_group(responder);
        if scope.shared.settings.has_foreign_peers() || scope.caller.is_trusted_broker {
            match registry::take_for_registry(responder, frame, command, scope) {
                RegistryVerdict::Taken => return,
                RegistryVerdict::Public => {
                    return self.execute(responder, frame, command, Vec::new(), scope);
                }
                RegistryVerdict::Ordinary => {}
            }
        }
        if let Err(refused) = scope.authenticate(command) {
            match command.request_code() {
                Some(RequestCode::GetRouteInfoByTopic) => {
                    route::route_to_refusal(responder, command, scope)
                }
                Some(_) | None => responder.refuse(&refused, scope.cx),
            }
            return;
        }
        if scope.caller.broker_group.0 >= scope.shared.groups.count() {
            let remark =
                "the broker group of this port is not in effect: see broker.groups of all nodes";
            let refused = RocketmqError::new(ResponseCode::ServiceNotAvailable, remark);
            return responder.refuse(&refused, scope.cx);
        }
        self.execute_in_turn(responder, frame, command, Vec::new(), scope);
    }

    /// Handles a deferred frame again.
    pub fn handle_again(
        &mut self,
        responder: Responder,
        frame: &[u8],
        refused: Vec<(Box<str>, RocketmqError)>,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        // Decoding cannot fail: the frame was decoded before with limits at least as strict.
        // Authenticate again, since other users may have signed requests on this connection
        // meanwhile.
        if let Ok(Some((_, command))) = RemotingDecoder::default().feed(frame) {
            match scope.authenticate(&command) {
                Ok(()) => self.execute_in_turn(responder, frame, &command, refused, scope),
                Err(denied) => responder.refuse(&denied, scope.cx),
            }
        }
    }

    /// Executes an authenticated request, unless it is a survey that must wait.
    #[inline]
    fn execute_in_turn(
        &mut self,
        responder: Responder,
        frame: &[u8],
        command: &CommandRef<'_>,
        refused: Vec<(Box<str>, RocketmqError)>,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        let shared = &mut *scope.shared;
        let user = || shared.connections.user(scope.caller.session);
        if !command.request_code().is_some_and(is_survey)
            || shared.surveys.try_begin(user(), scope.caller.session)
        {
            return self.execute(responder, frame, command, refused, scope);
        }
        let request = DeferredRequest {
            responder,
            payload: DeferredPayload::Frame(frame.to_vec()),
            refused,
        };
        let user = shared.connections.user(scope.caller.session);
        if let Err(refused) = shared.surveys.delay(request, user, &mut self.deferred) {
            responder.refuse(&refused, scope.cx);
        }
    }

    fn execute(
        &mut self,
        responder: Responder,
        frame: &[u8],
        command: &CommandRef<'_>,
        refused: Vec<(Box<str>, RocketmqError)>,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        let responder = Responder {
            identity: scope.caller.identity.current_in(scope.cx),
            ..responder
        };
        let result = match command.request_code() {
            Some(code) if is_survey(code) && scope.has_backlog() => {
                Err(RocketmqError::busy("unsent bytes on this connection").into())
            }
            Some(code) => {
                let request = Request {
                    responder,
                    code,
                    command,
                    frame,
                    refused: &refused,
                };
                let result = self.dispatch(&request, scope);
                if let Err(RequestError::Refused(error)) = &result {
                    refused_change::report(&request, error, scope.cx);
                }
                result
            }
            None if scope.caller.identity.is_grpc => match command.code {
                remoting::grpc::CANCEL_POP => self.consumer.cancel_pop(responder, command, scope),
                _ => grpc::describe(responder, command, scope),
            },
            None => Err(unsupported(command.code).into()),
        };
        match result {
            Ok(()) => {}
            Err(RequestError::Refused(refused)) => responder.refuse(&refused, scope.cx),
            Err(RequestError::Missing(prerequisite)) => {
                let deferred = DeferredRequest {
                    responder,
                    payload: DeferredPayload::Frame(frame.to_vec()),
                    refused,
                };
                self.defer(*prerequisite, deferred, scope);
            }
        }
    }

    fn dispatch(
        &mut self,
        request: &Request<'_>,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<(), RequestError> {
        use RequestCode as Code;
        if scope.shared.is_slave()
            && let Some(refused) = slaves::refusal_of_slave(request.code)
        {
            return Err(refused.into());
        }
        match request.code {
            Code::GetBrokerConfig | Code::GetBrokerRuntimeInfo | Code::GetAllDelayOffset
                if !scope.caller.rights().may_inspect_broker(scope.cx) =>
            {
                let remark = "no permission: this request needs a user with the tag administrator or monitoring, or \
                              an entry that allows Get for *";
                Err(RocketmqError::new(ResponseCode::NoPermission, remark).into())
            }
            Code::SendMessage | Code::SendMessageV2 | Code::SendBatchMessage => {
                let result = self.producer.send(request, scope);
                if let Err(RequestError::Refused(_)) = &result {
                    let traffic = scope.shared.traffic.of_mut(scope.caller.broker_group);
                    traffic.put_failed(scope.cx.now);
                }
                result
            }
            Code::PullMessage | Code::LitePullMessage => pull::pull(request, scope),
            Code::PopMessage
            | Code::AckMessage
            | Code::BatchAckMessage
            | Code::PeekMessage
            | Code::ChangeMessageInvisibleTime
            | Code::Notification
            | Code::PollingInfo
            | Code::LiteSubscriptionCtl
            | Code::PopRollback
            | Code::SetMessageRequestMode
            | Code::GetAllMessageRequestMode => self.consumer.dispatch_pop(request, scope),
            Code::ViewMessageById => lookup::view(request, scope),
            Code::QueryMessage => query::query(request, scope),
            Code::ConsumerSendMsgBack => retry::send_back(request, scope),
            Code::RecallMessage => recall::recall(request, scope),
            Code::EndTransaction => transaction::end_transaction(request, scope),
            Code::SendReplyMessage | Code::SendReplyMessageV2 => {
                self.producer.send_reply(request, scope)
            }

            Code::QueryConsumerOffset => offset::query_offset(request, scope),
            Code::UpdateConsumerOffset => offset::update_offset(request, scope),
            Code::SearchOffsetByTimestamp => offset::search_offset(request, scope),
            Code::InvokeBrokerToResetOffset => reset::reset_offsets(request, scope),
            Code::GetMaxOffset | Code::GetMinOffset | Code::GetEarliestMsgStoreTime => {
                offset::end_offset(request, scope)
            }

            Code::HeartBeat => {
                self.replay.note(request.command);
                heartbeat::heartbeat(request, scope)
            }
            Code::UnregisterClient => {
                self.replay.note(request.command);
                heartbeat::unregister(request, scope)
            }
            Code::CheckClientConfig => heartbeat::check_client(request, scope),
            Code::GetConsumerListByGroup => heartbeat::consumer_list(request, scope),
            Code::GetConsumerConnectionList => heartbeat::consumer_connections(request, scope),
            Code::GetProducerConnectionList => heartbeat::producer_connections(request, scope),
            Code::GetAllProducerInfo => heartbeat::all_producers(request, scope),
            Code::GetConsumerRunningInfo => consumer_info::running_info(request, scope),
            Code::ConsumeMessageDirectly => consumer_info::consume_directly(request, scope),
            Code::InvokeBrokerToGetConsumerStatus => consumer_info::consumer_status(request, scope),
            Code::QueryTopicConsumeByWho => stats::consumers_of_topic(request, scope),
            Code::QueryAssignment => assignment::query_assignment(request, scope),
            Code::LockBatchMq => heartbeat::lock_queues(request, scope),
            Code::UnlockBatchMq => heartbeat::unlock_queues(request, scope),

            Code::UpdateAndCreateAclConfig
            | Code::DeleteAclConfig
            | Code::GetBrokerClusterAclInfo
            | Code::UpdateGlobalWhiteAddrsConfig
            | Code::GetBrokerClusterAclConfig
            | Code::AuthCreateUser
            | Code::AuthUpdateUser
            | Code::AuthDeleteUser
            | Code::AuthGetUser
            | Code::AuthListUser
            | Code::AuthCreateAcl
            | Code::AuthUpdateAcl
            | Code::AuthDeleteAcl
            | Code::AuthGetAcl
            | Code::AuthListAcl => acl::access_control(request, scope),

            Code::GetRouteInfoByTopic => route::route_of(request, scope),
            Code::GetBrokerClusterInfo => route::cluster_info(request, scope),
            Code::GetAllTopicListFromNameServer
                if !scope.shared.settings.rocketmq.all_topic_list =>
            {
                Err(RocketmqError::new(ResponseCode::SystemError, "disable").into())
            }
            Code::GetTopicsByCluster
            | Code::GetUnitTopicList
            | Code::GetHasUnitSubTopicList
            | Code::GetHasUnitSubUnunitTopicList
                if !scope.shared.settings.rocketmq.topic_list =>
            {
                Err(RocketmqError::new(ResponseCode::SystemError, "disable").into())
            }
            Code::GetAllTopicListFromNameServer | Code::GetTopicsByCluster => {
                route::topic_list(request, scope)
            }
            Code::GetSystemTopicListFromNameServer | Code::GetSystemTopicListFromBroker => {
                route::system_topics(request, scope)
            }
            // The requests of allowed brokers do not get here.
            Code::RegisterBroker
            | Code::UnregisterBroker
            | Code::QueryDataVersion
            | Code::BrokerHeartbeat => Err(registry::stranger(request.command, scope).into()),
            Code::PutKvConfig => key_values::put_entry(request, scope),
            Code::DeleteKvConfig => key_values::delete_entry(request, scope),
            Code::GetKvConfig => key_values::entry(request, scope),
            Code::GetKvListByNamespace => key_values::entries(request, scope),
            Code::GetNameServerConfig => changed_settings::name_server_settings(request, scope),
            Code::UpdateNameServerConfig | Code::UpdateBrokerConfig => {
                changed_settings::update_settings(request, scope)
            }
            Code::WipeWritePermOfBroker | Code::AddWritePermOfBroker => {
                changed_settings::set_write_permission(request, scope)
            }
            Code::GetUnitTopicList
            | Code::GetHasUnitSubTopicList
            | Code::GetHasUnitSubUnunitTopicList => key_values::unit_topics(request, scope),
            // Routes contain no deleted topics, so there is nothing to do.
            Code::DeleteTopicInNameServer => request.done(scope),

            Code::UpdateAndCreateTopic => admin::update_topic(request, scope),
            Code::DeleteTopicInBroker => admin::delete_topic(request, scope),
            Code::GetAllTopicConfig => lists::all_topics(request, scope),
            Code::GetTopicConfig => admin::topic_config(request, scope),
            Code::UpdateAndCreateSubscriptionGroup => admin::update_group(request, scope),
            Code::DeleteSubscriptionGroup => admin::delete_group(request, scope),
            Code::GetAllSubscriptionGroupConfig => lists::all_groups(request, scope),
            Code::GetSubscriptionGroupConfig => admin::group_config(request, scope),
            Code::GetTopicStatsInfo => stats::topic_stats(request, scope),
            Code::GetConsumeStats => stats::consume_stats(request, scope),
            Code::GetBrokerRuntimeInfo | Code::GetAllDelayOffset => {
                delay_survey::begin(request, scope)
            }
            Code::ViewBrokerStatsData => broker_stats::broker_stats(request, scope),
            Code::GetBrokerConfig => broker_settings::broker_settings(request, scope),

            Code::UpdateAndCreateTopicList => lists::update_topics(request, scope),
            Code::UpdateAndCreateSubscriptionGroupList => lists::update_groups(request, scope),
            Code::DeleteTopicInBrokerList => lists::delete_topics(request, scope),
            Code::DeleteSubscriptionGroupList => lists::delete_groups(request, scope),
            Code::UpdateAndGetGroupForbidden => forbidden::forbid_topic(request, scope),
            Code::GetAllConsumerOffset
            | Code::GetBrokerConsumeStats
            | Code::QueryTopicsByConsumer
            | Code::QueryCorrectionOffset
            | Code::CloneGroupOffset => offsets::survey_offsets(request, scope),
            Code::QueryConsumeTimeSpan => queues::time_spans(request, scope),
            Code::QueryConsumeQueue => queues::queue_entries(request, scope),
            Code::QuerySubscriptionByConsumer => maintenance::subscription_of(request, scope),
            Code::CleanExpiredConsumeQueue
            | Code::CleanUnusedTopic
            | Code::DeleteExpiredCommitLog => maintenance::clean(request, scope),
            Code::ResumeCheckHalfMessage => maintenance::resume_checks(request, scope),

            Code::GetBrokerHaStatus => controller::ha_status(request, scope),
            Code::ControllerGetMetadataInfo => controller::controller_metadata(request, scope),
            Code::ControllerGetSyncStateData => controller::sync_state(request, scope),
            Code::ControllerElectMaster => controller::elect_master(request, scope),

            Code::CheckTransactionState
            | Code::NotifyConsumerIdsChanged
            | Code::NotifyUnsubscribeLite
            | Code::GetTimerCheckPoint
            | Code::GetTimerMetrics
            | Code::RegisterTopicInNameServer
            | Code::ResetConsumerClientOffset
            | Code::GetConsumerStatusFromClient
            | Code::PushReplyMessageToClient
            | Code::CheckRocksdbCqWriteProgress
            | Code::ExportRocksdbConfigToJson
            | Code::UpdateAndCreateStaticTopic
            | Code::GetBrokerMemberGroup
            | Code::AddBroker
            | Code::RemoveBroker
            | Code::NotifyMinBrokerIdChange
            | Code::ExchangeBrokerHaInfo
            | Code::ResetMasterFlushOffset
            | Code::ControllerAlterSyncStateSet
            | Code::ControllerRegisterBroker
            | Code::ControllerGetReplicaInfo
            | Code::GetBrokerEpochCache
            | Code::NotifyBrokerRoleChanged
            | Code::UpdateControllerConfig
            | Code::GetControllerConfig
            | Code::CleanBrokerData
            | Code::ControllerGetNextBrokerId
            | Code::ControllerApplyBrokerId
            | Code::UpdateColdDataFlowCtrConfig
            | Code::RemoveColdDataFlowCtrConfig
            | Code::GetColdDataFlowCtrInfo
            | Code::SetCommitLogReadMode => Err(unsupported(request.command.code).into()),
        }
    }
}

fn unsupported(code: i32) -> RocketmqError {
    let mut remark = format!(" request type {code} not supported");
    remark.extend(tools::missing_feature(code).map(|feature| format!(": Troika has no {feature}")));
    RocketmqError::new(ResponseCode::RequestCodeNotSupported, remark)
}
