//! Which broker a gRPC call reaches. Without name servers, that is always the broker of this process, which chooses
//! the queue itself. With them, the broker of this process is one of several, and still needs no route.

use std::collections::BTreeSet;
use std::rc::Rc;

use futures_util::future::join_all;
use remoting::body::{GrpcDescription, QueueData, TopicRouteData};
use remoting::grpc::consistent_hash;
use tokio::sync::mpsc;

use crate::brokers::{BrokerHandle, Freshness, first_answer, is_outage, master_of, no_broker};
use crate::link::AwaitedAnswer;
use crate::proto::{Endpoints, Status, code};
use crate::session::GrpcSession;
use crate::translate::metadata::CallMetadata;
use crate::translate::route::{endpoint, open_queues};
use crate::translate::send::OutgoingMessage;

/// The queues of the brokers that have a master.
fn served(route: &TopicRouteData) -> impl Iterator<Item = &QueueData> + Clone {
    route.queue_datas.iter().filter(|queues| {
        let mut brokers = route.broker_datas.iter();
        brokers.any(|it| it.broker_name == queues.broker_name && master_of(it).is_some())
    })
}

impl GrpcSession {
    /// The broker group of this process with this name. Without a name, the first.
    fn own_broker(&self, name: &str) -> Option<BrokerHandle> {
        let names = self.own_names.borrow();
        let number = names
            .iter()
            .position(|it| **it == *name || name.is_empty())?;
        let name = self
            .proxy
            .directory
            .as_ref()
            .map(|_| Rc::clone(&names[number]));
        Some(BrokerHandle::own(&self.link, name, number as u8))
    }

    fn is_own(&self, name: &str) -> bool {
        self.own_names.borrow().iter().any(|it| **it == *name)
    }

    /// The broker with this name. Without a name, the first.
    pub async fn broker(&self, caller: &CallMetadata, name: &str) -> Result<BrokerHandle, Status> {
        if let Some(own) = self.own_broker(name) {
            return Ok(own);
        }
        if self.proxy.directory.is_none() || name.is_empty() {
            return Box::pin(self.find_broker(caller, name)).await;
        }
        let remote = self.brokers.link(name)?;
        BrokerHandle::remote(&remote, caller, &self.proxy).await
    }

    async fn find_broker(&self, caller: &CallMetadata, name: &str) -> Result<BrokerHandle, Status> {
        if self.proxy.directory.is_some() {
            return self.numbered_broker(caller, 0).await;
        }
        self.describe_own(caller, None, None).await?;
        let missing = || Status::new(code::BAD_REQUEST, "the request names an unknown broker");
        self.own_broker(name).ok_or_else(missing)
    }

    /// For a receipt or a transaction id without a name. Before routes had all brokers, a separate proxy had only the
    /// groups of the first.
    pub async fn numbered_broker(
        &self,
        caller: &CallMetadata,
        number: u8,
    ) -> Result<BrokerHandle, Status> {
        let directory = self.proxy.directory.as_ref();
        let Some(directory) = directory.filter(|_| self.own_names.borrow().is_empty()) else {
            return Ok(BrokerHandle::own(&self.link, None, number));
        };
        let listed = directory.brokers(Freshness::Cached).await?;
        let name = listed.broker_addr_table.keys().nth(number.into());
        let remote = self.brokers.link(name.ok_or_else(no_broker)?)?;
        BrokerHandle::remote(&remote, caller, &self.proxy).await
    }

    async fn describe_own(
        &self,
        caller: &CallMetadata,
        topic: Option<&str>,
        group: Option<&str>,
    ) -> Result<GrpcDescription, Status> {
        let own = BrokerHandle::own(&self.link, None, 0);
        let description = own.describe(caller, topic, group).await?;
        // The name of a slave stands for its master.
        let has_master = description.is_slave && self.proxy.directory.is_some();
        let names = description.broker_names.iter().filter(|_| !has_master);
        self.own_names
            .replace(names.map(|it| it.as_str().into()).collect());
        let master_name = description.broker_names.first().filter(|_| has_master);
        self.master_name.replace(master_name.cloned());
        Ok(description)
    }

