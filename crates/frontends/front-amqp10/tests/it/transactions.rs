//! Local transactions, on the links of both dialects.

use amqp10::{
    Attach, Coordinator, CoordinatorRequest, Declare, DeliveryState, Detach, Discharge,
    Disposition, Outcome, Performative, Role, TargetOrCoordinator, TransactionalState, Transfer,
    Value,
};
use jms::ActivemqSettings;
use testbed::amqp10_client::{Amqp10Peer, counts, credit, message, receiver, sender};
use testbed::harness::GatewayHarness;

use crate::activemq::{SENDER_ATTACHED, jms_node};

const COORDINATOR: u32 = 9;

/// A client with senders to `q` in ActiveMQ's dialect (0) and in RabbitMQ's (1), and its last transaction.
struct TransactedPeer {
    node: GatewayHarness,
    peer: Amqp10Peer,
    id: Vec<u8>,
}

impl TransactedPeer {
    fn new() -> TransactedPeer {
        let mut node = jms_node(ActivemqSettings::default());
        let mut peer = Amqp10Peer::open(&mut node);
        assert_eq!(peer.attach(&mut node, sender(0, "q")), SENDER_ATTACHED);
        peer.attach(&mut node, sender(1, "/queues/q"));
        let target = Some(TargetOrCoordinator::Coordinator(Coordinator::default()));
        peer.attach(
            &mut node,
            Attach {
                target,
                ..sender(COORDINATOR, "")
            },
        );
        TransactedPeer {
            node,
            peer,
            id: Vec::new(),
        }
    }

    fn request(&mut self, request: CoordinatorRequest<'_>) -> String {
        let (transfer, mut payload) = (self.peer.new_transfer(COORDINATOR), Vec::new());
        request.encode(&mut payload);
        self.peer.transfer(&mut self.node, transfer, &payload)
    }

    fn declare(&mut self) {
        self.request(CoordinatorRequest::Declare(Declare::default()));
        let Ok((Performative::Disposition(answer), _)) = Performative::decode(&self.peer.frames[0])
        else {
            panic!("no disposition");
        };
        let Some(Outcome::Declared(declared)) = answer.state.and_then(|state| state.outcome())
        else {
            panic!("not declared");
        };
        self.id = declared.txn_id.to_vec();
    }

    fn discharge(&mut self, fail: bool) -> String {
        let id = self.id.clone();
        self.request(CoordinatorRequest::Discharge(Discharge {
            txn_id: &id,
            fail: Some(fail),
        }))
    }

    fn send(&mut self, handle: u32, payload: &[u8]) -> String {
        let state = Some(DeliveryState::Transactional(TransactionalState {
            txn_id: &self.id,
            outcome: None,
        }));
        let transfer = Transfer {
            state,
            ..self.peer.new_transfer(handle)
        };
        self.peer.transfer(&mut self.node, transfer, payload)
    }

    fn accept(&mut self, first: u32) {
        let state = TransactionalState {
            txn_id: &self.id,
            outcome: Some(Outcome::Accepted),
        };
        let state = Some(DeliveryState::Transactional(state));
        let disposition = Disposition {
            role: Role::Receiver,
            first,
            settled: true,
            state,
            ..Disposition::default()
        };
        assert_eq!(
            self.peer
                .send(&mut self.node, Performative::Disposition(disposition)),
            ""
        );
    }
}

#[test]
fn messages_are_stored_at_the_commit() {
    let mut it = TransactedPeer::new();
    for (fail, stored) in [(true, 0), (false, 2)] {
        it.declare();
        for handle in [0, 1] {
            assert!(
                it.send(handle, &message("m"))
                    .ends_with("accepted in transaction")
            );
        }
        assert_eq!(counts(&it.node, "q"), (0, 0));
        assert!(it.discharge(fail).ends_with("accepted"));
        assert_eq!(counts(&it.node, "q"), (stored, 0));
    }
    assert!(
        it.discharge(false)
            .ends_with("rejected amqp:transaction:unknown-id")
    );
    assert!(
        it.send(0, &message("m"))
            .ends_with("rejected amqp:transaction:unknown-id")
    );
    let global = CoordinatorRequest::Declare(Declare {
        global_id: Value::Binary(b"xid"),
    });
    assert!(
        it.request(global)
            .ends_with("rejected amqp:not-implemented")
    );
}

#[test]
fn a_rejected_message_prevents_the_commit() {
    let mut it = TransactedPeer::new();
    it.declare();
    it.send(0, &message("m"));
    assert!(
        it.send(1, b"no message")
            .ends_with("rejected amqp:decode-error")
    );
    assert!(
        it.discharge(false)
            .ends_with("rejected amqp:transaction:rollback")
    );
    assert_eq!(counts(&it.node, "q"), (0, 0));
}

#[test]
fn a_delivery_returns_unless_its_outcome_is_committed() {
    let mut it = TransactedPeer::new();
    it.peer.publish(&mut it.node, 0, &["a", "b"]);
    it.peer.attach(&mut it.node, receiver(2, "q"));
    it.peer.flow(&mut it.node, credit(2, 0, 1));
    it.declare();
    it.accept(0);
    it.discharge(true);
    assert_eq!(
        it.peer.flow(&mut it.node, credit(2, 1, 2)),
        "transfer 2 a; transfer 2 b"
    );
    assert_eq!(
        amqp10::Message::scan(&it.peer.messages[1])
            .unwrap()
            .header
            .delivery_count,
        1
    );

    it.declare();
    it.accept(1);
    it.discharge(false);
    it.declare();
    it.accept(2);
    let detach = |handle| {
        Performative::Detach(Detach {
            handle,
            closed: true,
            error: None,
        })
    };
    it.peer.send(&mut it.node, detach(2));
    assert_eq!(counts(&it.node, "q"), (0, 1));
    it.peer.send(&mut it.node, detach(COORDINATOR));
    assert_eq!(counts(&it.node, "q"), (1, 0));
}
