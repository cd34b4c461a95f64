//! Rights that come with a login: the scopes of a token, or the permissions of a directory's groups.

use std::fmt;
use std::sync::Arc;

use broker::bytes::{ByteReader, ByteWriter, Undecodable};
use broker::topology::{Action, Pattern};
use formats::mqtt::topics::TopicMapping;
use patterns::NamePattern;
use patterns::budget::StepBudget;

use super::GrantPattern;

/// The grants of one login.
pub const GRANTS_MAX: usize = 1024;
const VHOST_VARIABLE: &str = "{vhost}";
pub(crate) const CLIENT_ID_VARIABLE: &str = "{client_id}";
/// Their places are sent between nodes.
const ACTIONS: [Action; 3] = [Action::Configure, Action::Write, Action::Read];

/// One right for some queues and exchanges. It also admits the user to the virtual hosts that it matches.
#[derive(Clone, PartialEq, Debug)]
pub struct Grant {
    pub vhost: GrantPattern,
    pub action: Action,
    pub name: GrantPattern,
    /// The routing or binding keys of a topic exchange. `None` permits no key.
    pub key: Option<GrantPattern>,
}

/// A user may do what any of its grants permits. Clones share them.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Grants(Arc<[Grant]>);

/// The grants for one virtual host, with their variables replaced.
pub(crate) struct VhostGrants(Vec<Grant>);

impl Grants {
    /// # Errors
    /// There are more than [`GRANTS_MAX`].
    pub fn new(grants: Vec<Grant>) -> Result<Grants, &'static str> {
        match grants.len() <= GRANTS_MAX {
            true => Ok(Grants(grants.into())),
            false => Err("the user has more than 1024 grants"),
        }
    }

    pub fn everything() -> Grants {
        let all = |action| Grant {
            vhost: GrantPattern::any(),
            action,
            name: GrantPattern::any(),
            key: Some(GrantPattern::any()),
        };
        Grants(ACTIONS.map(all).into())
    }

    pub fn iter(&self) -> impl Iterator<Item = &Grant> {
        self.0.iter()
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.put_number(self.0.len() as u64);
        for grant in self.iter() {
            let place = ACTIONS.iter().position(|it| *it == grant.action);
            grant.vhost.encode(out);
            out.put_u8(place.expect("the list has all actions") as u8);
            grant.name.encode(out);
            out.put_option(grant.key.as_ref(), |out, key| key.encode(out));
        }
    }

    pub(crate) fn decode(reader: &mut ByteReader<'_>) -> Result<Grants, Undecodable> {
        const DAMAGED: Undecodable = Undecodable("grants");
        let count = Some(reader.count()?).filter(|it| *it <= GRANTS_MAX);
        let grants = (0..count.ok_or(DAMAGED)?).map(|_| {
            Ok(Grant {
                vhost: GrantPattern::decode(reader)?,
                action: *ACTIONS.get(usize::from(reader.u8()?)).ok_or(DAMAGED)?,
                name: GrantPattern::decode(reader)?,
                key: reader.option(GrantPattern::decode)?,
            })
        });
        grants.collect::<Result<_, _>>().map(Grants)
    }

    /// `device` has the id of an MQTT client, and how its topics become keys.
    pub(crate) fn in_vhost(
        &self,
        vhost: &str,
        device: Option<(&str, TopicMapping)>,
    ) -> VhostGrants {
        let expanded = |pattern: &GrantPattern, spell: &dyn Fn(&str) -> String| {
            let pattern = pattern.respelled(spell)?;
            let pattern = pattern.with_variable(VHOST_VARIABLE, &spell(vhost))?;
            match device {
                Some((id, _)) => pattern.with_variable(CLIENT_ID_VARIABLE, &spell(id)),
                None => Some(pattern),
            }
        };
        let in_key = |action: Action, name: &str| {
            let name = device.map_or_else(|| name.to_owned(), |it| it.1.name_in_key(name));
            match action {
                Action::Read => Pattern::without_wildcards(&name),
                Action::Write | Action::Configure => name,
            }
        };
        let mut budget = new_budget();
        let mut here = |grant: &Grant| {
            let hosts = grant.vhost.with_variable(VHOST_VARIABLE, vhost)?;
            hosts.matches(vhost, &mut budget).then_some(())?;
            Some(Grant {
                vhost: hosts,
                action: grant.action,
                name: expanded(&grant.name, &|name: &str| name.to_owned())?,
                key: (grant.key.as_ref())
                    .and_then(|key| expanded(key, &|name: &str| in_key(grant.action, name))),
            })
        };
        VhostGrants(self.iter().filter_map(&mut here).collect())
    }
}

/// All patterns of one check share the steps of one stored pattern.
fn new_budget() -> StepBudget {
    StepBudget::new(NamePattern::STEPS_MAX)
}

impl VhostGrants {
    pub fn admit(&self) -> bool {
        !self.0.is_empty()
    }

    pub fn permit(&self, action: Action, name: &str) -> bool {
        let mut budget = new_budget();
        self.of(action).any(|it| it.name.matches(name, &mut budget))
    }

    pub fn permit_key(&self, action: Action, exchange: &str, key: &str) -> bool {
        let mut budget = new_budget();
        self.of(action).any(|it| {
            it.name.matches(exchange, &mut budget)
                && (it.key.as_ref()).is_some_and(|keys| keys.matches(key, &mut budget))
        })
    }

    pub fn permit_every_key(&self, action: Action, exchange: &str) -> bool {
        let mut budget = new_budget();
        let mut open = self.of(action).filter(|it| it.has_every_key());
        open.any(|it| it.name.matches(exchange, &mut budget))
    }

