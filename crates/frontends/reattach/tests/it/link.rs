use std::time::Duration;

use broker::command_batch::{AckMode, Command, CommandBatch, Credit, PortableCommand};
use broker::declaration_series::{SeriesOutcome, SeriesStep};
use broker::event::{CommandAnswer, Delivery, Event};
use broker::id::{Durability, Index, NamespaceId, Position, SessionId, Token};
use broker::message_group::InMessageGroup;
use broker::refusal::Refusal;
use broker::topology::{QueueSpec, TopologyChange};
use broker::workers::{PublishNotes, Unstored};
use reattach::frame::{CoreNews, Frame, FrameForm, Step, ToCore, ToWorker};
use reattach::{LinkNotice, WorkerLink};

use crate::samples::*;

const NOW: Duration = Duration::ZERO;
const UNCONFIRMED: Token = Token(0);

fn tell(link: &mut WorkerLink, news: CoreNews<'_>) -> Vec<LinkNotice> {
    let changed = Index(0);
    link.receive(ToWorker { changed, news }.encode().into(), NOW);
    Vec::from_iter(std::iter::from_fn(|| link.next_notice(NOW)))
}

fn frames(link: &mut WorkerLink) -> Vec<Vec<u8>> {
    Vec::from_iter(link.take_frames(NOW).into_iter().map(Frame::into_bytes))
}

fn open(link: &mut WorkerLink, notes: PublishNotes) -> Vec<LinkNotice> {
    let registration = REGISTRATION;
    tell(
        link,
        CoreNews::Open {
            registration,
            notes,
        },
    )
}

fn events(events: Vec<Event>) -> CoreNews<'static> {
    CoreNews::Events {
        step: Step::default(),
        question: 0,
        committed: 0,
        events,
        records: Vec::new(),
        output: Vec::new(),
    }
}

fn registered() -> WorkerLink {
    let mut link = WorkerLink::new(1, (T, 3 * T), |token| token != UNCONFIRMED, empty_node());
    link.begin_trunk(FrameForm::Bytes, Vec::new());
    link.take_frames(NOW);
    open(&mut link, PublishNotes::default());
    link
}

fn send(link: &mut WorkerLink, command: Command) -> Vec<Vec<u8>> {
    let mut batch = CommandBatch::default();
    batch.push(SESSION, command);
    link.submit(batch);
    frames(link)
}

fn consuming(credit: u32, deliveries: impl Iterator<Item = Delivery>) -> WorkerLink {
    let mut link = registered();
    send(&mut link, attach(credit));
    let attached = Event::Done {
        session: SESSION,
        token: Token(1),
        result: Ok(CommandAnswer::Done),
    };
    let all = [attached].into_iter().chain(deliveries.map(Event::Deliver));
    tell(&mut link, events(all.collect()));
    link
}

/// Returns the frames behind the hello.
fn reattach(link: &mut WorkerLink) -> Vec<Vec<u8>> {
    link.lose_trunk(NOW);
    link.begin_trunk(FrameForm::Bytes, Vec::new());
    frames(link).split_off(1)
}

#[test]
fn publishes_are_answered_from_the_notes_or_sent_again_without_volatile_queues() {
    let (mut link, mut batch) = (registered(), CommandBatch::default());
    for token in 1..=3 {
        publish(
            &mut batch,
            token,
            &[LOGGED],
            format!("body {token}").as_bytes(),
        );
    }
    publish(&mut batch, 4, &[VOLATILE], b"");
    publish(&mut batch, 5, &[LOGGED, VOLATILE], b"");
    link.submit(batch);
    link.take_frames(NOW);
    // The first new lead ends before it has opened the trunk.
    reattach(&mut link);
    reattach(&mut link);
    let unstored = vec![(2, Unstored::Refused), (3, Unstored::Unroutable)];
    let notices = open(
        &mut link,
        PublishNotes {
            through: 3,
            unstored,
        },
    );
    let [LinkNotice::Events(answers)] = &notices[..] else {
        panic!("no answers");
    };
    let shown = answers.events().iter().map(|event| match event {
        Event::Stored { token, .. } => format!("{token} stored"),
        Event::Done {
            token,
            result: Err(_),
            ..
        } => format!("{token} refused"),
        Event::Unroutable { token, message, .. } => {
            let record = broker::event::Records::record(answers, *message).unwrap();
            format!(
                "{token} returns {}",
                String::from_utf8_lossy(&record[record.len() - 6..])
            )
        }
        other => format!("{other:?}"),
    });
    let expected = ["1 stored", "2 refused", "3 returns body 3", "4 stored"];
    assert_eq!(Vec::from_iter(shown), expected);
    let frames = frames(&mut link);
    let Ok(ToCore::Commands {
        numbered: 3,
        commands,
        ..
    }) = ToCore::decode(&frames[0])
    else {
        panic!("nothing is sent again");
    };
    assert!(matches!(
        commands[..],
        [(
            SESSION,
            PortableCommand::Publish {
                token: Some(Token(5)),
                logged: Some(_),
                volatile: None
            }
        )]
    ));
}

