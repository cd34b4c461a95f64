//! What a client has asked for, in terms that all protocols share.

pub const MAIN_VHOST: &str = "/";
/// It has the same names as the main one.
pub const OTHER_VHOST: &str = "other";
pub const VHOSTS: [&str; 2] = [MAIN_VHOST, OTHER_VHOST];
/// The exchange whose keys are the topics of JMS.
pub const TOPICS: &str = "amq.topic";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RightTo {
    Configure,
    Write,
    Read,
}

/// An object as a request names it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Named {
    Queue(String),
    /// Of JMS.
    Topic(String),
    TemporaryQueue(String),
    TemporaryTopic(String),
    /// Also a topic of RocketMQ. It has a key if the request has one.
    Exchange(String, Option<String>),
    Group(String),
}

impl Named {
    pub fn exchange(name: &str) -> Named {
        Named::Exchange(name.to_owned(), None)
    }

    pub fn keyed(exchange: &str, key: &str) -> Named {
        Named::Exchange(exchange.to_owned(), Some(key.to_owned()))
    }

    pub fn name(&self) -> &str {
        match self {
            Named::Queue(name)
            | Named::Topic(name)
            | Named::TemporaryQueue(name)
            | Named::TemporaryTopic(name)
            | Named::Exchange(name, _)
            | Named::Group(name) => name,
        }
    }

    /// The topic of JMS and MQTT that it stands for.
    pub fn topic(&self) -> Option<&str> {
        match self {
            Named::Topic(key) => Some(key),
            Named::Exchange(name, Some(key)) if name == TOPICS => Some(key),
            _ => None,
        }
    }

    pub fn is_temporary(&self) -> bool {
        matches!(self, Named::TemporaryQueue(_) | Named::TemporaryTopic(_))
    }

    pub fn is_wildcard(&self) -> bool {
        let mut words = self.name().split('.');
        words.any(|word| matches!(word, "*" | ">" | "#"))
    }
}

/// What a request may do by its nature, if its user has the rights for the objects.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Nature {
    /// Its deliveries can still be acknowledged after the rights are revoked.
    Subscribes,
    /// It asks for a temporary destination, or for a queue that the server names.
    MakesTemporary,
    /// It puts messages that exist, or replies of the broker, into a queue or topic.
    Copies,
    /// Its message waits for a commit.
    Prepares,
    Commits,
    /// Its message is due in a millisecond.
    Delays,
    /// Its work depends on all objects of a virtual host.
    Surveys,
    /// Only an administrator may ask for it.
    Administers,
    /// The answer has these prepared branches.
    ListsBranches(Vec<String>),
    /// The set of upstreams gets this queue of [`OTHER_VHOST`].
    OverridesUpstream(String),
    /// It has made a bridge, which the operator must delete at this path.
    LeavesBridge(String),
    /// A login of JMS, which is refused if another connection has this client id.
    ClaimsId(String),
    /// A CONNECT of MQTT, whose client id has the queue with this name.
    OpensSession(String),
    /// It asks for a clean start.
    DiscardsSession,
    /// Its message waits for the end of the connection.
    LeavesWill,
    /// It needs the right to read or to write this.
    Locates(Named),
}

/// One step of a client: a request, or a few that belong together.
#[derive(Clone, Debug)]
pub struct Attempt {
    pub kind: &'static str,
    /// For the reader of a failure.
    pub details: String,
    pub vhost: &'static str,
    pub is_accepted: bool,
    /// The manual's conditions for accepting it.
    pub needs: Vec<(RightTo, &'static str, Named)>,
    /// The mark in the body of its message, and the destinations.
    pub message: Option<(String, Vec<Named>)>,
    pub natures: Vec<Nature>,
}

impl Attempt {
    pub fn new(kind: &'static str, details: impl std::fmt::Debug, is_accepted: bool) -> Attempt {
        Attempt {
            kind,
            details: format!("{details:?}"),
            vhost: MAIN_VHOST,
            is_accepted,
            needs: Vec::new(),
            message: None,
            natures: Vec::new(),
        }
    }

    /// Also for the conditions so far.
    pub fn within(mut self, vhost: &'static str) -> Attempt {
        self.vhost = vhost;
        self.needs.iter_mut().for_each(|need| need.1 = vhost);
        self
    }

    /// Temporary destinations and wildcards have no condition: the judge looks at their effects.
    pub fn needs(mut self, verb: RightTo, objects: impl IntoIterator<Item = Named>) -> Attempt {
        for object in objects {
            if object.is_wildcard() {
                self.natures.push(Nature::Surveys);
            } else if !object.is_temporary() {
                self.needs.push((verb, self.vhost, object));
            }
        }
        self
    }

    pub fn sends(mut self, mark: String, to: Vec<Named>) -> Attempt {
        self.message = Some((mark, to.clone()));
        self.needs(RightTo::Write, to)
    }

    pub fn with(mut self, natures: impl IntoIterator<Item = Nature>) -> Attempt {
        self.natures.extend(natures);
        self
    }

    /// How often to ask whether its effects have ended. A random shovel can close a loop, in which messages circle
    /// until it is deleted.
    pub fn polls_max(&self) -> usize {
        let is_bridge = |it: &Nature| matches!(it, Nature::LeavesBridge(_));
        match self.is_accepted && self.natures.iter().any(is_bridge) {
            true => 2_000,
            false => usize::MAX,
        }
    }

    pub fn has(&self, nature: &Nature) -> bool {
        self.natures.contains(nature)
    }
}
