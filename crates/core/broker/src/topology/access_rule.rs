//! Access rules: a part of a permission that allows or denies operations on partitioned addresses and
//! consumer groups by name. Front ends ask the rules before the patterns.
//!
//! Of the rules that match, one decides: that of the first layer, then one for a single kind, then an
//! exact name before a longer prefix before a shorter one, then one that denies.

use std::cmp::Reverse;
use std::net::IpAddr;
use std::sync::Arc;

use crate::bytes::{ByteReader, ByteWriter, Undecodable};

/// The rules of one permission. A decision looks at all of them.
pub const ACCESS_RULES_MAX: usize = 2048;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AccessRule {
    pub layer: AccessLayer,
    /// `None`: both kinds.
    pub kind: Option<RuledKind>,
    pub name: Arc<str>,
    pub is_prefix: bool,
    pub operations: Vec<RuledOperation>,
    /// The rule is for clients in one of these networks. Empty: for all clients.
    pub sources: Vec<SourceNetwork>,
    pub allows: bool,
}

/// In the order of precedence. The numbers are stored, like those of the next two types.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum AccessLayer {
    /// Only while the user is an administrator.
    Administrator = 0,
    Custom = 1,
    Default = 2,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum RuledKind {
    Address = 0,
    Group = 1,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RuledOperation {
    All = 0,
    Publish = 1,
    Consume = 2,
    Create = 3,
    Update = 4,
    Delete = 5,
    Inspect = 6,
    List = 7,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SourceNetwork {
    pub address: IpAddr,
    /// The length of the prefix. `None`: one address.
    pub bits: Option<u8>,
}

/// What a user wants to do.
#[derive(Clone, Copy, Debug)]
pub struct RuledRequest<'a> {
    pub kind: RuledKind,
    pub name: &'a str,
    /// A rule for any of them matches.
    pub operations: &'a [RuledOperation],
    /// If it is unknown, rules for some networks match if they deny.
    pub source: Option<IpAddr>,
    pub is_administrator: bool,
}

impl RuledRequest<'_> {
    /// The rule that decides, if any matches.
    pub fn deciding<'r>(&self, rules: &'r [AccessRule]) -> Option<&'r AccessRule> {
        let matching = rules.iter().filter(|rule| self.is_matched_by(rule));
        matching.min_by_key(|rule| {
            let (is_general, length) = (rule.kind.is_none(), Reverse(rule.name.len()));
            (rule.layer, is_general, rule.is_prefix, length, rule.allows)
        })
    }

    fn is_matched_by(&self, rule: &AccessRule) -> bool {
        let has_name = match rule.is_prefix {
            true => self.name.starts_with(&*rule.name),
            false => *self.name == *rule.name,
        };
        let is_wanted =
            |one: &RuledOperation| *one == RuledOperation::All || self.operations.contains(one);
        let has_source = || match self.source {
            Some(source) => rule.sources.iter().any(|network| network.contains(source)),
            None => !rule.allows,
        };
        has_name
            && rule.kind.is_none_or(|kind| kind == self.kind)
            && (rule.layer != AccessLayer::Administrator || self.is_administrator)
            && rule.operations.iter().any(is_wanted)
            && (rule.sources.is_empty() || has_source())
    }
}

impl RuledOperation {
    /// These operations, with single ones in place of `All`. `List` follows from each of them.
    pub fn each_of(operations: &[RuledOperation]) -> Vec<RuledOperation> {
        use RuledOperation::{All, Consume, Create, Delete, Inspect, Publish, Update};
        if operations.contains(&All) {
            vec![Publish, Consume, Create, Update, Delete, Inspect]
        } else {
            operations.to_vec()
        }
    }
}

impl SourceNetwork {
    pub fn contains(self, address: IpAddr) -> bool {
        // An IPv4 address is compared in its IPv6 form, in which a network may be written, too.
        let wide = |address| match address {
            IpAddr::V4(address) => address.to_ipv6_mapped().to_bits(),
            IpAddr::V6(address) => address.to_bits(),
        };
        let is_v4 = |address: IpAddr| address.to_canonical().is_ipv4();
        let width: u32 = if self.address.is_ipv4() { 32 } else { 128 };
        let free = self
            .bits
            .map_or(0, |bits| width.saturating_sub(bits.into()));
        let difference = (wide(self.address) ^ wide(address)).checked_shr(free);
        is_v4(self.address) == is_v4(address) && difference.unwrap_or(0) == 0
    }

    fn put(self, out: &mut Vec<u8>) {
        match self.address {
            IpAddr::V4(address) => out.put_bytes(&address.octets()),
            IpAddr::V6(address) => out.put_bytes(&address.octets()),
        }
        out.put_option(self.bits, |out, bits| out.put_u8(bits));
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<SourceNetwork, Undecodable> {
        let octets = reader.bytes()?;
        let short = <[u8; 4]>::try_from(octets).map(IpAddr::from);
        let address = short.or_else(|_| <[u8; 16]>::try_from(octets).map(IpAddr::from));
        Ok(SourceNetwork {
            address: address.map_err(|_| Undecodable("source network"))?,
            bits: reader.option(|reader| reader.u8())?,
        })
    }
}

impl AccessRule {
    pub(super) fn put(&self, out: &mut Vec<u8>) {
        out.put_u8(self.layer as u8);
        out.put_option(self.kind, |out, kind| out.put_u8(kind as u8));
        out.put_str(&self.name);
        out.put_flag(self.is_prefix);
        out.put_number(self.operations.len() as u64);
        for operation in &self.operations {
            out.put_u8(*operation as u8);
        }
        out.put_number(self.sources.len() as u64);
        self.sources.iter().for_each(|source| source.put(out));
        out.put_flag(self.allows);
    }

    pub(super) fn read(reader: &mut ByteReader<'_>) -> Result<AccessRule, Undecodable> {
        use AccessLayer::{Administrator, Custom, Default};
        use RuledOperation::{All, Consume, Create, Delete, Inspect, List, Publish, Update};
        let operations = [All, Publish, Consume, Create, Update, Delete, Inspect, List];
        let kinds = [RuledKind::Address, RuledKind::Group];
        Ok(AccessRule {
            layer: one_of(reader, &[Administrator, Custom, Default])?,
            kind: reader.option(|reader| one_of(reader, &kinds))?,
            name: reader.str()?.into(),
            is_prefix: reader.flag()?,
            operations: (0..reader.count()?)
                .map(|_| one_of(reader, &operations))
                .collect::<Result<_, _>>()?,
            sources: (0..reader.count()?)
                .map(|_| SourceNetwork::read(reader))
                .collect::<Result<_, _>>()?,
            allows: reader.flag()?,
        })
    }
}

fn one_of<T: Copy>(reader: &mut ByteReader<'_>, values: &[T]) -> Result<T, Undecodable> {
    let value = values.get(usize::from(reader.u8()?));
    value.copied().ok_or(Undecodable("access rule"))
}
