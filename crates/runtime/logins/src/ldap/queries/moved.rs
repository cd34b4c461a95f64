//! The state of a [`QueryDecider`], for the node that serves its connection from now on.
//!
//! It has the user's entry, and the facts that are remembered, each with its age. It has the user's password only if
//! queries are made as the user. That node has seen the password before, because it has the client's socket.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use broker::bytes::{ByteReader, ByteWriter, Undecodable};
use config::logins::ldap::{LdapDn, SearchScope};

use super::{DirectoryFact, FACTS_MAX, FactLookup, QueryDecider, QueryVerdict};
use crate::Secret;
use crate::ldap::LdapDirectory;
use crate::ldap::connection::BindCredentials;
use crate::ldap::dn::ComparableDn;
use crate::ldap::user::DirectoryUser;

/// Further facts are left out, and are read again when they are needed.
const FACT_BYTES_MAX: usize = 64 << 10;
const DAMAGED: Undecodable = Undecodable("state of a directory's user");

/// Their places are sent between nodes.
const SCOPES: [SearchScope; 2] = [SearchScope::Subtree, SearchScope::One];
const VERDICTS: [QueryVerdict; 4] = [
    QueryVerdict::Yes,
    QueryVerdict::No,
    QueryVerdict::Undefined,
    QueryVerdict::Aborted,
];

impl QueryDecider {
    pub(super) fn encode(&self) -> Vec<u8> {
        let (user, mut out) = (&self.user, Vec::new());
        put_age(self.admitted, &mut out);
        out.put_str(&user.name);
        out.put_str(user.dn.as_str());
        out.put_flag(user.has_entry);
        out.put_option(user.credentials.as_ref(), |out, credentials| {
            out.put_str(credentials.name().as_str());
            out.put_bytes(credentials.password().reveal());
        });
        let facts = self.facts.lock().unwrap_or_else(PoisonError::into_inner);
        let end_max = out.len() + FACT_BYTES_MAX;
        for (read_at, lookup, fact) in facts.iter() {
            let start = out.len();
            put_age(*read_at, &mut out);
            lookup.encode(&mut out);
            fact.encode(&mut out);
            if out.len() > end_max {
                out.truncate(start);
            }
        }
        out
    }

    pub(in crate::ldap) fn decode(
        directory: &Arc<LdapDirectory>,
        state: &[u8],
    ) -> Result<QueryDecider, Undecodable> {
        let reader = &mut ByteReader::new(state);
        let admitted = time_ago(reader)?;
        let credentials = |it: &mut ByteReader<'_>| {
            let credentials = BindCredentials::new(dn(it)?, &Secret::new(it.bytes()?));
            Ok(directory
                .gates
                .guarded_since(credentials.ok_or(DAMAGED)?, admitted))
        };
        let user = DirectoryUser {
            name: reader.str()?.into(),
            dn: dn(reader)?,
            has_entry: reader.flag()?,
            credentials: reader.option(credentials)?,
        };
        let mut facts = VecDeque::new();
        while !reader.is_empty() && facts.len() < FACTS_MAX {
            let read_at = time_ago(reader)?;
            let (lookup, fact) = (FactLookup::decode(reader)?, DirectoryFact::decode(reader)?);
            facts.push_back((read_at, lookup, Arc::new(fact)));
        }
        Ok(QueryDecider {
            directory: Arc::clone(directory),
            user,
            admitted,
            facts: Mutex::new(facts),
        })
    }
}

impl FactLookup {
    fn encode(&self, out: &mut Vec<u8>) {
        let mut put = |tag, texts: &[&str]| {
            out.put_u8(tag);
            texts.iter().for_each(|text| out.put_str(text));
        };
        match self {
            FactLookup::Exists(entry) => put(0, &[entry.as_str()]),
            FactLookup::Lists(group, attribute) => put(1, &[group.as_str(), attribute]),
            FactLookup::Attribute(entry, attribute) => put(2, &[entry.as_str(), attribute]),
            FactLookup::Nested(attribute, scope) => {
                put(3, &[attribute]);
                put_place(&SCOPES, scope, out);
            }
        }
    }

    fn decode(reader: &mut ByteReader<'_>) -> Result<FactLookup, Undecodable> {
        Ok(match reader.u8()? {
            0 => FactLookup::Exists(dn(reader)?),
            1 => FactLookup::Lists(dn(reader)?, reader.str()?.into()),
            2 => FactLookup::Attribute(dn(reader)?, reader.str()?.into()),
            3 => FactLookup::Nested(reader.str()?.into(), at_place(&SCOPES, reader)?),
            _ => return Err(DAMAGED),
        })
    }
}

impl DirectoryFact {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            DirectoryFact::Holds(verdict) => {
                out.put_u8(0);
                put_place(&VERDICTS, verdict, out);
            }
            DirectoryFact::Groups(groups) => {
                out.put_u8(1);
                out.put_number(groups.len() as u64);
                groups.iter().for_each(|group| group.encode(out));
            }
            DirectoryFact::Values(values) => {
                out.put_u8(2);
                out.put_number(values.len() as u64);
                values.iter().for_each(|value| out.put_str(value));
            }
        }
    }

    fn decode(reader: &mut ByteReader<'_>) -> Result<DirectoryFact, Undecodable> {
        match reader.u8()? {
            0 => at_place(&VERDICTS, reader).map(DirectoryFact::Holds),
            1 => {
                let groups = (0..reader.count()?).map(|_| ComparableDn::decode(reader));
                groups.collect::<Result<_, _>>().map(DirectoryFact::Groups)
            }
            2 => {
                let values = (0..reader.count()?).map(|_| reader.str().map(String::from));
                values.collect::<Result<_, _>>().map(DirectoryFact::Values)
            }
            _ => Err(DAMAGED),
        }
    }
}

/// The node that has sent it has escaped the client's text.
fn dn(reader: &mut ByteReader<'_>) -> Result<LdapDn, Undecodable> {
    Ok(LdapDn::trusted(reader.str()?.into()))
}

fn put_age(time: Instant, out: &mut Vec<u8>) {
    out.put_number(time.elapsed().as_micros() as u64);
}

fn time_ago(reader: &mut ByteReader<'_>) -> Result<Instant, Undecodable> {
    let age = Duration::from_micros(reader.number()?);
    Instant::now().checked_sub(age).ok_or(DAMAGED)
}

fn put_place<T: PartialEq>(all: &[T], value: &T, out: &mut Vec<u8>) {
    let place = all.iter().position(|it| it == value);
    out.put_u8(place.expect("the list has all values") as u8);
}

fn at_place<T: Copy>(all: &[T], reader: &mut ByteReader<'_>) -> Result<T, Undecodable> {
    all.get(usize::from(reader.u8()?)).copied().ok_or(DAMAGED)
}
