//! The protocol by which a newcomer gets a network's description from one peer (`SPEC.md` N-44).
//!
//! The description travels in pieces, so a transfer continues after a full node has hung up.

mod fetch;

pub use fetch::{FetchError, Outcome, fetch_descriptions};

use super::names::DESCRIPTION;
use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use libp2p::StreamProtocol;
use libp2p::request_response::{self, ProtocolSupport};
use std::io;
use std::time::Duration;

/// Size of each piece of a description but the last, in bytes.
const DESCRIPTION_PIECE_BYTES: usize = 64 << 10;
/// Time limit for the next piece of a description from a near peer, in milliseconds.
const DESCRIPTION_PIECE_MS_MAX: u64 = 5_000;
/// Maximum number of streams on a connection. A stream ends once its answer is in the socket, so a newcomer that spaces
/// its requests can have many in flight.
const STREAMS_MAX: usize = 2;

pub(super) type Descriptions = request_response::Behaviour<PieceCodec>;

/// Sets up the serving side.
pub(super) fn descriptions() -> Descriptions {
    let config = request_response::Config::default()
        .with_request_timeout(Duration::from_millis(DESCRIPTION_PIECE_MS_MAX))
        .with_max_concurrent_streams(STREAMS_MAX);
    Descriptions::new([(DESCRIPTION, ProtocolSupport::Inbound)], config)
}

/// A part of an encoded description.
#[derive(Debug)]
pub struct Piece {
    /// Length of the whole description, in bytes.
    total: usize,
    bytes: Vec<u8>,
}

impl Piece {
    pub(super) fn at(offset: usize, description: &[u8]) -> Self {
        let rest = description.get(offset..).unwrap_or_default();
        Self { total: description.len(), bytes: rest.get(..DESCRIPTION_PIECE_BYTES).unwrap_or(rest).to_vec() }
    }
}

/// The framing of offsets and pieces.
#[derive(Clone, Copy, Debug, Default)]
pub struct PieceCodec;

impl request_response::Codec for PieceCodec {
    type Protocol = StreamProtocol;
    type Request = usize;
    type Response = Piece;

    async fn read_request<T: AsyncRead + Unpin + Send>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<usize> {
        read_number(io).await
    }

    async fn read_response<T: AsyncRead + Unpin + Send>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
    ) -> io::Result<Piece> {
        let total = read_number(io).await?;
        let len = read_number(io).await?;
        if len > DESCRIPTION_PIECE_BYTES {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut bytes = vec![0; len];
        io.read_exact(&mut bytes).await?;
        Ok(Piece { total, bytes })
    }

    async fn write_request<T>(&mut self, _: &StreamProtocol, io: &mut T, offset: usize) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        io.write_all(&number(offset)).await
    }

    async fn write_response<T>(&mut self, _: &StreamProtocol, io: &mut T, piece: Piece) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        io.write_all([number(piece.total), number(piece.bytes.len())].as_flattened()).await?;
        io.write_all(&piece.bytes).await
    }
}

fn number(value: usize) -> [u8; 4] {
    u32::try_from(value).unwrap_or(u32::MAX).to_le_bytes()
}

async fn read_number(io: &mut (impl AsyncRead + Unpin)) -> io::Result<usize> {
    let mut bytes = [0; 4];
    io.read_exact(&mut bytes).await?;
    Ok(usize::try_from(u32::from_le_bytes(bytes)).unwrap_or(usize::MAX))
}
