//! Two ends of a connection in memory.

use std::{
    sync::{Arc, Mutex},
    task::{Context, Poll},
    time::Duration,
};

use dynamo_frames::{Call, Exchange, Incoming, Limits, Opened, Pending, open, read_preface};
use futures_util::stream;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex},
    sync::mpsc,
};
use tonic::{Code, Status};

const LIMITS: Limits = Limits { message_bytes: 1 << 20, idle_timeout: Duration::from_secs(5) };

type Message = Vec<u8>;

/// Keeps each message, and sends it back if `back` is set.
struct Echo {
    came: Arc<Mutex<Vec<Message>>>,
    back: Option<mpsc::Sender<Message>>,
}

impl Incoming for Echo {
    type Message = Message;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<()> {
        match &self.back {
            Some(back) if back.capacity() == 0 => Poll::Pending,
            _ => Poll::Ready(()),
        }
    }

    fn on_message(&mut self, message: Message) {
        if let Some(back) = &self.back {
            back.try_send(message.clone()).unwrap();
        }
        self.came.lock().unwrap().push(message);
    }

    fn on_closed(&mut self) -> Result<(), Status> {
        self.back = None;
        Ok(())
    }
}

async fn connected() -> (Opened<DuplexStream>, Opened<DuplexStream>) {
    let (here, mut there) = duplex(10_000);
    let accepted = async {
        assert!(read_preface(&mut there).await.unwrap().0);
        let (call, pending) = Pending::read(there).await.unwrap();
        assert_eq!((call.path.as_str(), call.headers["who"].to_str().unwrap()), ("/a/B", "me"));
        let headers = [("you".parse().unwrap(), "are".parse().unwrap())];
        pending.accept(&headers.into_iter().collect()).await.unwrap()
    };
    let headers = [("who".parse().unwrap(), "me".parse().unwrap())].into_iter().collect();
    let call = Call { path: "/a/B".to_owned(), headers };
    let (opened, accepted) = tokio::join!(open(here, &call), accepted);
    let (opened, headers) = opened.unwrap();
    assert_eq!(headers["you"], "are");
    (opened, accepted)
}

fn queue(receiver: mpsc::Receiver<Message>) -> impl futures_util::Stream<Item = Message> + Unpin {
    Box::pin(stream::unfold(receiver, async |mut queue| Some((queue.recv().await?, queue))))
}

#[tokio::test]
async fn all_that_is_sent_comes_back_in_order_through_a_narrow_way_and_both_ends_close() {
    let (one, other) = connected().await;
    let (back, responses) = mpsc::channel(3);
    let came = Arc::new(Mutex::new(Vec::new()));
    let echo = Exchange::new(other, LIMITS, Echo { came: came.clone(), back: Some(back) }, queue(responses));
    let messages: Vec<Message> = (1..500usize).map(|n| vec![n as u8; n * n % 70_001 + 1]).collect();
    let returned = Arc::new(Mutex::new(Vec::new()));
    let here = Echo { came: returned.clone(), back: None };
    let asks = Exchange::new(one, LIMITS, here, stream::iter(messages.clone()));
    let (asked, echoed) = tokio::join!(asks, echo);
    asked.unwrap();
    echoed.unwrap();
    assert_eq!(*came.lock().unwrap(), messages);
    assert_eq!(*returned.lock().unwrap(), messages);
}

#[tokio::test]
async fn a_refusal_arrives_with_its_code_its_words_and_its_headers() {
    let (here, mut there) = duplex(1000);
    let refusing = async {
        assert!(read_preface(&mut there).await.unwrap().0);
        let (_, pending) = Pending::read(there).await.unwrap();
        let mut why = Status::permission_denied("not you");
        why.metadata_mut().insert("dynamo-code", "NOT_ALLOWED".parse().unwrap());
        pending.refuse(&why).await.unwrap();
    };
    let call = Call::default();
    let (opened, ()) = tokio::join!(open(here, &call), refusing);
    let Err(why) = opened else { panic!("it was refused") };
    assert_eq!((why.code(), why.message()), (Code::PermissionDenied, "not you"));
    assert_eq!(why.metadata().get("dynamo-code").unwrap(), "NOT_ALLOWED");
}

#[tokio::test]
async fn what_begins_otherwise_is_given_back_as_far_as_it_was_read() {
    for said in ["PRI * HTTP/2.0\r\n", "DELETE / HTTP/1.1\r\n", "DYNAMO\0\x02"] {
        let (mut here, mut there) = duplex(1000);
        here.write_all(said.as_bytes()).await.unwrap();
        drop(here);
        let (ours, mut read) = read_preface(&mut there).await.map(|(ours, read)| (ours, read.to_vec())).unwrap();
        there.read_to_end(&mut read).await.unwrap();
        assert_eq!((ours, read.as_slice()), (false, said.as_bytes()));
    }
    let (here, mut there) = duplex(1000);
    drop(here);
    assert!(read_preface(&mut there).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn who_is_silent_is_pinged_and_given_up_and_who_answers_is_not() {
    let (one, other) = connected().await;
    let nobody = || Echo { came: Arc::default(), back: None };
    let began = tokio::time::Instant::now();
    let here = Exchange::new(one, LIMITS, nobody(), stream::pending::<Message>());
    let mut there = Exchange::new(other, LIMITS, nobody(), stream::pending::<Message>());
    let alive = async {
        tokio::select! {
            ended = &mut there => panic!("{ended:?}"),
            () = tokio::time::sleep(Duration::from_secs(60)) => {}
        }
        // The other end stays open, and nothing reads it.
        std::future::pending::<()>().await;
    };
    let why = tokio::select! { ended = here => ended.unwrap_err(), () = alive => unreachable!() };
    assert_eq!(why.code(), Code::Unavailable);
    assert!((60..=75).contains(&began.elapsed().as_secs()), "{:?}: {why}", began.elapsed());
}

#[tokio::test]
async fn a_message_over_the_limit_ends_the_connection() {
    let (one, other) = connected().await;
    let nobody = || Echo { came: Arc::default(), back: None };
    let sends = Exchange::new(one, LIMITS, nobody(), stream::iter([vec![1u8; 2 << 20]]));
    let takes = Exchange::new(other, LIMITS, nobody(), stream::pending::<Message>());
    tokio::select! {
        ended = takes => assert_eq!(ended.unwrap_err().code(), Code::OutOfRange),
        ended = sends => panic!("{ended:?}"),
    }
}
