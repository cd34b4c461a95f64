//! Asks other nodes.

use std::thread;

use links::{LinkError, LinkErrorKind, LinkIdentity, LinkStream};

use crate::error::JoinObstacle;
use crate::joiner::JoinSettings;
use crate::message::{ANSWER_BYTES_MAX, JoinAnswer, JoinRequest, NODES_MAX, NodeIntroduction};
use crate::node::{ClusterView, LocalStanding};

/// A connection for requests. The texts of its errors begin with the other node's name.
pub(crate) struct JoinConnection {
    name: String,
    stream: LinkStream,
}

impl JoinConnection {
    pub fn dial(settings: &JoinSettings, name: &str) -> Result<JoinConnection, JoinObstacle> {
        // A member that joins anew must not appear under its old identity.
        let identity = LinkIdentity::outsider(&settings.name);
        let timeout = settings.request_timeout();
        let stream = LinkStream::dial(name, &settings.secret, &identity, timeout);
        Ok(JoinConnection {
            name: name.to_owned(),
            stream: stream.map_err(|error| link_failed(name, &error))?,
        })
    }

    /// A refusal is an error.
    pub fn ask(&mut self, request: &JoinRequest) -> Result<JoinAnswer, JoinObstacle> {
        match self.exchange(request)? {
            JoinAnswer::Refused(why) => Err(JoinObstacle::Passing(format!(
                "{} refuses: {why}",
                self.name
            ))),
            answer => Ok(answer),
        }
    }

    pub fn exchange(&mut self, request: &JoinRequest) -> Result<JoinAnswer, JoinObstacle> {
        let name = &self.name;
        let sent = self.stream.send(&request.encode());
        let bytes = sent.and_then(|()| self.stream.receive(ANSWER_BYTES_MAX));
        let answer = JoinAnswer::decode(&bytes.map_err(|error| link_failed(name, &error))?);
        answer.map_err(|bad| self.bad_answer(&bad.to_string()))
    }

    pub fn unexpected(&self) -> JoinObstacle {
        self.bad_answer("it does not fit the request")
    }

    fn bad_answer(&self, why: &str) -> JoinObstacle {
        JoinObstacle::Alarm(format!(
            "{} sent a bad answer ({why}); check that all nodes run the same version",
            self.name
        ))
    }
}

fn link_failed(name: &str, error: &LinkError) -> JoinObstacle {
    match error.kind {
        LinkErrorKind::Unreachable | LinkErrorKind::Lost | LinkErrorKind::Busy => {
            JoinObstacle::Passing(format!("{name} does not answer ({error})"))
        }
        _ => JoinObstacle::Alarm(format!("{name} cannot be asked ({error})")),
    }
}

/// What a node has said about itself, or why it has not.
#[derive(Clone, Debug)]
pub(crate) struct AskedNode {
    /// The name that was dialled.
    pub name: String,
    pub answer: Result<NodeIntroduction, JoinObstacle>,
}

impl AskedNode {
    /// `None`: it is silent, or belongs to no cluster.
    pub fn view(&self) -> Option<&ClusterView> {
        match &self.answer.as_ref().ok()?.standing {
            LocalStanding::Member(view) => Some(view),
            LocalStanding::Alone { .. } => None,
        }
    }

    pub fn leads(&self) -> bool {
        let name = self.answer.as_ref().ok().map(|answer| &answer.name);
        self.view().is_some_and(|view| view.leader.as_ref() == name)
    }
}

/// Asks every listed node but this one, then the further members that they name.
pub(crate) fn ask_all(settings: &JoinSettings) -> Vec<AskedNode> {
    let mut seen = vec![settings.name.clone()];
    let mut is_new = |name: &&String| {
        let is_new = !seen.contains(name);
        seen.extend(is_new.then(|| String::clone(name)));
        is_new
    };
    let listed: Vec<_> = settings.nodes.iter().filter(&mut is_new).collect();
    let mut asked = ask_at_once(settings, &listed);
    let views = asked.iter().filter_map(AskedNode::view);
    let named = views.flat_map(|view| {
        let members = view.members.iter().map(|member| &member.name);
        view.leader.iter().chain(members)
    });
    let named: Vec<_> = named.filter(is_new).take(NODES_MAX).collect();
    let further = ask_at_once(settings, &named);
    asked.extend(further);
    asked
}

/// Each silent node takes a whole time-out, so each gets a thread.
pub(crate) fn ask_at_once(settings: &JoinSettings, names: &[&String]) -> Vec<AskedNode> {
    thread::scope(|scope| {
        let spawn = |name| {
            let builder = thread::Builder::new().name("join-ask".to_owned());
            builder.spawn_scoped(scope, move || introduction(settings, name))
        };
        let threads: Vec<_> = names.iter().map(|name| spawn(name.as_str())).collect();
        let answers = names.iter().zip(threads).map(|(name, thread)| AskedNode {
            name: String::clone(name),
            answer: match thread {
                Ok(thread) => thread.join().expect("asking does not panic"),
                Err(_) => introduction(settings, name),
            },
        });
        answers.collect()
    })
}

pub(crate) fn introduction(
    settings: &JoinSettings,
    name: &str,
) -> Result<NodeIntroduction, JoinObstacle> {
    let mut connection = JoinConnection::dial(settings, name)?;
    match connection.ask(&JoinRequest::Introduce)? {
        JoinAnswer::Introduction(introduction) => Ok(introduction),
        _ => Err(connection.unexpected()),
    }
}