    /// Whether the user has the right for all names that a regular expression matches.
    pub fn cover(&self, action: Action, regex: &str) -> bool {
        self.of(action).any(|it| it.name.covers(regex))
    }

    pub fn permit_every_name(&self, action: Action) -> bool {
        self.of(action).any(|it| it.name.is_any())
    }

    /// Whether the right for an exchange may hold for some of its keys only.
    pub fn limit_keys(&self) -> bool {
        [Action::Write, Action::Read].into_iter().any(|action| {
            let is_all = |it: &Grant| it.has_every_key() && it.name.is_any();
            !self.of(action).all(Grant::has_every_key) && !self.of(action).any(is_all)
        })
    }

    /// Whether a right to read has a pattern for keys, and none is for all keys of all exchanges.
    pub fn limit_read_keys(&self) -> bool {
        let is_limited = |it: &Grant| it.key.is_some() && !it.has_every_key();
        let is_all = |it: &Grant| it.has_every_key() && it.name.is_any();
        self.of(Action::Read).any(is_limited) && !self.of(Action::Read).any(is_all)
    }

    fn of(&self, action: Action) -> impl Iterator<Item = &Grant> {
        self.0.iter().filter(move |it| it.action == action)
    }
}

impl Grant {
    fn has_every_key(&self) -> bool {
        self.key.as_ref().is_some_and(GrantPattern::is_any)
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let action = format!("{:?}", self.action).to_lowercase();
        write!(f, "{action} {} in vhost {}", self.name, self.vhost)?;
        match &self.key {
            _ if self.action == Action::Configure || self.has_every_key() => Ok(()),
            Some(key) => write!(f, ", topics {key}"),
            None => f.write_str(", no topics"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grants(scopes: &[(Action, &str)]) -> Grants {
        let grant = |(action, scope): &(Action, &str)| {
            let mut parts = scope
                .split('/')
                .map(|it| GrantPattern::wildcard(it).unwrap());
            Grant {
                vhost: parts.next().unwrap(),
                action: *action,
                name: parts.next().unwrap(),
                key: parts.next(),
            }
        };
        Grants::new(scopes.iter().map(grant).collect()).unwrap()
    }

    /// As another node gets them.
    fn sent(grants: &Grants) -> Grants {
        let mut bytes = Vec::new();
        grants.encode(&mut bytes);
        for end in 0..bytes.len() {
            assert!(Grants::decode(&mut ByteReader::new(&bytes[..end])).is_err());
        }
        Grants::decode(&mut ByteReader::new(&bytes)).unwrap()
    }

    #[test]
    fn each_form_of_a_pattern_reaches_another_node_as_it_is() {
        let forms = [
            GrantPattern::any(),
            GrantPattern::exact("a*"),
            GrantPattern::wildcard("a*").unwrap(),
            GrantPattern::regex("a*b").unwrap(),
            GrantPattern::regex("").unwrap(),
        ];
        let all = (0..forms.len()).map(|at| Grant {
            vhost: forms[at].clone(),
            action: ACTIONS[at % ACTIONS.len()],
            name: forms[(at + 1) % forms.len()].clone(),
            key: forms.get(at + 2).cloned(),
        });
        let all = Grants::new(all.collect()).unwrap();
        assert_eq!(sent(&all), all);
    }

    #[test]
    fn a_name_in_a_key_is_spelled_as_in_a_topic_and_is_no_wildcard() {
        let reads = |name: &str, mapping: Option<TopicMapping>, key: &str| {
            let pattern = format!("users.{}.*", GrantPattern::wildcard_literal(name));
            let template = || GrantPattern::wildcard("users.{sub}.*");
            let values = vec![("{sub}".to_owned(), name.to_owned())];
            let keys = GrantPattern::wildcard(&pattern)
                .unwrap()
                .made_from(template, values);
            let grant = Grant {
                vhost: GrantPattern::any(),
                action: Action::Read,
                name: GrantPattern::any(),
                key: keys.ok(),
            };
            let sent = sent(&Grants::new(vec![grant]).unwrap());
            let here = sent.in_vhost("/", mapping.map(|it| ("c", it)));
            here.permit_key(Action::Read, "x", key)
        };
        let swap = Some(TopicMapping::Swap);
        assert!(
            reads("ann.lee", swap, "users.ann/lee.#") && !reads("ann.lee", swap, "users.ann.lee.#")
        );
        assert!(reads("ann.lee", None, "users.ann.lee.#"));
        assert!(!reads("*", None, "users.*.a") && !reads("+", swap, "users.*.a"));
    }

    #[test]
    fn a_key_needs_one_grant_for_its_vhost_its_exchange_and_itself() {
        let all = grants(&[
            (Action::Write, "shop/x/{vhost}.{client_id}.*"),
            (Action::Write, "shop/y"),
            (Action::Write, "lab/*/*"),
        ]);
        let shop = all.in_vhost("shop", Some(("c1", TopicMapping::Swap)));
        assert!(shop.admit() && shop.limit_keys());
        assert!(shop.permit(Action::Write, "y") && !shop.permit(Action::Read, "y"));
        assert!(shop.permit_key(Action::Write, "x", "shop.c1.a"));
        for (exchange, key) in [("x", "shop.c2.a"), ("y", "shop.c1.a"), ("y", ""), ("z", "")] {
            assert!(!shop.permit_key(Action::Write, exchange, key));
        }
        assert!(!shop.permit_every_key(Action::Write, "x"));
        assert!(!all.in_vhost("lab", None).limit_keys());
        assert!(!all.in_vhost("other", None).admit());
    }
}
