//! Lets sends and commits wait for the space that ActiveMQ's memory and store limits demand.

use std::collections::BTreeSet;

use broker::event::{CommandAnswer, Event};
use broker::id::{Millis, SessionId, Token};
use gateway::frontend::Context;
use jms::{ClientNotice, SpaceRequest, SpaceVerdict};

use crate::Amqp10Frontend;
use crate::answers::BrokerAnswer;
use crate::error::Amqp10Error;
use crate::scope::Amqp10Scope;
use crate::session::Amqp10Session;

/// A request that waits for a measurement is judged again after this time at the latest.
const MEASUREMENT_MS_MAX: u64 = 1000;

/// The tokens that the front end answers itself: at their time, or when the host wakes their session.
#[derive(Default)]
pub(crate) struct SpaceTimers(BTreeSet<(Millis, SessionId, u64)>);

impl SpaceTimers {
    pub fn deadline(&self) -> Option<Millis> {
        self.0.first().map(|(at, ..)| *at)
    }
}

/// What a send or a commit waits for.
pub(super) enum SendPause {
    /// The broker answers soon, so the connection's input waits, too.
    Short(Token),
    /// A destination is full. The input continues, because it may have the outcomes that make room.
    Long(Token),
}

impl SendPause {
    pub fn then(
        self,
        channel: u16,
        scope: &mut Amqp10Scope<'_, '_>,
        work: impl FnOnce(&mut Amqp10Session, BrokerAnswer, &mut Amqp10Scope<'_, '_>) + 'static,
    ) {
        match self {
            SendPause::Short(token) => scope.client.answers.wait(token, channel, work),
            SendPause::Long(token) => scope.client.answers.expect(token, channel, work),
        }
    }
}

impl Amqp10Scope<'_, '_> {
    #[inline]
    pub(super) fn may_be_full(&self) -> bool {
        self.shared.jms.state(self.cx.names).may_be_full()
    }

    /// `None` if there is space.
    pub(super) fn await_space(
        &mut self,
        request: &mut SpaceRequest,
    ) -> Result<Option<SendPause>, Amqp10Error> {
        let (session, now) = (self.client.session, self.cx.now);
        let (verdict, advisories) = self
            .shared
            .jms
            .state(self.cx.names)
            .judge_limits(request, session, self.cx);
        // The description of a producer needs OpenWire's ids.
        let advisories = advisories
            .into_iter()
            .filter(|it| !matches!(it.subject, jms::AdvisorySubject::Client));
        advisories.for_each(|it| self.notify_host(ClientNotice::Advised(it)));
        let fails_at = request.fails_at.unwrap_or(Millis(u64::MAX));
        let (at, pause): (_, fn(Token) -> SendPause) = match verdict {
            SpaceVerdict::Go => return Ok(None),
            SpaceVerdict::Wait(None) => (now.plus(MEASUREMENT_MS_MAX), SendPause::Short),
            SpaceVerdict::Wait(Some(until)) if now < fails_at => {
                (until.min(fails_at), SendPause::Long)
            }
            SpaceVerdict::Wait(Some(_)) | SpaceVerdict::Fail => return Err(request.error().into()),
        };
        let token = self.client.answers.new_token();
        self.shared
            .space_timers
            .0
            .insert((at.max(now.plus(1)), session, token.0));
        Ok(Some(pause(token)))
    }
}

impl Amqp10Frontend {
    /// Continues the sends and commits whose time has come, or whose destinations were measured.
    #[inline]
    pub(crate) fn wake_senders(&mut self, cx: &mut Context<'_>) {
        let woken = std::mem::take(&mut *self.shared.jms.woken());
        let timers = &mut self.shared.space_timers;
        if woken.is_empty() && timers.deadline().is_none_or(|at| at > cx.now) {
            return;
        }
        let due = timers.0.extract_if(.., |(at, session, _)| {
            *at <= cx.now || woken.contains(session)
        });
        for (_, session, token) in Vec::from_iter(due) {
            let event = Event::Done {
                session,
                token: Token(token),
                result: Ok(CommandAnswer::Done),
            };
            self.with(session, cx, |connection, scope| {
                connection.event(event, scope)
            });
        }
    }
}