    /// On a slave, the endpoint of its master's proxy, as in Apache's routes. The clients then need no slave to send
    /// and receive. `None` while the master does not answer, or if it has no proxy.
    pub async fn proxy_of_master(&self) -> Option<Endpoints> {
        let name = self.master_name.borrow().clone()?;
        if !self.brokers.is_responsive(&name).await {
            return None;
        }
        let remote = self.brokers.link(&name).ok()?;
        let greeted = remote.greeted()?;
        let (host, _) = greeted.master.as_ref()?.rsplit_once(':')?;
        Some(endpoint(host.trim_matches(['[', ']']), greeted.proxy_port?))
    }

    /// Checks the credentials, and describes a topic with the queues of all its brokers, and a group.
    pub async fn describe(
        &self,
        caller: &CallMetadata,
        topic: Option<&str>,
        group: Option<&str>,
    ) -> Result<GrpcDescription, Status> {
        self.describe_near(topic, caller, topic, group).await
    }

    /// Asks a broker of the topic `near`, because the others may lack the group.
    pub async fn describe_near(
        &self,
        near: Option<&str>,
        caller: &CallMetadata,
        topic: Option<&str>,
        group: Option<&str>,
    ) -> Result<GrpcDescription, Status> {
        let is_login = topic.is_none() && group.is_none() && !self.proxy.settings.is_separate;
        let Some(directory) = self.proxy.directory.as_ref().filter(|_| !is_login) else {
            return self.describe_own(caller, topic, group).await;
        };
        let route = match near {
            Some(near) => directory.route(near, Freshness::Recent).await,
            None => Err(no_broker()),
        };
        let queues = Vec::from_iter(route.iter().flat_map(|it| served(it)).cloned());
        let (own, others): (Vec<_>, Vec<_>) = queues
            .into_iter()
            .partition(|it| self.is_own(&it.broker_name));
        let has_own = !self.own_names.borrow().is_empty();
        // A new topic of this process is not in the route yet.
        if has_own && (topic.is_some() || !own.is_empty() || others.is_empty()) {
            match self.describe_own(caller, topic, group).await {
                Ok(mut description) if topic.is_some() && !others.is_empty() => {
                    let queues = &mut description.queues;
                    queues.extend(others);
                    queues.sort_by(|one, other| one.broker_name.cmp(&other.broker_name));
                    return Ok(description);
                }
                Err(refusal) if refusal.code == code::TOPIC_NOT_FOUND && !others.is_empty() => {}
                described => return described,
            }
        }
        let mut names = Vec::from_iter(others.iter().map(|it| it.broker_name.clone()));
        if topic.is_some() {
            route?;
        } else if names.is_empty() {
            names = self.listed_brokers().await?;
        }
        self.brokers.sort(&mut names);
        let attempts = names.iter().map(|name| async move {
            let broker = self.broker(caller, name).await?;
            broker.describe(caller, topic, group).await
        });
        Ok(GrpcDescription {
            queues: others,
            ..first_answer(attempts).await?
        })
    }

    async fn listed_brokers(&self) -> Result<Vec<String>, Status> {
        let directory = self.proxy.directory.as_ref().ok_or_else(no_broker)?;
        let listed = directory.brokers(Freshness::Cached).await?;
        Ok(listed.broker_addr_table.keys().cloned().collect())
    }

