//! The successive attempts of one end of a link.

use gateway::clock::SteadyTime;
use gateway::dial::Backoff;
use gateway::frontend::Context;

use crate::end::{EndResult, EndState, LinkEnd, LinkFault, START_MS_MAX, Side};
use crate::end_context::{AttemptState, EndContext, LinkCore, SharedState};

/// What a link needs from outside during a call.
pub(crate) struct LinkScope<'a, 'c> {
    pub cx: &'a mut Context<'c>,
    pub shared: &'a mut SharedState,
}

pub(super) struct Attempts<E: ?Sized> {
    side: Side,
    /// `None` between two attempts.
    pub end: Option<Box<E>>,
    pub state: AttemptState,
    /// The number of the current or the next attempt.
    pub number: usize,
    /// Attempts that have failed at once since the last pause.
    misses: usize,
    backoff: Backoff,
    /// When the next attempt begins. `None`: only after a restart.
    pub due: Option<SteadyTime>,
    /// Set until the end is ready for the first time.
    pub start_limit: Option<SteadyTime>,
    /// Why the last attempt has ended; kept until another one is ready.
    pub fault: Option<LinkFault>,
}

impl<E: LinkEnd + ?Sized> Attempts<E> {
    pub fn new(side: Side, link: &LinkCore) -> Attempts<E> {
        Attempts {
            side,
            end: None,
            state: AttemptState::default(),
            number: 0,
            misses: 0,
            backoff: Backoff::new(link.options.reconnect_delay_ms),
            due: Some(SteadyTime(0)),
            start_limit: None,
            fault: None,
        }
    }

    /// `None` between two attempts.
    pub fn call<T>(
        &mut self,
        link: &mut LinkCore,
        scope: &mut LinkScope<'_, '_>,
        act: impl FnOnce(&mut E, &mut EndContext<'_, '_>) -> T,
    ) -> Option<T> {
        let mut cx = EndContext {
            cx: scope.cx,
            side: self.side,
            shared: scope.shared,
            link,
            attempt: &mut self.state,
        };
        Some(act(self.end.as_deref_mut()?, &mut cx))
    }

    pub fn end_state(&self) -> Option<EndState<'_>> {
        self.end.as_deref().map(LinkEnd::state)
    }

    pub fn is_up(&self) -> bool {
        self.end.is_some() && self.start_limit.is_none()
    }

    pub fn is_due(&self, now: SteadyTime) -> bool {
        self.end.is_none() && self.due.is_some_and(|due| due <= now)
    }

    pub fn begin(
        &mut self,
        end: EndResult<Box<E>>,
        link: &mut LinkCore,
        scope: &mut LinkScope<'_, '_>,
    ) -> EndResult {
        link.counters.reconnects += u64::from(self.fault.is_some());
        self.start_limit = Some(scope.cx.steady_now().plus(START_MS_MAX));
        self.end = Some(end?);
        self.call(link, scope, E::start).unwrap_or(Ok(()))
    }

    /// Calls what is due, and notes when the end has become ready.
    pub fn poll(&mut self, link: &mut LinkCore, scope: &mut LinkScope<'_, '_>) -> EndResult {
        let now = scope.cx.steady_now();
        let tick = |end: &mut E, cx: &mut EndContext<'_, '_>| {
            if cx.attempt.timer.take_if(|at| *at <= now).is_some() {
                end.tick(cx)?;
            }
            match end.transport() {
                Some(it) if it.deadline().is_some_and(|at| at <= now) => it.tick(cx),
                Some(_) | None => Ok(()),
            }
        };
        self.call(link, scope, tick).transpose()?;
        let (Some(state), Some(limit)) = (self.end_state(), self.start_limit) else {
            return Ok(());
        };
        if state != EndState::Starting {
            (self.start_limit, self.fault, self.misses) = (None, None, 0);
            self.backoff.succeeded(now);
        } else if limit <= now {
            let seconds = START_MS_MAX / 1000;
            return Err(LinkFault::new(format!("not ready after {seconds} s")));
        }
        Ok(())
    }

    /// The deadline of a running attempt.
    pub fn deadline(&mut self) -> Option<SteadyTime> {
        let transport = self.end.as_mut()?.transport().and_then(|it| it.deadline());
        let deadlines = [transport, self.state.timer, self.start_limit];
        deadlines.into_iter().flatten().min()
    }

    /// Ends the attempt. The next one is due at once.
    pub fn stop(&mut self, link: &mut LinkCore, scope: &mut LinkScope<'_, '_>) {
        self.call(link, scope, |end, cx| {
            end.stop(cx);
            if let Some(transport) = end.transport() {
                transport.stop(cx);
            }
            while let Some((session, _)) = cx.attempt.sessions.last() {
                cx.close(*session);
            }
        });
        self.end = None;
        self.state = AttemptState::default();
        self.due = Some(SteadyTime(0));
    }

    /// Forgets earlier faults.
    pub fn reset(&mut self) {
        self.backoff.reset();
        (self.fault, self.misses) = (None, 0);
    }

    /// Plans the attempt after one that was stopped for a fault.
    pub fn retry_after(&mut self, fault: LinkFault, link: &LinkCore, cx: &mut Context<'_>) {
        self.fault = Some(fault);
        self.number += 1;
        self.misses += 1;
        let was_ready = self.start_limit.is_none();
        if !was_ready && self.misses < link.plan.uri_count(self.side) {
            self.due = Some(cx.steady_now());
            return;
        }
        self.misses = 0;
        let retries = link.options.reconnect_delay_ms > 0;
        self.due = retries.then(|| self.backoff.failed(cx.steady_now(), (cx.entropy)()));
    }
}
