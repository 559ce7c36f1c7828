//! Tests of framing and of timeouts (N-14).

use super::*;
use crate::network::Transfers;
use crate::network::requests::transfers::ARRIVING_ANSWERS_BYTES_MAX;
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
/// Bytes per second of a link of 256 kbit/s.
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
    let _arriving = full.arriving.as_ref().unwrap().requests.try_acquire(ARRIVING_REQUESTS_BYTES_MAX, usize::MAX);
    let ask = async |connection: &BytesCodec| {
        connection.clone().read_request(&NAME, &mut Cursor::new(b"\0\x01\0\0\0a")).await
    };
    assert_eq!(ask(&full).await.unwrap_err().kind(), io::ErrorKind::QuotaExceeded);
    assert!(ask(&other).await.is_ok());
}

#[tokio::test]
async fn incomplete_answers_are_bounded_for_each_connection_n_14() {
    let connection = BytesCodec::default().clone();
    let read = async || connection.clone().read_response(&NAME, &mut Cursor::new(b"\x01\0\0\0a")).await;
    let arriving = connection.arriving.as_ref().unwrap().answers.try_acquire(CONNECTION_ANSWERS_BYTES_MAX, usize::MAX);
    assert_eq!(read().await.unwrap_err().kind(), io::ErrorKind::QuotaExceeded);
    drop(arriving);
    assert!(read().await.is_ok());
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
async fn receive(transfer: Transfer, sent: usize, rate: usize) -> Result<usize, io::ErrorKind> {
    let (near, mut far) = duplex(BLOCK_BYTES);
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
    answer.map(|answer| answer.body.len()).map_err(|error| error.kind())
}

/// Writes an answer of `len` bytes to a peer that reads `rate` bytes per second.
async fn send(len: usize, rate: usize) -> Result<(), io::ErrorKind> {
    let (near, mut far) = duplex(rate);
    tokio::spawn(async move {
        while far.read_exact(&mut vec![0; rate]).await.is_ok() {
            sleep(Duration::from_secs(1)).await;
        }
    });
    let answer = Answer { body: vec![1; len], permits: Vec::new(), transfer: Some(transfer()) };
    BytesCodec::default().write_response(&NAME, &mut near.compat(), answer).await.map_err(|error| error.kind())
}

/// Regression test: a block that took the link more than 10 s never arrived. The cases run side by
/// side, since each takes that long.
#[tokio::test]
#[ignore = "in the full tier"]
async fn only_answers_that_make_progress_outlast_the_timeout_n_14() {
    let (slow, crowded) = (transfer(), transfer());
    let (all, peer): (Arc<Transfers>, _) = (Arc::clone(&slow.all), slow.peer);
    let start = std::time::Instant::now();
    let others: Vec<_> = std::iter::from_fn(|| crowded.received(OutboundId(0), start)).collect();
    assert_eq!(others.len() * PROGRESS_BYTES, ARRIVING_ANSWERS_BYTES_MAX);
    let (slow, trickling, stalled, crowded, slow_reader, trickling_reader) = tokio::join!(
        receive(slow, BLOCK_BYTES, SLOW_LINE),
        receive(transfer(), BLOCK_BYTES, 2_000),
        receive(transfer(), 100_000, SLOW_LINE),
        receive(crowded, BLOCK_BYTES, SLOW_LINE),
        send(BLOCK_BYTES, SLOW_LINE),
        send(20_000, 100),
    );
    assert_eq!((slow, slow_reader), (Ok(BLOCK_BYTES), Ok(())));
    assert_eq!([trickling, stalled, crowded], [Err(io::ErrorKind::TimedOut); 3]);
    assert_eq!(trickling_reader, Err(io::ErrorKind::TimedOut));

    assert_eq!(all.take_advanced(), [ID]);
    let (during, after) = (start + STEP_TIME, std::time::Instant::now() + STEP_TIME);
    assert!(all.is_busy(&peer, during) && all.is_receiving(during));
    assert!(!all.is_busy(&peer, after) && !all.is_receiving(after));
}
