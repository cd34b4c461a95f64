//! Attaches links (section 2.6.3). The dialect finds the node; this answers the client.

use std::rc::Rc;

use amqp10::{
    Attach, Coordinator, Performative, Role, Source, Symbols, Target, TargetOrCoordinator, Value,
    condition,
};
use broker::limits_met::Limit;
use broker::user_shares::ShareClaim;

use super::Amqp10Session;
use crate::client::{LinkNumber, LinkPlace};
use crate::error::Amqp10Error;
use crate::incoming::IncomingLink;
use crate::node::{AttachAnswer, AttachStep, LinkEnding, LinkSource, TargetNode};
use crate::observation::events;
use crate::outgoing::OutgoingLink;
use crate::rabbitmq::single_active;
use crate::scope::Amqp10Scope;
use crate::settings::NAME_BYTES_MAX;
use crate::{activemq, address};

/// What a link counts in the account of memory, without its texts.
const LINK_BYTES: usize = 1024;

/// What links of both directions have.
pub(crate) struct AttachedLink {
    pub number: LinkNumber,
    pub name: Box<str>,
    /// That of the server's terminus.
    pub address: Option<Box<str>>,
    _claim: ShareClaim,
}

impl AttachedLink {
    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        // The node of the link has the address again, in its parts.
        LINK_BYTES + self.name.len() + 3 * self.address.as_deref().map_or(0, str::len)
    }
}

impl Amqp10Session {
    pub(super) fn attach(
        &mut self,
        attach: &Attach<'_>,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<(), Amqp10Error> {
        let handle = attach.handle;
        if self.incoming.contains_key(&handle)
            || self.outgoing.contains_key(&handle)
            || self.half_detached.contains(&handle)
        {
            return Err(Amqp10Error::new(
                condition::HANDLE_IN_USE,
                format!("handle {handle} is in use"),
            ));
        }
        if scope.client.links.half_detached > scope.shared.settings.links_max {
            return Err(Amqp10Error::limit(
                Limit::fixed("unanswered detaches of a connection"),
                "the client has not answered the detach of too many links",
            ));
        }
        let links_max = scope.shared.settings.amqp.link_max_per_session;
        if self.incoming.len() + self.outgoing.len() >= links_max {
            let text = format!("reached maximum ({links_max}) of links per session");
            self.refuse(
                attach,
                &Amqp10Error::limit(
                    Limit::set_by("links of a session", "amqp.link_max_per_session"),
                    text,
                ),
                scope,
            );
            return Ok(());
        }
        match admit(attach, scope) {
            Ok(claim) => {
                let step = address::attach(attach, scope);
                self.continue_attach(attach, claim, step, scope);
            }
            Err(error) => self.refuse(attach, &error, scope),
        }
        Ok(())
    }

    fn continue_attach(
        &mut self,
        attach: &Attach<'_>,
        claim: ShareClaim,
        step: Result<AttachStep, Amqp10Error>,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        match step {
            Err(error) => self.refuse(attach, &error, scope),
            Ok(AttachStep::Target(node, answer)) => {
                self.attach_incoming(attach, claim, node, &answer, scope)
            }
            Ok(AttachStep::Source(source, answer)) => {
                self.attach_outgoing(attach, claim, *source, answer, scope)
            }
            Ok(AttachStep::Wait(token, then)) => {
                let kept = KeptAttach::of(attach);
                scope
                    .client
                    .answers
                    .wait(token, self.channel, move |session, answer, scope| {
                        let attach = kept.attach();
                        let step = then(&attach, answer, scope);
                        session.continue_attach(&attach, claim, step, scope);
                    });
            }
        }
    }

    fn attach_incoming(
        &mut self,
        attach: &Attach<'_>,
        claim: ShareClaim,
        node: Rc<dyn TargetNode>,
        answer: &AttachAnswer,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        let target = Target::decode(&answer.terminus).ok();
        let coordinator = || {
            Coordinator::decode(&answer.terminus)
                .ok()
                .map(TargetOrCoordinator::Coordinator)
        };
        let own = Attach {
            source: attach.source,
            target: target.map(Into::into).or_else(coordinator),
            max_message_size: scope.shared.settings.amqp.max_message_size,
            ..answer_to(attach, answer)
        };
        scope.send(self.channel, &Performative::Attach(own));

        let identity = self.identify(attach, target.and_then(|it| it.address), claim, scope);
        if let Some(queue) = node.queue() {
            scope
                .shared
                .queue_senders
                .insert(queue, (scope.client.session, identity.number));
        }
        let link = IncomingLink::new(
            identity,
            attach,
            node,
            scope.shared.settings.amqp.max_link_credit,
        );
        self.incoming.insert(attach.handle, Box::new(link));
        self.stale_credit.push(attach.handle);
    }

    /// The client gets its answer when the broker has attached the consumer.
    fn attach_outgoing(
        &mut self,
        attach: &Attach<'_>,
        claim: ShareClaim,
        mut source: LinkSource,
        answer: AttachAnswer,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        let address = Source::decode(&answer.terminus)
            .ok()
            .and_then(|it| it.address);
        let identity = self.identify(attach, address, claim, scope);
        let consumer = source.consumer.take();
        let mut link = Box::new(OutgoingLink::new(identity, attach, source));
        let Some((queue, options)) = consumer else {
            return self.complete_outgoing(attach, link, &answer, scope);
        };
        match link.attach_consumer(queue, options, scope) {
            Err(error) => self.refuse_outgoing(attach, &link, &error, scope),
            Ok(token) => {
                let (kept, reviews) = (KeptAttach::of(attach), scope.client.reviews);
                scope
                    .client
                    .answers
                    .wait(
                        token,
                        self.channel,
                        move |session, result, scope| match result {
                            // The link was not listed yet when its consumer was cancelled.
                            Ok(_) if scope.cx.topology.queue_by_id(queue).is_none() => session
                                .refuse_outgoing(
                                    &kept.attach(),
                                    &link,
                                    &Amqp10Error::queue_deleted(),
                                    scope,
                                ),
                            Ok(_) => {
                                // A review in between has missed it, too.
                                scope.client.needs_review |= scope.client.reviews != reviews;
                                session.complete_outgoing(&kept.attach(), link, &answer, scope)
                            }
                            Err(refusal) => session.refuse_outgoing(
                                &kept.attach(),
                                &link,
                                &refusal.into(),
                                scope,
                            ),
                        },
                    );
            }
        }
    }

