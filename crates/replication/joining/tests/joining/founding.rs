//! Founding by list.

use links::LinkSecret;

use crate::node::{JoiningNode, listed};

/// `founder` founds, the others join, and all have its messages and their own identity.
fn form(nodes: &mut [JoiningNode; 3], founder: usize, messages: &[u8]) {
    assert!(nodes[founder].become_member());
    for at in (0..3).filter(|at| *at != founder) {
        assert!(!nodes[at].become_member());
    }
    let membership = nodes[founder].with(|state| state.membership.clone());
    assert_eq!(
        (membership.members.len(), membership.voters_awaited),
        (3, 3)
    );
    for node in nodes {
        let record = node.record().unwrap();
        let mut members = membership.members.iter();
        let member = members.find(|member| member.name == node.name()).unwrap();
        let expected = (membership.cluster, member.id, member.number.0, 1);
        assert_eq!(
            (record.cluster, record.id, record.number, record.term),
            expected
        );
        assert_eq!(node.messages(), messages);
    }
}

#[test]
fn the_first_of_three_empty_nodes_founds_in_every_start_order_once_all_answer() {
    for order in [
        [0, 1, 2],
        [0, 2, 1],
        [1, 0, 2],
        [1, 2, 0],
        [2, 0, 1],
        [2, 1, 0],
    ] {
        let mut nodes = listed::<3>();
        nodes[order[0]].start();
        nodes[order[1]].start();
        let absent = format!(
            "every listed node: {} does not answer",
            nodes[order[2]].name()
        );
        assert!(!nodes[order[0]].shows(&absent) && !nodes[order[1]].shows(&absent));
        nodes[order[2]].start();
        form(&mut nodes, 0, &[]);
    }
}

#[test]
fn the_node_with_data_founds_and_two_with_data_wait_for_an_operator() {
    let mut nodes = listed::<3>();
    nodes[1].start_with(|state| state.publish(&[1]));
    nodes[2].start_with(|state| state.publish(&[2]));
    nodes[0].start();
    let both = format!("has data: {}, {}", nodes[1].name(), nodes[2].name());
    assert!(nodes.iter().all(|node| node.shows(&both)));
    nodes[1].wipe();
    nodes[1].start();
    form(&mut nodes, 2, &[2]);
}

#[test]
fn a_node_that_gets_data_while_another_is_about_to_found_does_not_found_too() {
    let [mut a, mut b, mut c] = listed();
    [&mut a, &mut b, &mut c]
        .into_iter()
        .for_each(JoiningNode::start);
    a.wait_until_sought();
    assert!(c.stop().is_none());
    c.start_with(|state| state.publish(&[3]));
    c.shows(&format!("{}, which is about to found", a.name()));
    assert!(a.become_member());
    assert!(c.shows("has data of its own"));
    assert_eq!((c.record(), c.messages()), (None, vec![3]));
}

#[test]
fn a_founder_that_is_wiped_founds_again_only_if_nobody_has_joined() {
    let mut nodes = listed::<3>();
    nodes.iter_mut().for_each(JoiningNode::start);
    nodes[0].wait_until_sought();
    let [a, b, c] = &mut nodes;
    assert!(b.stop().is_none() && c.stop().is_none());
    assert!(a.become_member());
    let first = a.record().unwrap().cluster;
    a.wipe();
    [&mut *a, b, c].into_iter().for_each(JoiningNode::start);
    a.wait_until_sought();
    assert!(c.stop().is_none());
    assert!(a.become_member());
    assert_ne!(a.record().unwrap().cluster, first);

    // b is admitted, but has not installed its copy yet.
    b.wait_until_sought();
    a.wipe();
    a.start();
    c.start();
    a.shows(&format!("{}, which is about to found or join", b.name()));
    assert!(!b.become_member());
    a.shows("troika cluster take-over");
    c.shows("troika cluster take-over");
    assert_eq!((a.record(), c.record()), (None, None));
}

#[test]
fn a_differing_list_and_a_wrong_secret_are_alarms_until_they_are_corrected() {
    let mut nodes = listed::<3>();
    let right = nodes[2].settings.clone();
    nodes[2].settings.nodes.reverse();
    nodes.iter_mut().for_each(JoiningNode::start);
    assert!(nodes.iter().all(|node| node.shows("lists of nodes differ")));

    let mut stranger = nodes[0].newcomer();
    stranger.settings.secret = LinkSecret::parse(b"another secret, long enough").unwrap();
    stranger.start();
    assert!(stranger.shows("secret"));

    assert!(nodes[2].stop().is_none());
    nodes[2].settings = right;
    nodes[2].start();
    form(&mut nodes, 0, &[]);
}
