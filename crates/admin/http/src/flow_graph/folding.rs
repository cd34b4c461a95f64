//! Reduces a graph of any size to a picture.
//!
//! Each column keeps its busiest nodes. The others are folded into one node for each of the largest families, whose
//! names begin alike, and one for the rest. A large family leaves most single places to others.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use api::answer::{FlowEdge, FlowGraph, FlowNode, FlowNodeKind};
use api::bridge::BridgeState;

use crate::statistics::rates::rounded;

/// The columns.
pub(super) const ORIGINS: u8 = 0;
pub(super) const ROUTERS: u8 = 1;
pub(super) const STORES: u8 = 2;
pub(super) const DESTINATIONS: u8 = 3;

/// Folded families in a column.
const FAMILIES_MAX: usize = 4;
/// Fewer objects are no family.
const FAMILY_MIN: usize = 3;
/// The single nodes of a family that would fill its column.
const SINGLES_OF_FAMILY: usize = 2;
const EDGES_MAX: usize = 1000;
const KEYS_MAX: usize = 3;

/// What a request wants to see.
pub(super) struct GraphChoice<'a> {
    /// Single nodes in each column.
    pub limit: usize,
    /// Only the node with this id, and what is before and behind it.
    pub focus: Option<&'a str>,
    /// The same for the nodes whose names contain this.
    pub name: Option<&'a str>,
}

#[derive(Default)]
pub(super) struct WholeGraph {
    pub nodes: Vec<FlowNode>,
    by_id: HashMap<String, usize>,
    edges: BTreeMap<(usize, usize), GraphEdge>,
    hidden: Vec<usize>,
}

#[derive(Default)]
pub(super) struct GraphEdge {
    pub is_dead_letter: bool,
    pub is_alternate: bool,
    rate: Option<f64>,
    keys: Vec<String>,
}

/// A node without numbers. Its id is the prefix with the name.
pub(super) fn node(prefix: &str, kind: FlowNodeKind, column: u8, name: &str) -> FlowNode {
    FlowNode {
        id: format!("{prefix}:{name}"),
        kind,
        column,
        name: name.to_owned(),
        folded: None,
        detail: None,
        rate: 0.0,
        backlog: None,
        connections: None,
        bridge_kind: None,
        state: None,
    }
}

impl GraphEdge {
    pub fn add_rate(&mut self, rate: f64) {
        *self.rate.get_or_insert(0.0) += rate;
    }

    pub fn add_key(&mut self, key: &str) {
        if !key.is_empty() && self.keys.len() < KEYS_MAX && !self.keys.iter().any(|it| it == key) {
            self.keys.push(key.to_owned());
        }
    }
}

/// The name up to its first separator behind the text that is searched. Empty if it has none.
fn family<'n>(name: &'n str, searched: Option<&str>) -> &'n str {
    let searched = searched.filter(|text| name.starts_with(text));
    let skipped = searched.map_or(0, str::len);
    let end = name[skipped..].find(['.', '-', '_', ':', '/']);
    end.map_or("", |end| &name[..=skipped + end])
}

/// Numbers of one magnitude are equal, so that the choice does not change with each sample.
fn magnitude(number: f64) -> u32 {
    ((number * 10.0) as u64)
        .checked_ilog(4)
        .map_or(0, |log| log + 1)
}

impl WholeGraph {
    /// Returns the number of the node with this id, which may have been added before.
    pub fn add(&mut self, node: FlowNode) -> usize {
        *self.by_id.entry(node.id.clone()).or_insert_with(|| {
            self.nodes.push(node);
            self.nodes.len() - 1
        })
    }

    pub fn edge(&mut self, from: usize, to: usize) -> &mut GraphEdge {
        self.edges.entry((from, to)).or_default()
    }

    pub fn has_edge(&self, from: usize, to: usize) -> bool {
        self.edges.contains_key(&(from, to))
    }

    /// The only binding of a queue brings all its messages, and no way brings any to an idle queue.
    pub fn complete_rates(&mut self) {
        let mut ways = vec![0; self.nodes.len()];
        self.edges.keys().for_each(|(_, to)| ways[*to] += 1);
        for (&(from, to), edge) in &mut self.edges {
            let (is_bound, target) = (self.nodes[from].column == ROUTERS, &self.nodes[to]);
            if is_bound && target.column == STORES && ways[to] == 1 {
                edge.rate = Some(target.rate);
            } else if is_bound && target.column == STORES && target.rate == 0.0 {
                edge.rate.get_or_insert(0.0);
            }
        }
    }

