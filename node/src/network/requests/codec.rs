//! Framing of requests and responses (N-14): a kind byte (requests only), a 4-byte little-endian
//! length, and the body. Runs in the connection's task, not the swarm's.

use super::pending::Answer;
use crate::bounds::ARRIVING_REQUESTS_BYTES_MAX;
use crate::network::{Load, RequestKind};
use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use libp2p::{StreamProtocol, request_response};
use std::io;
use std::sync::Arc;
use timecoin_protocol::bounds::{REQUEST_BYTES_MAX, RESPONSE_BYTES_MAX};

/// Maximum allocation for a body before its data arrives, so that a false length costs little.
const RESERVED_BYTES: usize = 64 * 1024;

/// A codec for raw bodies, which are decoded elsewhere.
#[derive(Debug, Default)]
pub struct BytesCodec {
    /// Bytes of incomplete requests on this connection; `None` in the behaviour's own codec.
    arriving: Option<Arc<Load>>,
}

/// libp2p clones the behaviour's codec for each connection, and that clone for each stream. So the
/// streams of one connection share a count.
impl Clone for BytesCodec {
    fn clone(&self) -> Self {
        Self { arriving: Some(self.arriving.clone().unwrap_or_default()) }
    }
}

impl request_response::Codec for BytesCodec {
    type Protocol = StreamProtocol;
    type Request = (RequestKind, Vec<u8>);
    type Response = Answer;

    async fn read_request<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<(RequestKind, Vec<u8>)>
    where
        T: AsyncRead + Unpin + Send,
    {
        let mut kind = [0];
        io.read_exact(&mut kind).await?;
        let [number] = kind;
        let unknown = || io::Error::new(io::ErrorKind::InvalidData, format!("there is no request of kind {number}"));
        let kind = RequestKind::ALL.get(usize::from(number)).copied().ok_or_else(unknown)?;
        let len = read_len(io, REQUEST_BYTES_MAX).await?;
        let room = self.arriving.get_or_insert_default().room(len, ARRIVING_REQUESTS_BYTES_MAX);
        let _room = room.ok_or(io::ErrorKind::QuotaExceeded)?;
        Ok((kind, read_body(io, len).await?))
    }

    async fn read_response<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<Answer>
    where
        T: AsyncRead + Unpin + Send,
    {
        Ok(Answer { body: read(io, RESPONSE_BYTES_MAX).await?, rooms: Vec::new() })
    }

    async fn write_request<T>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        (kind, body): (RequestKind, Vec<u8>),
    ) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        write(io, &[kind as u8], body, REQUEST_BYTES_MAX).await
    }

    async fn write_response<T>(&mut self, _: &StreamProtocol, io: &mut T, answer: Answer) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        let Answer { body, rooms } = answer;
        let written = write(io, &[], body, RESPONSE_BYTES_MAX).await;
        drop(rooms);
        written
    }
}

fn too_long(len: usize, max: usize) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("body of {len} bytes is above the limit of {max} bytes"))
}

async fn read<T: AsyncRead + Unpin + Send>(io: &mut T, max: usize) -> io::Result<Vec<u8>> {
    let len = read_len(io, max).await?;
    read_body(io, len).await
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

async fn read_body<T: AsyncRead + Unpin + Send>(io: &mut T, len: usize) -> io::Result<Vec<u8>> {
    let mut body = Vec::with_capacity(len.min(RESERVED_BYTES));
    io.take(len as u64).read_to_end(&mut body).await?;
    if body.len() < len {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(body)
}

async fn write<T: AsyncWrite + Unpin + Send>(io: &mut T, kind: &[u8], mut body: Vec<u8>, max: usize) -> io::Result<()> {
    let prefix = u32::try_from(body.len()).ok().filter(|_| body.len() <= max);
    let Some(prefix) = prefix else {
        return Err(too_long(body.len(), max));
    };
    // Shifting the body is cheaper than sending the length in its own frame.
    body.splice(0..0, kind.iter().copied().chain(prefix.to_le_bytes()));
    io.write_all(&body).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::executor::block_on;
    use futures::io::Cursor;
    use request_response::Codec;

    fn written(body: &[u8]) -> Vec<u8> {
        let mut out = Cursor::new(Vec::new());
        block_on(write(&mut out, b"", body.to_vec(), 100)).unwrap();
        out.into_inner()
    }

    #[test]
    fn a_body_follows_its_length_in_four_little_endian_bytes() {
        // A body has a 4-byte length prefix (N-14).
        assert_eq!(written(b"abc"), b"\x03\0\0\0abc");
        assert_eq!(written(b""), b"\0\0\0\0");
    }

    #[test]
    fn a_request_begins_with_its_kind_and_an_unknown_one_is_refused() {
        // A request starts with its kind (N-14).
        let name = StreamProtocol::new("/test");
        for kind in RequestKind::ALL {
            let mut out = Cursor::new(Vec::new());
            let request = (kind, b"abc".to_vec());
            block_on(BytesCodec::default().write_request(&name, &mut out, request.clone())).unwrap();
            let mut bytes = out.into_inner();
            assert_eq!(bytes, [&[kind as u8], b"\x03\0\0\0abc".as_slice()].concat());
            assert_eq!(
                block_on(BytesCodec::default().read_request(&name, &mut Cursor::new(bytes.clone()))).unwrap(),
                request
            );
            bytes[0] = u8::try_from(RequestKind::ALL.len()).unwrap();
            assert!(block_on(BytesCodec::default().read_request(&name, &mut Cursor::new(bytes))).is_err());
        }
    }

    #[test]
    fn incomplete_requests_are_bounded_for_each_connection_n_14() {
        let behaviour = BytesCodec::default();
        let (full, other) = (behaviour.clone(), behaviour.clone());
        let _arriving = full.arriving.as_ref().unwrap().room(ARRIVING_REQUESTS_BYTES_MAX, usize::MAX);
        let name = StreamProtocol::new("/test");
        let ask = |connection: &BytesCodec| {
            block_on(connection.clone().read_request(&name, &mut Cursor::new(b"\0\x01\0\0\0a")))
        };
        assert_eq!(ask(&full).unwrap_err().kind(), io::ErrorKind::QuotaExceeded);
        assert!(ask(&other).is_ok());
    }

    #[test]
    fn what_is_written_is_read_back() {
        let bytes = written(b"some bytes");
        assert_eq!(block_on(read(&mut Cursor::new(bytes), 100)).unwrap(), b"some bytes");
    }

    #[test]
    fn a_body_above_the_limit_is_neither_written_nor_read() {
        // Bodies have a size limit (N-14).
        let mut out = Cursor::new(Vec::new());
        assert_eq!(block_on(write(&mut out, b"", vec![0; 101], 100)).unwrap_err().kind(), io::ErrorKind::InvalidData);
        assert!(out.into_inner().is_empty());
        let declared = 101_u32.to_le_bytes().to_vec();
        assert_eq!(block_on(read(&mut Cursor::new(declared), 100)).unwrap_err().kind(), io::ErrorKind::InvalidData);
    }

    #[test]
    fn a_body_shorter_than_its_length_is_an_error() {
        let bytes = b"\x05\0\0\0abc".to_vec();
        assert_eq!(block_on(read(&mut Cursor::new(bytes), 100)).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    }
}