#[test]
fn a_large_table_is_sent_in_slices_without_the_deliveries_that_have_timed_out() {
    let mut link = consuming(20_000, (0..10_000).map(delivery));
    let overdue = Event::TimedOut {
        session: SESSION,
        consumer: CONSUMER,
        queue: LOGGED,
        positions: vec![Position(0)],
        timeout_ms: 1_000,
    };
    tell(&mut link, events(vec![overdue]));
    let (mut credits, mut positions, mut ends) = (Vec::new(), Vec::new(), Vec::new());
    for frame in reattach(&mut link) {
        let Ok(ToCore::Sessions {
            consumers,
            held,
            is_last,
            ..
        }) = ToCore::decode(&frame)
        else {
            panic!("no table");
        };
        credits.extend(consumers.iter().map(|it| it.options.credit));
        positions.extend(held.into_iter().flat_map(|(_, it)| it.positions));
        ends.push(is_last);
    }
    assert_eq!(
        (credits, ends),
        (vec![Credit::Set(0)], vec![false, false, true])
    );
    assert_eq!(positions, Vec::from_iter((1..10_000).map(Position)));
}

#[test]
fn a_held_message_of_a_group_leaves_its_session_in_doubt() {
    let grouped = Delivery {
        in_message_group: InMessageGroup::First,
        ..delivery(1)
    };
    let mut link = consuming(5, [delivery(0), grouped].into_iter());
    let frames = reattach(&mut link);
    assert!(matches!(
        link.next_notice(NOW),
        Some(LinkNotice::InDoubt(SESSION))
    ));
    assert!(
        matches!(ToCore::decode(&frames[0]), Ok(ToCore::Sessions { held, .. }) if held.is_empty())
    );
}

#[test]
fn a_drain_waits_for_a_purge_and_keeps_the_next_one() {
    let (token, queue) = (Token(1), LOGGED);
    let (mut link, purge) = (registered(), Command::Purge { token, queue });
    send(&mut link, purge.clone());
    tell(&mut link, CoreNews::Drain);
    assert!(send(&mut link, purge).is_empty());
    let (session, result) = (SESSION, Ok(CommandAnswer::Purged { messages: 0 }));
    tell(
        &mut link,
        events(vec![Event::Done {
            session,
            token,
            result,
        }]),
    );
    assert_eq!(frames(&mut link), [ToCore::Drained.encode()]);
    reattach(&mut link);
    assert!(open(&mut link, PublishNotes::default()).is_empty());
    assert_eq!(link.take_frames(NOW).len(), 1);
}

#[test]
fn a_series_of_declarations_is_repeated_until_it_is_answered() {
    let declared = TopologyChange::DeclareQueue(QueueSpec::new("q", Durability::Durable));
    let series = Command::DeclareSeries {
        token: Token(1),
        namespace: NamespaceId(1),
        steps: vec![
            SeriesStep::Change(declared.into()),
            SeriesStep::Status(LOGGED),
        ],
        creator: Some("ann".into()),
    };
    let mut link = registered();
    send(&mut link, series.clone());
    reattach(&mut link);
    assert!(open(&mut link, PublishNotes::default()).is_empty());
    let frames = frames(&mut link);
    let Ok(ToCore::Commands { commands, .. }) = ToCore::decode(&frames[0]) else {
        panic!("nothing is sent again");
    };
    assert!(matches!(&commands[..], [(SESSION, PortableCommand::Other(it))] if *it == series));
    let outcome = SeriesOutcome {
        executed: vec![Default::default()],
        refusal: Some(Refusal::LowMemory),
    };
    let answer = Event::Done {
        session: SESSION,
        token: Token(1),
        result: Ok(CommandAnswer::Series(outcome.into())),
    };
    let notices = tell(&mut link, events(vec![answer.clone()]));
    assert!(matches!(&notices[..], [LinkNotice::Events(it)] if it.events() == [answer]));
    reattach(&mut link);
    open(&mut link, PublishNotes::default());
    assert!(link.take_frames(NOW).is_empty());
}

#[test]
fn nothing_is_parsed_while_too_much_is_uncommitted() {
    let (mut link, mut batch) = (registered(), CommandBatch::default());
    (0..16).for_each(|token| publish(&mut batch, token, &[LOGGED], &vec![0; 1 << 20]));
    link.submit(batch);
    assert_eq!(link.take_frames(NOW).len(), 16);
    assert!(!link.may_parse(0));
    let mut news = events(Vec::new());
    if let CoreNews::Events { committed, .. } = &mut news {
        *committed = 1;
    }
    tell(&mut link, news);
    assert!(link.may_parse(0));
}