    pub fn hide_unconnected(&mut self, is_needless: impl Fn(&FlowNode) -> bool) {
        let is_connected = self.connected();
        let all = 0..self.nodes.len();
        self.hidden =
            (all.filter(|at| !is_connected[*at] && is_needless(&self.nodes[*at]))).collect();
    }

    /// For each node, whether messages flow to or from it. Every queue of JMS has a way for dead letters.
    fn connected(&self) -> Vec<bool> {
        let mut is_connected = vec![false; self.nodes.len()];
        for (&(from, to), edge) in &self.edges {
            is_connected[from] |= !edge.is_dead_letter;
            is_connected[to] = true;
        }
        is_connected
    }

    /// For each node, whether the request names it. `None` if it names none.
    fn named(&self, choice: &GraphChoice<'_>) -> Option<Vec<bool>> {
        let text = choice.name.map(str::to_lowercase);
        let is_named = |node: &FlowNode| match (choice.focus, &text) {
            (Some(id), _) => node.id == id,
            (None, text) => (text.iter()).all(|text| node.name.to_lowercase().contains(text)),
        };
        (choice.focus.or(choice.name)).map(|_| self.nodes.iter().map(is_named).collect())
    }

    /// These nodes, those that their messages come from, and those that they go to.
    fn neighbourhood(&self, is_named: &[bool]) -> Vec<bool> {
        let mut is_near = is_named.to_vec();
        for is_forward in [true, false] {
            let mut next = vec![Vec::new(); self.nodes.len()];
            for &(from, to) in self.edges.keys() {
                let (from, to) = if is_forward { (from, to) } else { (to, from) };
                next[from].push(to);
            }
            let mut open = Vec::from_iter((0..is_named.len()).filter(|at| is_named[*at]));
            while let Some(at) = open.pop() {
                is_near[at] = true;
                open.append(&mut next[at]);
            }
        }
        is_near
    }

    pub fn fold(self, choice: &GraphChoice<'_>) -> FlowGraph {
        let (is_named, is_connected) = (self.named(choice), self.connected());
        let mut is_shown = match &is_named {
            Some(is_named) => self.neighbourhood(is_named),
            None => vec![true; self.nodes.len()],
        };
        self.hidden.iter().for_each(|at| is_shown[*at] = false);
        let mut picture = WholeGraph::default();
        let mut places = vec![None; self.nodes.len()];
        for column in ORIGINS..=DESTINATIONS {
            let all = 0..self.nodes.len();
            let all = all.filter(|at| is_shown[*at] && self.nodes[*at].column == column);
            let mut ranked = Vec::from_iter(all);
            ranked.sort_by_cached_key(|at| {
                let node = &self.nodes[*at];
                let is_named = is_named.as_ref().is_some_and(|it| it[*at]);
                let is_failing = node.state > Some(BridgeState::Starting);
                let numbers = [node.rate, node.backlog.unwrap_or(0) as f64].map(magnitude);
                let weight = numbers[0] + numbers[1] / 2;
                (
                    Reverse((is_named, is_failing, weight, is_connected[*at])),
                    &node.id,
                )
            });
            for (at, family) in self.families(&ranked, choice) {
                places[at] = Some(picture.place(&self.nodes[at], family));
            }
        }
        for ((from, to), edge) in self.edges {
            if let (Some(from), Some(to)) = (places[from], places[to]) {
                let is_first = !picture.has_edge(from, to);
                let merged = picture.edge(from, to);
                merged.is_dead_letter = edge.is_dead_letter && (is_first || merged.is_dead_letter);
                merged.is_alternate = edge.is_alternate && (is_first || merged.is_alternate);
                edge.rate.into_iter().for_each(|rate| merged.add_rate(rate));
                edge.keys.iter().for_each(|key| merged.add_key(key));
            }
        }
        picture.into_answer()
    }

