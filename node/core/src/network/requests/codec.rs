//! Framing of requests and responses (N-14): a kind byte (requests only), a 4-byte little-endian
//! length, and the body. Runs in the connection's task, not the swarm's.

use super::pending::{Answer, Question};
use super::transfers::{PROGRESS_BYTES, STEP_TIME, Transfer};
use crate::network::{Load, OutboundId, RequestKind};
use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use libp2p::{StreamProtocol, request_response};
use std::io;
use std::sync::Arc;
use timecoin_protocol::bounds::{REQUEST_BYTES_MAX, RESPONSE_BYTES_MAX};
use tokio::time::{Instant, timeout_at};

/// Bytes of incomplete requests on one connection. When reached: further requests are refused.
const ARRIVING_REQUESTS_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Steps of progress that the writer of an answer assesses together. The reader's window opens in
/// steps of 128 KiB.
const PROGRESS_STEPS_WRITTEN: u32 = 4;
/// Declared bytes of the incomplete answers on one connection. When reached: further answers are dropped.
const CONNECTION_ANSWERS_BYTES_MAX: usize = 48 * 1024 * 1024;

/// A codec for raw bodies, which are decoded elsewhere. It ends streams that make no progress.
#[derive(Debug, Default)]
pub struct BytesCodec {
    /// The incomplete messages of this connection; `None` in the behaviour's own codec.
    arriving: Option<Arc<Arriving>>,
    /// The request that this stream has sent.
    sent: Option<(OutboundId, Transfer)>,
}

/// Declared bytes of incomplete messages.
#[derive(Debug, Default)]
struct Arriving {
    requests: Load,
    answers: Load,
}

/// libp2p clones the behaviour's codec for each connection, and that clone for each stream. So the
/// streams of one connection share a count.
impl Clone for BytesCodec {
    fn clone(&self) -> Self {
        Self { arriving: Some(self.arriving.clone().unwrap_or_default()), sent: None }
    }
}

impl request_response::Codec for BytesCodec {
    type Protocol = StreamProtocol;
    type Request = Question;
    type Response = Answer;

    async fn read_request<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<Question>
    where
        T: AsyncRead + Unpin + Send,
    {
        let deadline = Instant::now() + STEP_TIME;
        let mut kind = [0];
        by(deadline, io.read_exact(&mut kind)).await?;
        let [number] = kind;
        let unknown = || io::Error::new(io::ErrorKind::InvalidData, format!("there is no request of kind {number}"));
        let kind = RequestKind::ALL.get(usize::from(number)).copied().ok_or_else(unknown)?;
        let len = by(deadline, read_len(io, REQUEST_BYTES_MAX)).await?;
        let permit = self.arriving.get_or_insert_default().requests.try_acquire(len, ARRIVING_REQUESTS_BYTES_MAX);
        let _permit = permit.ok_or(io::ErrorKind::QuotaExceeded)?;
        let body = read_body(io, len, deadline, || false).await?;
        Ok(Question { kind, body, own: None })
    }

    async fn read_response<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<Answer>
    where
        T: AsyncRead + Unpin + Send,
    {
        let deadline = Instant::now() + STEP_TIME;
        let len = by(deadline, read_len(io, RESPONSE_BYTES_MAX)).await?;
        let permit = self.arriving.get_or_insert_default().answers.try_acquire(len, CONNECTION_ANSWERS_BYTES_MAX);
        let _permit = permit.ok_or(io::ErrorKind::QuotaExceeded)?;
        let mut permits = Vec::new();
        let gains_time = || {
            let permit =
                self.sent.as_ref().and_then(|(id, transfer)| transfer.received(*id, Instant::now().into_std()));
            // Extend the deadline for each chunk that fits the memory budget for incomplete responses. Once a chunk
            // does not fit, never extend it again. Otherwise a slow peer could make us hold memory beyond the budget
            // for long.
            self.sent.take_if(|_| permit.is_none());
            permits.extend(permit);
            self.sent.is_some()
        };
        let body = read_body(io, len, deadline, gains_time).await?;
        Ok(Answer { body, permits: Vec::new(), transfer: None })
    }

    async fn write_request<T>(&mut self, _: &StreamProtocol, io: &mut T, question: Question) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        self.sent = question.own;
        let bytes = framed(&[question.kind as u8], question.body, REQUEST_BYTES_MAX)?;
        by(Instant::now() + STEP_TIME, io.write_all(&bytes)).await
    }

    async fn write_response<T>(&mut self, _: &StreamProtocol, io: &mut T, answer: Answer) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        let Answer { body, permits: _permits, transfer } = answer;
        let bytes = framed(&[], body, RESPONSE_BYTES_MAX)?;
        let long = if bytes.len() > PROGRESS_BYTES { transfer } else { None };
        let steps = if long.is_some() { PROGRESS_STEPS_WRITTEN } else { 1 };
        for piece in bytes.chunks(PROGRESS_BYTES * steps as usize) {
            by(Instant::now() + STEP_TIME * steps, io.write_all(piece)).await?;
            if let Some(transfer) = &long {
                // Excuse this peer's failed pings for a while, since pings may be queued behind the data just written.
                transfer.set_busy(Instant::now().into_std() + STEP_TIME * steps);
            }
        }
        Ok(())
    }
}

/// Fails with [`io::ErrorKind::TimedOut`] unless `work` ends by `deadline`.
async fn by<T>(deadline: Instant, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout_at(deadline, work).await?
}

fn too_long(len: usize, max: usize) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("body of {len} bytes is above the limit of {max} bytes"))
}

async fn read_len<T: AsyncRead + Unpin + Send>(io: &mut T, max: usize) -> io::Result<usize> {
    let mut prefix = [0; 4];
    io.read_exact(&mut prefix).await?;
    let declared = u32::from_le_bytes(prefix);
    let len = usize::try_from(declared).unwrap_or(usize::MAX);
    if len > max {
        return Err(too_long(len, max));
    }
    Ok(len)
}

/// Reads a body in steps, so that a false length costs little. After each step but the last,
/// `gains_time` decides whether the deadline moves.
async fn read_body<T: AsyncRead + Unpin + Send>(
    io: &mut T,
    len: usize,
    mut deadline: Instant,
    mut gains_time: impl FnMut() -> bool + Send,
) -> io::Result<Vec<u8>> {
    let mut body = Vec::new();
    while body.len() < len {
        let start = body.len();
        if start > 0 && gains_time() {
            deadline = Instant::now() + STEP_TIME;
        }
        body.resize(len.min(start + PROGRESS_BYTES), 0);
        by(deadline, io.read_exact(body.split_at_mut(start).1)).await?;
    }
    Ok(body)
}

/// Returns `body` behind `kind` and its length.
fn framed(kind: &[u8], mut body: Vec<u8>, max: usize) -> io::Result<Vec<u8>> {
    let prefix = match u32::try_from(body.len()) {
        Ok(prefix) if body.len() <= max => prefix,
        _ => return Err(too_long(body.len(), max)),
    };
    // Shifting the body to prepend the header is cheaper than a second write, which would be a frame of its own.
    body.splice(0..0, kind.iter().copied().chain(prefix.to_le_bytes()));
    Ok(body)
}

#[cfg(test)]
mod tests;