#[test]
fn a_worker_ends_without_a_lead_or_behind_it() {
    let reason_at_deadline = |link: &mut WorkerLink| {
        let deadline = link.deadline().unwrap();
        assert!(link.next_notice(deadline - T / 1_000).is_none());
        match link.next_notice(deadline) {
            Some(LinkNotice::Ended(reason)) => (deadline, reason),
            _ => panic!("it goes on"),
        }
    };
    let mut link = registered();
    link.lose_trunk(T);
    assert_eq!(
        reason_at_deadline(&mut link),
        (4 * T, "this node has no leader")
    );
    let (mut link, changed, news) = (registered(), Index(1), events(Vec::new()));
    link.receive(ToWorker { changed, news }.encode().into(), T);
    let expected = (3 * T, "this node is too far behind its leader");
    assert_eq!(reason_at_deadline(&mut link), expected);
}

fn commands_of(frames: &[Vec<u8>]) -> Vec<PortableCommand<'_>> {
    let commands = frames.iter().flat_map(|frame| match ToCore::decode(frame) {
        Ok(ToCore::Commands { commands, .. }) => commands,
        other => panic!("{other:?}"),
    });
    commands.map(|(_, command)| command).collect()
}

#[test]
fn a_refused_publish_is_sent_again_unless_its_client_was_told() {
    let (mut link, mut batch) = (registered(), CommandBatch::default());
    let tokens = [UNCONFIRMED, UNCONFIRMED, Token(1)];
    tokens
        .iter()
        .for_each(|it| publish(&mut batch, it.0, &[LOGGED], b""));
    link.submit(batch);
    link.take_frames(NOW);
    let refusal = |&token| Event::Done {
        session: SESSION,
        token,
        result: Err(Refusal::DiskFull),
    };
    tell(&mut link, events(tokens[1..].iter().map(refusal).collect()));
    reattach(&mut link);
    open(&mut link, PublishNotes::default());
    let frames = frames(&mut link);
    let is_unconfirmed = |it: &_| {
        matches!(
            it,
            PortableCommand::Publish {
                token: Some(UNCONFIRMED),
                ..
            }
        )
    };
    assert!(
        matches!(&commands_of(&frames)[..], [one, two] if is_unconfirmed(one) && is_unconfirmed(two))
    );
}

#[test]
fn the_get_of_a_session_that_has_ended_is_not_repeated() {
    let mut link = registered();
    let get = Command::Get {
        token: Token(1),
        queue: LOGGED,
        holder: CONSUMER,
        ack_mode: AckMode::Auto,
        ack_timeout_ms: None,
    };
    send(&mut link, get);
    let (session, token, result) = (SESSION, Token(2), Ok(CommandAnswer::Done));
    send(&mut link, Command::End { token: Some(token) });
    tell(
        &mut link,
        events(vec![Event::Done {
            session,
            token,
            result,
        }]),
    );
    reattach(&mut link);
    open(&mut link, PublishNotes::default());
    assert!(link.take_frames(NOW).is_empty());
}

#[test]
fn a_stop_dismisses_only_the_sessions_of_its_worker() {
    let (mut link, mut batch) = (registered(), CommandBatch::default());
    let (unrouted, end) = (
        Command::Unrouted([1].into()),
        Command::End {
            token: Some(Token(1)),
        },
    );
    batch.push(SessionId::default(), Command::DismissAll);
    for command in [Command::Pause, unrouted.clone(), end.clone()] {
        batch.push(SESSION, command);
    }
    link.submit(batch);
    let expected = [Command::Pause, unrouted, Command::Dismiss, end].map(PortableCommand::Other);
    assert_eq!(commands_of(&frames(&mut link)), expected);
}

#[test]
fn a_value_shares_the_records_of_its_batch_and_is_repeated_as_bytes() {
    let (mut link, mut batch) = (registered(), CommandBatch::default());
    link.lose_trunk(NOW);
    link.begin_trunk(FrameForm::Values, Vec::new());
    open(&mut link, PublishNotes::default());
    (1..=2).for_each(|token| publish(&mut batch, token, &[LOGGED], b"body"));
    link.submit(batch);
    let Some(Frame::Value(sent)) = link.take_frames(NOW).pop() else {
        panic!("the commands are encoded");
    };
    let ToCore::Commands { commands, .. } = &*sent else {
        panic!("nothing is sent");
    };
    let places = Vec::from_iter(commands.iter().map(|(_, command)| match command {
        PortableCommand::Publish {
            logged: Some(copy), ..
        } => copy.record.as_ptr_range(),
        other => panic!("{other:?}"),
    }));
    assert_eq!(places[0].end, places[1].start);
    reattach(&mut link);
    open(&mut link, PublishNotes::default());
    assert_eq!(frames(&mut link), [sent.encode()]);
}