    /// Each node of a column with the family into which it is folded, if it is. The busiest is the first.
    fn families(&self, ranked: &[usize], choice: &GraphChoice<'_>) -> Vec<(usize, Option<&str>)> {
        let family_of = |at: usize| family(&self.nodes[at].name, choice.name);
        let count = |nodes: &[usize]| {
            let mut sizes = BTreeMap::<&str, usize>::new();
            nodes
                .iter()
                .for_each(|at| *sizes.entry(family_of(*at)).or_default() += 1);
            sizes
        };
        let (sizes, mut taken) = (count(ranked), BTreeMap::<&str, usize>::new());
        let (mut singles, mut others) = (Vec::new(), Vec::new());
        for &at in ranked {
            let family = family_of(at);
            let taken = taken.entry(family).or_default();
            let is_large = !family.is_empty() && sizes[family] > choice.limit;
            if singles.len() < choice.limit && !(is_large && *taken >= SINGLES_OF_FAMILY) {
                *taken += 1;
                singles.push((at, None));
            } else {
                others.push(at);
            }
        }
        let mut largest = Vec::from_iter(count(&others));
        largest.retain(|(family, size)| !family.is_empty() && *size >= FAMILY_MIN);
        largest.sort_by_key(|(_, size)| Reverse(*size));
        largest.truncate(FAMILIES_MAX);
        let rest = others.len() - largest.iter().map(|(_, size)| size).sum::<usize>();
        singles.extend(others.into_iter().map(|at| {
            let own = largest.iter().find(|(family, _)| *family == family_of(at));
            // One object needs no more room than a node for it.
            (
                at,
                own.map(|(family, _)| *family).or((rest > 1).then_some("")),
            )
        }));
        singles
    }

    fn place(&mut self, single: &FlowNode, family: Option<&str>) -> usize {
        let Some(family) = family else {
            return self.add(single.clone());
        };
        let prefix = format!("folded:{}", single.column);
        let at = self.add(node(&prefix, single.kind, single.column, family));
        let folded = &mut self.nodes[at];
        *folded.folded.get_or_insert(0) += 1;
        folded.rate += single.rate;
        if let Some(backlog) = single.backlog {
            *folded.backlog.get_or_insert(0) += backlog;
        }
        at
    }

    fn into_answer(mut self) -> FlowGraph {
        let edges = self.edges.into_iter().filter(|((from, to), _)| from != to);
        let edges = edges.map(|((from, to), edge)| FlowEdge {
            from: self.nodes[from].id.clone(),
            to: self.nodes[to].id.clone(),
            is_dead_letter: edge.is_dead_letter,
            is_alternate: edge.is_alternate,
            rate: edge.rate.map(|rate| rounded(rate as f32)),
            keys: edge.keys,
        });
        let mut edges = Vec::from_iter(edges);
        edges.sort_by_key(|edge| Reverse(magnitude(edge.rate.unwrap_or_default())));
        let more_edges = edges.len().saturating_sub(EDGES_MAX);
        edges.truncate(EDGES_MAX);
        for node in &mut self.nodes {
            node.rate = rounded(node.rate as f32);
        }
        FlowGraph {
            nodes: self.nodes,
            edges,
            more_edges,
            ..FlowGraph::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two exchanges: one with 10,000 queues, of which one is busy, and one with two.
    fn picture(focus: Option<&str>, name: Option<&str>) -> FlowGraph {
        let mut graph = WholeGraph::default();
        let devices = (0..10_000).map(|number| ("fleet", format!("device.{number}")));
        let others = ["orders", "mails"].map(|queue| ("shop", queue.to_owned()));
        for (exchange, queue) in devices.chain(others) {
            let from = graph.add(node("exchange", FlowNodeKind::Exchange, ROUTERS, exchange));
            let to = graph.add(FlowNode {
                rate: if queue == "device.77" { 500.0 } else { 1.0 },
                ..node("queue", FlowNodeKind::Queue, STORES, &queue)
            });
            graph.edge(from, to).add_key(&queue);
        }
        graph.complete_rates();
        let limit = 5;
        graph.fold(&GraphChoice { limit, focus, name })
    }

    fn names(graph: &FlowGraph) -> String {
        let names = graph.nodes.iter().map(|node| match node.folded {
            Some(count) => format!("{}*{count}", node.name),
            None => node.name.clone(),
        });
        Vec::from_iter(names).join(" ")
    }

    #[test]
    fn a_large_family_is_folded_and_loses_no_message() {
        let graph = picture(None, None);
        assert_eq!(
            names(&graph),
            "fleet shop device.77 device.0 mails orders device.*9998"
        );
        let rates = graph.edges.iter().filter_map(|edge| edge.rate);
        assert_eq!(rates.sum::<f64>(), 500.0 + 10_001.0);
        assert!(graph.edges.iter().all(|edge| edge.keys.len() <= KEYS_MAX));
    }

    #[test]
    fn a_search_shows_what_is_before_and_behind() {
        for (focus, name, shown) in [
            (Some("queue:device.4321"), None, "fleet device.4321"),
            (Some("exchange:shop"), None, "shop mails orders"),
            (Some("queue:none"), None, ""),
            (None, Some("ORD"), "shop orders"),
            (
                None,
                Some("device."),
                "fleet device.77 device.0 device.1 device.10 device.100 *9995",
            ),
        ] {
            assert_eq!(names(&picture(focus, name)), shown);
        }
    }
}
