use broker::topology::{TopologyFact, TopologyLimits, UserSpec};

use super::*;

const FLEET: usize = 2 * PORTION_MAX + 7;

/// Its stored hashes are any texts: the exchange computes no slow hash.
struct TestMember {
    exchange: ProofExchange,
    topology: Topology,
    applied: Index,
    now: Duration,
}

impl TestMember {
    /// It has applied the first `users` users.
    fn start(users: usize) -> TestMember {
        let mut member = TestMember {
            exchange: ProofExchange::new(Arc::new(PasswordChecker::new().unwrap())),
            topology: Topology::new(&[], |_| None, TopologyLimits::default()),
            applied: Index(0),
            now: Duration::ZERO,
        };
        (0..users).for_each(|user| member.set_password(user, "first"));
        member.tick(&[1]);
        member
    }

    /// All users have logged in here.
    fn leading(users: usize) -> TestMember {
        let member = TestMember::start(users);
        (0..users).for_each(|user| member.log_in(user));
        member
    }

    fn set_password(&mut self, user: usize, salt: &str) {
        let spec = UserSpec::configured(&format!("d{user}"), &format!("{salt}{user}"));
        self.topology.apply(&TopologyFact::UserSet(spec));
        self.applied.0 += 1;
    }

    fn log_in(&self, user: usize) {
        let user = self.topology.user(&format!("d{user}")).unwrap();
        let proof = PasswordProof::new(&user.name, &user.password_hash, b"sesame");
        self.exchange.passwords.right.insert(proof);
    }

    fn count(&self) -> usize {
        self.exchange.passwords.right.count()
    }

    /// Its peer has the number 1.
    fn tick(&mut self, partners: &[u64]) -> Option<Vec<u8>> {
        self.now += INTERVAL;
        let partners = partners.iter().copied();
        let mut requests = self.exchange.tick(partners, &self.topology, self.now);
        requests.pop().map(|(_, request)| request)
    }

    fn receive(&mut self, frame: &[u8]) -> Result<Option<Vec<u8>>, Undecodable> {
        assert!(ProofExchange::takes(frame));
        let own = AppliedUsers {
            topology: &self.topology,
            index: self.applied,
        };
        self.exchange.receive(1, frame, own)
    }

    /// One tick, and all that follows from it. Returns the number of portions.
    fn fetch_from(&mut self, peer: &mut TestMember) -> usize {
        let (mut request, mut portions) = (self.tick(&[1]), 0);
        while let Some(portion) = request.and_then(|it| peer.receive(&it).unwrap()) {
            request = self.receive(&portion).unwrap();
            portions += 1;
        }
        portions
    }
}

#[test]
fn a_member_fetches_each_proof_once_and_again_after_a_restart_of_either_side() {
    let (mut leader, mut follower) = (TestMember::leading(FLEET), TestMember::start(FLEET));
    assert_eq!([0; 2].map(|_| follower.fetch_from(&mut leader)), [3, 0]);
    let proofs = &follower.exchange.passwords.right;
    assert_eq!(proofs.check("first7", b"sesame"), Some(true));
    assert_eq!(proofs.check("first7", b"wrong"), Some(false));

    let mut restarted = TestMember::start(FLEET + 1);
    restarted.log_in(FLEET);
    restarted.fetch_from(&mut follower);
    follower.set_password(FLEET, "first");
    follower.fetch_from(&mut restarted);
    assert_eq!([restarted.count(), follower.count()], [FLEET + 1; 2]);
    restarted.fetch_from(&mut follower);
    assert_eq!(follower.fetch_from(&mut restarted), 0, "nothing circles");
}

#[test]
fn a_member_that_lags_gets_a_proof_when_it_has_the_user() {
    let (mut leader, mut follower) = (TestMember::leading(9), TestMember::start(5));
    follower.fetch_from(&mut leader);
    assert_eq!(follower.count(), 5);
    (5..9).for_each(|user| follower.set_password(user, "first"));
    follower.fetch_from(&mut leader);
    assert_eq!(follower.count(), 9);
}

#[test]
fn a_void_proof_is_neither_sent_nor_taken_nor_kept() {
    let (mut ahead, mut behind) = (TestMember::leading(FLEET), TestMember::start(FLEET));
    ahead.set_password(3, "second");
    behind.fetch_from(&mut ahead);
    assert_eq!(behind.count(), FLEET - 1);

    let name = format!("d{}", FLEET - 2).into();
    ahead.topology.apply(&TopologyFact::UserRemoved { name });
    ahead.applied.0 += 1;
    for _ in 0..FLEET.div_ceil(PORTION_MAX) {
        ahead.tick(&[1]);
    }
    assert_eq!(ahead.count(), FLEET - 2);
    assert_eq!([0; 2].map(|_| ahead.fetch_from(&mut behind)), [3, 0]);
    assert_eq!(ahead.count(), FLEET - 2);
}

#[test]
fn a_repeated_portion_causes_no_second_request() {
    let (mut leader, mut follower) = (TestMember::leading(FLEET), TestMember::start(FLEET));
    let request = follower.tick(&[1]).unwrap();
    let portion = leader.receive(&request).unwrap().unwrap();
    let asks = [0; 2].map(|_| follower.receive(&portion).unwrap().is_some());
    assert_eq!(asks, [true, false]);
}

#[test]
fn only_a_partner_is_answered_or_believed() {
    let (mut leader, mut follower) = (TestMember::leading(1), TestMember::start(1));
    let request = follower.tick(&[1]).unwrap();
    let portion = leader.receive(&request).unwrap().unwrap();
    for (member, frame) in [(&mut leader, request), (&mut follower, portion)] {
        assert_eq!(member.tick(&[]), None);
        assert_eq!(member.receive(&frame), Ok(None));
    }
    assert_eq!(follower.count(), 0);
}

#[test]
fn a_portion_that_is_cut_or_too_long_is_refused() {
    let (mut leader, mut follower) = (TestMember::leading(1), TestMember::start(1));
    let request = follower.tick(&[1]).unwrap();
    let portion = leader.receive(&request).unwrap().unwrap();
    // A serial number, the name `d0`, and two digests.
    let proof = &portion[portion.len() - 36..];
    let too_long = [&portion[..], &proof.repeat(PORTION_MAX)].concat();
    assert!(follower.receive(&portion[..portion.len() - 1]).is_err());
    assert_eq!(follower.count(), 0);
    let refusal = follower.receive(&too_long);
    assert_eq!(refusal, Err(Undecodable("portion of proofs")));
}
