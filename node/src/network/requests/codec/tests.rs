//! Tests of framing and of timeouts (N-14).

use super::*;
use crate::bounds::ARRIVING_ANSWERS_BYTES_MAX;
use crate::network::Transfers;
use futures::io::Cursor;
use libp2p::PeerId;
use request_response::Codec;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};
use tokio::time::sleep;
use tokio_util::compat::TokioAsyncReadCompatExt;

const NAME: StreamProtocol = StreamProtocol::new("/test");
const ID: OutboundId = OutboundId(7);
const BLOCK_BYTES: usize = 390_000;
/// Bytes per second of a line of 256 kbit/s.
const SLOW_LINE: usize = 32_000;

async fn read_response(bytes: Vec<u8>) -> io::Result<Vec<u8>> {
    Ok(BytesCodec::default().read_response(&NAME, &mut Cursor::new(bytes)).await?.body)
}

#[test]
fn a_body_follows_its_length_in_four_little_endian_bytes() {
    assert_eq!(framed(b"", b"abc".to_vec(), 100).unwrap(), b"\x03\0\0\0abc");
    assert_eq!(framed(b"", Vec::new(), 100).unwrap(), b"\0\0\0\0");
}

#[tokio::test]
async fn a_request_begins_with_its_kind_and_an_unknown_one_is_refused() {
    for kind in RequestKind::ALL {
        let mut out = Cursor::new(Vec::new());
        let question = Question { kind, body: b"abc".to_vec(), own: None };
        BytesCodec::default().write_request(&NAME, &mut out, question).await.unwrap();
        let mut bytes = out.into_inner();
        assert_eq!(bytes, [&[kind as u8], b"\x03\0\0\0abc".as_slice()].concat());
        let read = BytesCodec::default().read_request(&NAME, &mut Cursor::new(bytes.clone())).await.unwrap();
        assert_eq!((read.kind, read.body), (kind, b"abc".to_vec()));
        bytes[0] = u8::try_from(RequestKind::ALL.len()).unwrap();
        assert!(BytesCodec::default().read_request(&NAME, &mut Cursor::new(bytes)).await.is_err());
    }
}

#[tokio::test]
async fn incomplete_requests_are_bounded_for_each_connection_n_14() {
    let behaviour = BytesCodec::default();
    let (full, other) = (behaviour.clone(), behaviour.clone());
    let _arriving = full.arriving.as_ref().unwrap().room(ARRIVING_REQUESTS_BYTES_MAX, usize::MAX);
    let ask = async |connection: &BytesCodec| {
        connection.clone().read_request(&NAME, &mut Cursor::new(b"\0\x01\0\0\0a")).await
    };
    assert_eq!(ask(&full).await.unwrap_err().kind(), io::ErrorKind::QuotaExceeded);
    assert!(ask(&other).await.is_ok());
}

#[tokio::test]
async fn what_is_written_is_read_back() {
    for len in [0, 10, PROGRESS_BYTES, 2 * PROGRESS_BYTES + 1] {
        let body: Vec<u8> = (0..251).cycle().take(len).collect();
        assert_eq!(read_response(framed(b"", body.clone(), len).unwrap()).await.unwrap(), body);
    }
}

#[tokio::test]
async fn a_body_above_the_limit_is_neither_written_nor_read() {
    assert_eq!(framed(b"", vec![0; 101], 100).unwrap_err().kind(), io::ErrorKind::InvalidData);
    let declared = u32::try_from(RESPONSE_BYTES_MAX + 1).unwrap().to_le_bytes().to_vec();
    assert_eq!(read_response(declared).await.unwrap_err().kind(), io::ErrorKind::InvalidData);
}

#[tokio::test]
async fn a_body_shorter_than_its_length_is_an_error() {
    assert_eq!(read_response(b"\x05\0\0\0abc".to_vec()).await.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
}

fn transfer() -> Transfer {
    Transfer { all: Arc::default(), peer: PeerId::random() }
}

/// Reads an answer of [`BLOCK_BYTES`] whose first `sent` bytes arrive at `rate` bytes per second.
/// Returns the outcome and its time in seconds.
async fn receive(transfer: Transfer, sent: usize, rate: usize) -> (Result<usize, io::ErrorKind>, u64) {
    let (start, (near, mut far)) = (Instant::now(), duplex(BLOCK_BYTES));
    tokio::spawn(async move {
        let bytes = framed(b"", vec![1; BLOCK_BYTES], BLOCK_BYTES).unwrap();
        for piece in bytes[..4 + sent].chunks(rate) {
            let _ = far.write_all(piece).await;
            sleep(Duration::from_secs(1)).await;
        }
        std::future::pending::<()>().await;
    });
    let mut codec = BytesCodec { arriving: None, sent: Some((ID, transfer)) };
    let answer = codec.read_response(&NAME, &mut near.compat()).await;
    (answer.map(|answer| answer.body.len()).map_err(|error| error.kind()), start.elapsed().as_secs())
}

/// Regression test: a block that took the line more than 10 s never arrived.
#[tokio::test(start_paused = true)]
async fn a_slow_answer_arrives_and_its_progress_is_reported_n_14() {
    let transfer = transfer();
    let (all, peer): (Arc<Transfers>, _) = (Arc::clone(&transfer.all), transfer.peer);
    assert_eq!(receive(transfer, BLOCK_BYTES, SLOW_LINE).await, (Ok(BLOCK_BYTES), 12));
    assert_eq!(all.take_advanced(), [ID]);
    let now = Instant::now().into_std();
    assert!(all.is_busy(&peer, now) && all.is_receiving(now));
    assert!(!all.is_busy(&peer, now + STEP_TIME) && !all.is_receiving(now + STEP_TIME));
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_trickles_or_stalls_times_out_n_14() {
    assert_eq!(receive(transfer(), BLOCK_BYTES, 2_000).await, (Err(io::ErrorKind::TimedOut), 10));
    assert_eq!(receive(transfer(), 100_000, SLOW_LINE).await, (Err(io::ErrorKind::TimedOut), 13));
}

#[tokio::test(start_paused = true)]
async fn answers_gain_no_time_while_too_many_bytes_are_incomplete_n_14() {
    let (transfer, now) = (transfer(), Instant::now().into_std());
    let others: Vec<_> = std::iter::from_fn(|| transfer.received(OutboundId(0), now)).collect();
    assert_eq!(others.len() * PROGRESS_BYTES, ARRIVING_ANSWERS_BYTES_MAX);
    assert_eq!(receive(transfer, BLOCK_BYTES, SLOW_LINE).await, (Err(io::ErrorKind::TimedOut), 10));
}

#[tokio::test(start_paused = true)]
async fn an_answer_is_written_to_a_slow_reader_but_not_to_a_trickling_one_n_14() {
    for (rate, expected) in [(SLOW_LINE, Ok(())), (2_000, Err(io::ErrorKind::TimedOut))] {
        let (near, mut far) = duplex(rate);
        tokio::spawn(async move {
            while far.read_exact(&mut vec![0; rate]).await.is_ok() {
                sleep(Duration::from_secs(1)).await;
            }
        });
        let answer = Answer { body: vec![1; 5 * BLOCK_BYTES], rooms: Vec::new(), transfer: Some(transfer()) };
        let written = BytesCodec::default().write_response(&NAME, &mut near.compat(), answer).await;
        assert_eq!(written.map_err(|error| error.kind()), expected);
    }
}