    /// The broker of a message, and its queue unless the broker chooses that. A message group has one queue, also
    /// while that is down. Other messages take turns, among the brokers that answer.
    pub async fn place(
        &self,
        caller: &CallMetadata,
        message: &OutgoingMessage<'_>,
        turn: u16,
    ) -> Result<(BrokerHandle, Option<i32>), Status> {
        let Some(directory) = &self.proxy.directory else {
            return Ok((BrokerHandle::own(&self.link, None, 0), None));
        };
        let own = self.own_broker("");
        let route = match (&own, directory.known_failure(message.topic)) {
            (Some(_), Some(failure)) => Err(failure),
            _ => directory.route(message.topic, Freshness::Cached).await,
        };
        let has_others =
            |route: &TopicRouteData| served(route).any(|it| !self.is_own(&it.broker_name));
        let route = match (own, route) {
            (Some(own), route) if !route.as_ref().is_ok_and(|it| has_others(it)) => {
                return Ok((own, None));
            }
            (_, route) => route?,
        };
        let writable = served(&route).map(|it| (&it.broker_name, open_queues(it).1.max(0) as u32));
        let writable = writable.filter(|(_, count)| *count > 0);
        let count = writable
            .clone()
            .fold(0, |sum: u32, it| sum.saturating_add(it.1));
        if count == 0 && served(&route).next().is_none() {
            return Err(no_broker());
        }
        let mut queue = match message.order_hash {
            Some(hash) => consistent_hash(hash, count),
            None => u32::from(turn) % count.max(1),
        };
        let skipped = writable
            .clone()
            .take_while(|(_, count)| queue.checked_sub(*count).map(|rest| queue = rest).is_some());
        let skipped = skipped.count();
        let mut in_turn = writable.clone().skip(skipped).chain(writable.take(skipped));
        let Some(mut chosen) = in_turn.next() else {
            let message = format!(
                "no writable queue: sending to topic[{}] is forbidden",
                message.topic
            );
            return Err(Status::new(code::FORBIDDEN, message));
        };
        if message.order_hash.is_none() && chosen.1 < count {
            for other in [chosen].into_iter().chain(in_turn) {
                if self.is_own(other.0) || self.brokers.is_responsive(other.0).await {
                    chosen = other;
                    break;
                }
            }
        }
        let broker = self.broker(caller, chosen.0).await?;
        Ok((broker, Some((queue % chosen.1) as i32)))
    }

    /// Whether the broker of this process decides about a topic, and the other brokers that have it.
    pub async fn brokers_of(&self, topic: &str) -> (bool, Vec<String>) {
        let route = match &self.proxy.directory {
            Some(directory) => directory.route(topic, Freshness::Cached).await.ok(),
            None => None,
        };
        let names = route.iter().flat_map(|it| served(it));
        let names = names.map(|it| it.broker_name.clone());
        let (own, others): (Vec<_>, Vec<_>) = names.partition(|name| self.is_own(name));
        let is_only = others.is_empty() && !self.own_names.borrow().is_empty();
        (is_only || !own.is_empty(), others)
    }

    /// The brokers of other processes that have any of these topics, or to which the client is connected.
    pub async fn other_brokers(&self, topics: &[String]) -> BTreeSet<String> {
        let mut names = BTreeSet::from_iter(self.brokers.open().iter().map(|it| it.0.to_string()));
        if let Some(directory) = &self.proxy.directory {
            let routes = topics
                .iter()
                .map(|it| directory.route(it, Freshness::Cached));
            for route in join_all(routes).await.into_iter().flatten() {
                names.extend(served(&route).map(|it| it.broker_name.clone()));
            }
        }
        names.retain(|name| !self.is_own(name));
        names
    }

    /// Sends a request to several brokers, each as soon as it is dialled. The first answer counts. Succeeds if there
    /// is no broker.
    pub async fn ask_all(
        self: &Rc<Self>,
        names: BTreeSet<String>,
        caller: &Rc<CallMetadata>,
        ask: impl Fn(&BrokerHandle, &CallMetadata) -> AwaitedAnswer + 'static,
    ) -> Result<(), Status> {
        let (ask, (results, mut received)) = (Rc::new(ask), mpsc::unbounded_channel());
        for name in names {
            let (session, caller) = (Rc::clone(self), Rc::clone(caller));
            let (ask, results, slot) = (Rc::clone(&ask), results.clone(), caller.slot.hold());
            tokio::task::spawn_local(async move {
                let asked = session.broker(&caller, &name).await;
                let asked = asked.map(|broker| ask(&broker, &caller));
                drop((slot, ask));
                let result = async { asked?.success(&[]).await.map(drop) };
                // Fails after the first answer.
                let _ = results.send(result.await);
            });
        }
        drop(results);
        let mut last = Ok(());
        while let Some(result) = received.recv().await {
            last = result;
            if !last.as_ref().is_err_and(is_outage) {
                break;
            }
        }
        last
    }
}
