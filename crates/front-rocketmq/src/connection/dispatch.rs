//! Dispatches requests by their code.

use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use gateway::access::{Action, Denied};
use gateway::frontend::EntryRefusal;
use remoting::{CommandRef, RemotingDecoder, RequestCode, ResponseCode};

use super::deferred::{DeferredPayload, DeferredRequest};
use super::refused_change;
use super::responder::Responder;
use crate::admin::surveys::is_survey;
use crate::connection::{RocketmqConnection, RocketmqScope, UNSENT_BYTES_MAX};
use crate::coordinator::creation::RequestError;
use crate::tools;

/// A request that is being executed.
#[derive(Clone, Copy)]
pub struct Request<'r> {
    pub responder: Responder,
    pub code: RequestCode,
    pub command: &'r CommandRef<'r>,
    /// Prerequisites that could not be created earlier.
    pub refused: &'r [(Box<str>, RocketmqError)],
}

impl Request<'_> {
    /// Why a prerequisite could not be created, if that was tried.
    pub fn refusal_of(&self, key: &str) -> Option<&RocketmqError> {
        self.refused
            .iter()
            .find(|(tried, _)| **tried == *key)
            .map(|(_, refused)| refused)
    }
}

impl RocketmqConnection {
    /// Handles one frame of the client.
    pub fn handle_command(
        &mut self,
        frame: &[u8],
        command: &CommandRef<'_>,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        if command.is_response() {
            scope
                .shared
                .client_answered(self.session, command, scope.cx);
            return;
        }
        let responder = Responder::new(self.session, command, scope.shared.settings.version);
        self.select_broker_group(responder);
        if scope.shared.settings.has_foreign_peers()
            && self.take_for_registry(responder, frame, command, scope)
        {
            return;
        }
        if let Err(refused) = self.authenticate(command, scope) {
            match command.request_code() {
                Some(RequestCode::GetRouteInfoByTopic) => {
                    self.route_to_refusal(responder, command, scope)
                }
                Some(_) | None => responder.refuse(&refused, scope.cx),
            }
            return;
        }
        if self.broker_group.0 >= scope.shared.groups.count() {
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
            match self.authenticate(&command, scope) {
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
        let user = || shared.connections.user(self.session);
        if !command.request_code().is_some_and(is_survey)
            || shared.surveys.try_begin(user(), self.session)
        {
            return self.execute(responder, frame, command, refused, scope);
        }
        let request = DeferredRequest {
            responder,
            payload: DeferredPayload::Frame(frame.to_vec()),
            refused,
        };
        if let Err(refused) = self.delay_survey(request, scope) {
            responder.refuse(&refused, scope.cx);
        }
    }

    /// Whether the client does not read its answers.
    fn has_backlog(&self, scope: &RocketmqScope<'_, '_>) -> bool {
        scope.cx.connections.unsent(self.session) > UNSENT_BYTES_MAX
    }

    pub fn execute(
        &mut self,
        responder: Responder,
        frame: &[u8],
        command: &CommandRef<'_>,
        refused: Vec<(Box<str>, RocketmqError)>,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        let responder = Responder {
            identity: self.identity.current(),
            ..responder
        };
        let result = match command.request_code() {
            Some(code) if is_survey(code) && self.has_backlog(scope) => {
                Err(RocketmqError::busy("unsent bytes on this connection").into())
            }
            Some(code) => {
                let request = Request {
                    responder,
                    code,
                    command,
                    refused: &refused,
                };
                let result = self.dispatch(&request, scope);
                if let Err(RequestError::Refused(error)) = &result {
                    refused_change::report(&request, error, scope.cx);
                }
                result
            }
            None if self.identity.is_grpc => self.execute_private(responder, command, scope),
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

    /// Checks the credentials of a request.
    pub fn authenticate(
        &mut self,
        command: &CommandRef<'_>,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<(), RocketmqError> {
        let was_known = self.identity.is_authenticated();
        self.identity
            .authenticate(command, scope.cx.access)
            .map_err(|Denied| {
                let remark = if command.access_key().is_none() {
                    "no AccessKey in the request: clients from this address need credentials"
                } else {
                    "check signature failed: AccessKey or SecretKey is wrong"
                };
                RocketmqError::new(ResponseCode::NoPermission, remark)
            })?;
        self.identity
            .log_unnamed_client(self.session, command, scope.cx);
        if !was_known {
            scope.cx.connections.set_authenticated(self.session);
        }
        // A connection above the limit stays open: its requests succeed when another one is closed.
        if !self.has_entered
            && let Some(user) = self.identity.user()
        {
            scope
                .cx
                .enter_own_namespace(self.session, user)
                .map_err(entry_error)?;
            scope.shared.connections.set_user(self.session, &user.name);
            scope.shared.pending.set_user(self.session, &user.name);
            self.has_entered = true;
        }
        if self.identity.has_refused_signer(scope.cx) {
            return Err(entry_error(EntryRefusal::NoPermission));
        }
        Ok(())
    }

    /// Checks a permission of the current request's user.
    pub fn authorize(
        &self,
        action: Action,
        resource: Resource<'_>,
        scope: &RocketmqScope<'_, '_>,
    ) -> Result<(), RocketmqError> {
        Ok(self.rights().check(action, resource, scope.cx)?)
    }

    fn dispatch(
        &mut self,
        request: &Request<'_>,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<(), RequestError> {
        use RequestCode as Code;
        match request.code {
            Code::SendMessage | Code::SendMessageV2 | Code::SendBatchMessage => {
                let result = self.send(request, scope);
                if let Err(RequestError::Refused(_)) = &result {
                    scope
                        .shared
                        .traffic
                        .of_mut(self.broker_group)
                        .put_failed(scope.cx.now);
                }
                result
            }
            Code::PullMessage | Code::LitePullMessage => self.pull(request, scope),
            Code::PopMessage
            | Code::AckMessage
            | Code::BatchAckMessage
            | Code::PeekMessage
            | Code::ChangeMessageInvisibleTime
            | Code::Notification
            | Code::PollingInfo
            | Code::PopRollback
            | Code::SetMessageRequestMode
            | Code::GetAllMessageRequestMode => self.dispatch_pop(request, scope),
            Code::ViewMessageById => self.view(request, scope),
            Code::QueryMessage => self.query(request, scope),
            Code::ConsumerSendMsgBack => self.send_back(request, scope),
            Code::RecallMessage => self.recall(request, scope),
            Code::EndTransaction => self.end_transaction(request, scope),
            Code::SendReplyMessage | Code::SendReplyMessageV2 => self.send_reply(request, scope),

            Code::QueryConsumerOffset => self.query_offset(request, scope),
            Code::UpdateConsumerOffset => self.update_offset(request, scope),
            Code::SearchOffsetByTimestamp => self.search_offset(request, scope),
            Code::InvokeBrokerToResetOffset => self.reset_offsets(request, scope),
            Code::GetMaxOffset | Code::GetMinOffset | Code::GetEarliestMsgStoreTime => {
                self.end_offset(request, scope)
            }

            Code::HeartBeat => self.heartbeat(request, scope),
            Code::UnregisterClient => self.unregister(request, scope),
            Code::CheckClientConfig => self.check_client(request, scope),
            Code::GetConsumerListByGroup => self.consumer_list(request, scope),
            Code::GetConsumerConnectionList => self.consumer_connections(request, scope),
            Code::GetProducerConnectionList => self.producer_connections(request, scope),
            Code::GetAllProducerInfo => self.all_producers(request, scope),
            Code::GetConsumerRunningInfo => self.running_info(request, scope),
            Code::ConsumeMessageDirectly => self.consume_directly(request, scope),
            Code::InvokeBrokerToGetConsumerStatus => self.consumer_status(request, scope),
            Code::QueryTopicConsumeByWho => self.consumers_of_topic(request, scope),
            Code::QueryAssignment => self.query_assignment(request, scope),
            Code::LockBatchMq => self.lock_queues(request, scope),
            Code::UnlockBatchMq => self.unlock_queues(request, scope),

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
            | Code::AuthListAcl => self.access_control(request, scope),

            Code::GetRouteInfoByTopic => self.route_of(request, scope),
            Code::GetBrokerClusterInfo => self.cluster_info(request, scope),
            Code::GetAllTopicListFromNameServer | Code::GetTopicsByCluster => {
                self.topic_list(request, scope)
            }
            Code::GetSystemTopicListFromNameServer | Code::GetSystemTopicListFromBroker => {
                self.system_topics(request, scope)
            }
            // Those of allowed brokers do not get here.
            Code::RegisterBroker
            | Code::UnregisterBroker
            | Code::QueryDataVersion
            | Code::BrokerHeartbeat => Err(self.stranger(request.command, scope).into()),
            Code::PutKvConfig => self.put_entry(request, scope),
            Code::DeleteKvConfig => self.delete_entry(request, scope),
            Code::GetKvConfig => self.entry(request, scope),
            Code::GetKvListByNamespace => self.entries(request, scope),
            Code::GetNameServerConfig => self.name_server_settings(request, scope),
            Code::UpdateNameServerConfig | Code::UpdateBrokerConfig => {
                self.update_settings(request, scope)
            }
            Code::WipeWritePermOfBroker | Code::AddWritePermOfBroker => {
                self.set_write_permission(request, scope)
            }
            Code::GetUnitTopicList
            | Code::GetHasUnitSubTopicList
            | Code::GetHasUnitSubUnunitTopicList => self.unit_topics(request, scope),
            // Routes contain no deleted topics, so there is nothing to do.
            Code::DeleteTopicInNameServer => {
                request.responder.done(scope.cx);
                Ok(())
            }

            Code::UpdateAndCreateTopic => self.update_topic(request, scope),
            Code::DeleteTopicInBroker => self.delete_topic(request, scope),
            Code::GetAllTopicConfig => self.all_topics(request, scope),
            Code::GetTopicConfig => self.topic_config(request, scope),
            Code::UpdateAndCreateSubscriptionGroup => self.update_group(request, scope),
            Code::DeleteSubscriptionGroup => self.delete_group(request, scope),
            Code::GetAllSubscriptionGroupConfig => self.all_groups(request, scope),
            Code::GetSubscriptionGroupConfig => self.group_config(request, scope),
            Code::GetTopicStatsInfo => self.topic_stats(request, scope),
            Code::GetConsumeStats => self.consume_stats(request, scope),
            Code::GetBrokerRuntimeInfo => self.runtime_info(request, scope),
            Code::ViewBrokerStatsData => self.broker_stats(request, scope),
            Code::GetBrokerConfig => self.broker_settings(request, scope),

            Code::UpdateAndCreateTopicList => self.update_topics(request, scope),
            Code::UpdateAndCreateSubscriptionGroupList => self.update_groups(request, scope),
            Code::UpdateAndGetGroupForbidden => self.forbid_topic(request, scope),
            Code::GetAllConsumerOffset
            | Code::GetBrokerConsumeStats
            | Code::QueryTopicsByConsumer
            | Code::QueryCorrectionOffset
            | Code::CloneGroupOffset => self.survey_offsets(request, scope),
            Code::QueryConsumeTimeSpan => self.time_spans(request, scope),
            Code::QueryConsumeQueue => self.queue_entries(request, scope),
            Code::QuerySubscriptionByConsumer => self.subscription_of(request, scope),
            Code::GetAllDelayOffset => self.delay_offsets(request, scope),
            Code::CleanExpiredConsumeQueue
            | Code::CleanUnusedTopic
            | Code::DeleteExpiredCommitLog => self.clean(request, scope),
            Code::ResumeCheckHalfMessage => self.resume_checks(request, scope),

            Code::GetBrokerHaStatus => self.ha_status(request, scope),
            Code::ControllerGetMetadataInfo => self.controller_metadata(request, scope),
            Code::ControllerGetSyncStateData => self.sync_state(request, scope),
            Code::ControllerElectMaster => self.elect_master(request, scope),

            Code::CheckTransactionState
            | Code::NotifyConsumerIdsChanged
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

fn entry_error(refusal: EntryRefusal) -> RocketmqError {
    match refusal {
        EntryRefusal::NoPermission => {
            let remark = "no permission on this virtual host";
            RocketmqError::new(ResponseCode::NoPermission, remark)
        }
        EntryRefusal::NamespaceLimit(max) => RocketmqError::busy(&format!(
            "this virtual host is limited to {max} connections"
        )),
        EntryRefusal::UserLimit(max) => {
            RocketmqError::busy(&format!("this user is limited to {max} connections"))
        }
    }
}

fn unsupported(code: i32) -> RocketmqError {
    let mut remark = format!(" request type {code} not supported");
    remark.extend(tools::missing_feature(code).map(|feature| format!(": Troika has no {feature}")));
    RocketmqError::new(ResponseCode::RequestCodeNotSupported, remark)
}