    fn complete_outgoing(
        &mut self,
        attach: &Attach<'_>,
        link: Box<OutgoingLink>,
        answer: &AttachAnswer,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        let own = Attach {
            source: Source::decode(&answer.terminus).ok(),
            // A null terminus would announce a detach.
            target: attach.target.or(Some(Target::default().into())),
            ..answer_to(attach, answer)
        };
        scope.send(self.channel, &Performative::Attach(own));
        events::consumer_changed("consumer.created", &link, scope);
        if let Some(consumer) = &link.consumer {
            scope
                .client
                .links
                .by_consumer
                .insert(consumer.id, self.place_of(attach));
            single_active::attached(consumer, scope);
        }
        link.node.attached(scope);
        let queues = link
            .node
            .queues()
            .map(|it| it.attach(link.identity.number, scope));
        self.outgoing.insert(attach.handle, link);
        if let Some(Err(error)) = queues {
            self.fail_link(attach.handle, &error, scope);
        }
    }

    fn refuse_outgoing(
        &mut self,
        attach: &Attach<'_>,
        link: &OutgoingLink,
        error: &Amqp10Error,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        scope.client.links.remove(link.identity.number);
        link.node.detached(LinkEnding::Detached, scope);
        self.refuse(attach, error, scope);
    }

    /// Both termini are null: go-amqp misses the refusal otherwise.
    fn refuse(
        &mut self,
        attach: &Attach<'_>,
        error: &Amqp10Error,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        activemq::attach_refused(scope);
        scope.send(
            self.channel,
            &Performative::Attach(answer_to(attach, &AttachAnswer::default())),
        );
        self.send_detach(attach.handle, error, scope);
    }

    fn place_of(&self, attach: &Attach<'_>) -> LinkPlace {
        LinkPlace {
            channel: self.channel,
            handle: attach.handle,
        }
    }

    fn identify(
        &self,
        attach: &Attach<'_>,
        address: Option<&str>,
        claim: ShareClaim,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> AttachedLink {
        AttachedLink {
            number: scope.client.links.insert(self.place_of(attach)),
            name: attach.name.into(),
            address: address.map(Box::from),
            _claim: claim,
        }
    }
}

/// Checks the limits, and takes the link from the user's share.
fn admit(attach: &Attach<'_>, scope: &Amqp10Scope<'_, '_>) -> Result<ShareClaim, Amqp10Error> {
    if !attach.unsettled.is_empty() || attach.incomplete_unsettled {
        return Err(Amqp10Error::not_implemented("link recovery"));
    }
    let target = match attach.target {
        Some(TargetOrCoordinator::Target(target)) => target.address,
        Some(TargetOrCoordinator::Coordinator(_)) | None => None,
    };
    let names = [
        Some(attach.name),
        attach.source.and_then(|it| it.address),
        target,
    ];
    if names
        .into_iter()
        .flatten()
        .any(|name| name.len() > NAME_BYTES_MAX)
    {
        let text =
            format!("link names and addresses must not be longer than {NAME_BYTES_MAX} bytes");
        return Err(Amqp10Error::invalid_field(text).at(Limit::NAME));
    }
    let links_max = scope.shared.settings.links_max;
    if scope.client.links.len() >= links_max {
        return Err(Amqp10Error::limit(
            Limit::fixed("links of a connection"),
            format!("reached maximum ({links_max}) of links per connection"),
        ));
    }
    let name_bytes: usize = names.into_iter().flatten().map(str::len).sum();
    scope
        .cx
        .admit_memory(scope.client.session, LINK_BYTES + name_bytes)?;
    let (shares, user) = (&scope.shared.links, scope.client.user_id());
    let refusal = || {
        Amqp10Error::limit(
            Limit::fixed("links of one user"),
            format!(
                "reached maximum ({}) of links per user",
                shares.held_by(&user)
            ),
        )
    };
    shares.claim(&user).ok_or_else(refusal)
}

/// The server's attach, without termini.
fn answer_to<'a>(attach: &Attach<'a>, answer: &'a AttachAnswer) -> Attach<'a> {
    Attach {
        name: attach.name,
        handle: attach.handle,
        role: attach.role.opposite(),
        snd_settle_mode: attach.snd_settle_mode,
        rcv_settle_mode: attach.rcv_settle_mode,
        initial_delivery_count: (attach.role == Role::Receiver).then_some(0),
        offered_capabilities: Symbols::of(answer.offered_capabilities),
        properties: Value::decode(&answer.properties)
            .ok()
            .and_then(Value::as_map)
            .unwrap_or_default(),
        ..Attach::default()
    }
}

/// An attach that outlasts its frame.
struct KeptAttach(Vec<u8>);

impl KeptAttach {
    fn of(attach: &Attach<'_>) -> KeptAttach {
        let mut bytes = Vec::new();
        attach.encode(&mut bytes);
        KeptAttach(bytes)
    }

    fn attach(&self) -> Attach<'_> {
        Attach::decode(&self.0).expect("what was encoded can be decoded")
    }
}
