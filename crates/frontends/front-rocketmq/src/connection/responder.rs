//! Sends responses. They may be sent in any order, since clients match them by opaque number.

use std::sync::Arc;

use broker::id::SessionId;
use broker::shared_bytes::SharedBytes;
use broker::work::cost;
use declarations::rocketmq::error::RocketmqError;
use gateway::common_limits;
use gateway::frontend::Context;
use remoting::header::Header;
use remoting::{
    CommandRef, FrameError, FrameWriter, Language, Opaque, Prefix, ResponseCode, Serialization,
    Version,
};

use super::identity::RequestIdentity;

/// Room for the header of a large frame, so that its buffer need not grow.
const HEADER_ROOM_BYTES: usize = 4 << 10;

/// Must precede a frame with messages for which the broker has counted no ration.
pub fn admit_output(
    session: SessionId,
    bytes: usize,
    cx: &mut Context<'_>,
) -> Result<(), RocketmqError> {
    if cx.may_send(session, bytes) {
        return Ok(());
    }
    Err(RocketmqError::retry_later(common_limits::OUTPUT.name).at(common_limits::OUTPUT))
}

/// What is needed to answer a request later.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Responder {
    pub session: SessionId,
    pub opaque: Opaque,
    pub serialization: Serialization,
    /// The client expects no response, not even an error.
    pub oneway: bool,
    /// The client's release, as given in this request.
    pub version: Version,
    pub language: Language,
    /// The release that this broker reports.
    pub claimed_version: Version,
    /// Set when the request is authenticated.
    pub identity: RequestIdentity,
}

impl Responder {
    pub fn new(session: SessionId, command: &CommandRef<'_>, own_version: Version) -> Responder {
        Responder {
            session,
            opaque: command.opaque,
            serialization: command.serialization,
            oneway: command.is_oneway(),
            version: command.version,
            language: command.language,
            claimed_version: own_version,
            identity: RequestIdentity::default(),
        }
    }

    fn prefix(&self, code: ResponseCode) -> Prefix<'static> {
        Prefix::response_to(code, self.opaque, self.serialization, self.claimed_version)
    }

    /// Success without content.
    pub fn done(&self, cx: &mut Context<'_>) {
        self.write(self.prefix(ResponseCode::Success), cx, |it| it.finish());
    }

    /// Counts and logs an error. Healthy clients get the other codes regularly, for example for a retry topic
    /// that does not exist yet.
    pub fn record_error(&self, refused: &RocketmqError, cx: &mut Context<'_>) {
        cx.count_error(self.session, refused.limit.as_deref());
        if matches!(
            refused.code,
            ResponseCode::NoPermission
                | ResponseCode::MessageIllegal
                | ResponseCode::SubscriptionGroupNotExist
                | ResponseCode::SubscriptionParseFailed
                | ResponseCode::RequestCodeNotSupported
        ) {
            let connections = &mut cx.connections;
            connections.log_refusal(self.session, format_args!("{}", refused.remark));
        }
    }

    pub fn refuse(&self, refused: &RocketmqError, cx: &mut Context<'_>) {
        self.record_error(refused, cx);
        if !self.oneway {
            let out = cx.connections.out(self.session);
            let prefix = self.prefix(refused.code);
            let written = FrameWriter::begin(out, prefix.remark(&refused.remark)).finish();
            if written.is_err() {
                let _ = FrameWriter::begin(out, prefix).finish();
            }
        }
    }

    pub fn refuse_if_failed(&self, result: Result<(), RocketmqError>, cx: &mut Context<'_>) {
        if let Err(refused) = result {
            self.refuse(&refused, cx);
        }
    }

    /// Sends the response that `finish` completes, or an error if it does not fit a frame.
    #[inline]
    fn write(
        &self,
        prefix: Prefix<'_>,
        cx: &mut Context<'_>,
        finish: impl FnOnce(FrameWriter<'_, '_>) -> Result<usize, FrameError>,
    ) {
        if !self.oneway
            && let Err(error) = finish(FrameWriter::begin(cx.connections.out(self.session), prefix))
        {
            let remark = error.to_string();
            self.refuse(&RocketmqError::new(ResponseCode::SystemError, remark), cx);
        }
    }

    /// Like [`Responder::write`], with a body of about `bytes`. A large frame gets a buffer of its own. That is sent
    /// in portions, and counts for the bound of all output until it is freed.
    #[inline]
    fn write_sized(
        &self,
        prefix: Prefix<'_>,
        bytes: usize,
        cx: &mut Context<'_>,
        finish: impl FnOnce(FrameWriter<'_, '_>) -> Result<usize, FrameError>,
    ) {
        if bytes < SharedBytes::LARGE_BYTES || self.oneway {
            return self.write(prefix, cx, finish);
        }
        cx.topology.work().charge(cost::bytes(bytes));
        let mut frame = Vec::with_capacity(bytes + HEADER_ROOM_BYTES);
        if let Err(error) = finish(FrameWriter::begin(&mut frame, prefix)) {
            let remark = error.to_string();
            return self.refuse(&RocketmqError::new(ResponseCode::SystemError, remark), cx);
        }
        (cx.connections).append_shared(self.session, SharedBytes::whole(Arc::new(frame)));
    }

    /// Forwards the response of another client.
    pub fn relay(&self, answer: &CommandRef<'_>, cx: &mut Context<'_>) {
        let bytes = answer.body.len();
        if let Err(refused) = admit_output(self.session, bytes, cx) {
            return self.refuse(&refused, cx);
        }
        let prefix = Prefix {
            code: answer.code,
            remark: answer.remark.as_deref(),
            ..self.prefix(ResponseCode::Success)
        };
        self.write_sized(prefix, bytes, cx, |it| it.finish_with(answer.body));
    }

    /// Success with header fields.
    pub fn fields<'h>(&self, header: &impl Header<'h>, cx: &mut Context<'_>) {
        self.fields_under(ResponseCode::Success, None, header, cx);
    }

    /// Header fields with any code: some clients need them in errors, too.
    pub fn fields_under<'h>(
        &self,
        code: ResponseCode,
        remark: Option<&str>,
        header: &impl Header<'h>,
        cx: &mut Context<'_>,
    ) {
        let prefix = Prefix {
            remark,
            ..self.prefix(code)
        };
        self.write(prefix, cx, |it| it.header(header).finish());
    }

    /// Success with a body.
    pub fn body(&self, body: &[u8], cx: &mut Context<'_>) {
        let prefix = self.prefix(ResponseCode::Success);
        self.write_sized(prefix, body.len(), cx, |it| it.finish_with(body));
    }

    /// Success with header fields and a body.
    pub fn fields_and_bytes<'h>(
        &self,
        header: &impl Header<'h>,
        body: &[u8],
        cx: &mut Context<'_>,
    ) {
        self.fields_and_body(None, header, body.len(), cx, |out, _| {
            out.extend_from_slice(body)
        });
    }

    /// Success with header fields and a body of about `bytes`, which `append` writes in place. Becomes an error if
    /// it does not fit a frame.
    pub fn fields_and_body<'h>(
        &self,
        remark: Option<&str>,
        header: &impl Header<'h>,
        bytes: usize,
        cx: &mut Context<'_>,
        append: impl FnOnce(&mut Vec<u8>, &dyn broker::event::Records),
    ) {
        let prefix = Prefix {
            remark,
            ..self.prefix(ResponseCode::Success)
        };
        let records = cx.records;
        self.write_sized(prefix, bytes, cx, |it| {
            it.header(header).body().and_then(|mut body| {
                append(body.buffer(), records);
                body.finish()
            })
        });
    }
}
