//! Opens a connection. The caller names the path that it wants and sends headers, as in a gRPC call. The other side
//! accepts, or refuses with a reason.

use std::io;

use bytes::{Bytes, BytesMut};
use http::{HeaderMap, HeaderName, HeaderValue};
use prost::Message;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tonic::{Code, Status, metadata::MetadataMap};

use crate::buffer::{Frame, ReceiveBuffer, decode, put};

/// The first bytes of each connection. The last two are the version of the format. HTTP starts with other bytes.
const PREFACE: [u8; 8] = *b"DYNAMO\0\x01";
/// The first frame holds names and a token, and is no larger than this.
const OPENING_BYTES_MAX: usize = 64 << 10;

/// The request to open a connection.
#[derive(Debug, Clone, Default)]
pub struct Call {
    /// As in a gRPC call, for example `/dynamo.v1.Kv/Session`.
    pub path: String,
    /// As in a gRPC call.
    pub headers: HeaderMap,
}

/// The first frame of the caller.
#[derive(Clone, PartialEq, Message)]
struct Opening {
    #[prost(string, tag = "1")]
    path: String,
    #[prost(message, repeated, tag = "2")]
    headers: Vec<Header>,
}

/// The first frame of the other side.
#[derive(Clone, PartialEq, Message)]
struct OpeningResponse {
    /// A gRPC status code plus one, because protocol buffers do not encode a 0.
    #[prost(uint32, tag = "1")]
    code: u32,
    #[prost(string, tag = "2")]
    message: String,
    #[prost(message, repeated, tag = "3")]
    headers: Vec<Header>,
}

#[derive(Clone, PartialEq, Message)]
struct Header {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

/// See [`OpeningResponse::code`].
fn wire_code(code: Code) -> u32 {
    (code as i32).cast_unsigned() + 1
}

fn to_wire(headers: &HeaderMap) -> Vec<Header> {
    let header = |(name, value): (&HeaderName, &HeaderValue)| Header {
        name: name.as_str().to_owned(),
        value: Bytes::copy_from_slice(value.as_bytes()),
    };
    headers.iter().map(header).collect()
}

fn from_wire(headers: Vec<Header>) -> Result<HeaderMap, Status> {
    let invalid =
        |what| Status::invalid_argument(format!("the connection's first frame has a header with no valid {what}"));
    let mut map = HeaderMap::with_capacity(headers.len());
    for Header { name, value } in headers {
        let name = HeaderName::try_from(name).map_err(|_| invalid("name"))?;
        map.append(name, HeaderValue::from_maybe_shared(value).map_err(|_| invalid("value"))?);
    }
    Ok(map)
}

/// Whether a new connection speaks this format. If not, also returns the bytes that were read to find out: the next
/// reader needs them.
///
/// # Errors
/// The other end has closed the connection.
pub async fn read_preface(io: &mut (impl AsyncRead + Unpin)) -> io::Result<(bool, Bytes)> {
    let mut read = BytesMut::with_capacity(PREFACE.len());
    while PREFACE.starts_with(&read) {
        if read.len() == PREFACE.len() {
            return Ok((true, Bytes::new()));
        }
        // Reads no further than the preface: the bytes behind it belong to the next reader.
        let mut rest = (&mut *io).take((PREFACE.len() - read.len()) as u64);
        if rest.read_buf(&mut read).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok((false, read.freeze()))
}

/// An open connection, accepted by both sides.
pub struct Opened<T> {
    pub(crate) io: T,
    pub(crate) received: ReceiveBuffer,
}

/// Opens a new connection. Returns it with the headers of the other side's response.
///
/// # Errors
/// The other side refused, or the connection broke ([`Code::Unavailable`]).
pub async fn open<T: AsyncRead + AsyncWrite + Unpin>(mut io: T, call: &Call) -> Result<(Opened<T>, HeaderMap), Status> {
    let mut first = BytesMut::from(&PREFACE[..]);
    put(&Opening { path: call.path.clone(), headers: to_wire(&call.headers) }, &mut first);
    io.write_all(&first).await.map_err(connection_error)?;
    io.flush().await.map_err(connection_error)?;

    let mut received = ReceiveBuffer::default();
    let OpeningResponse { code, message, headers } = read_message(&mut io, &mut received).await?;
    let headers = from_wire(headers)?;
    match Code::from(code.wrapping_sub(1).cast_signed()) {
        Code::Ok => Ok((Opened { io, received }, headers)),
        code => Err(Status::with_metadata(code, message, MetadataMap::from_headers(headers))),
    }
}

/// A connection whose caller waits for a response.
pub struct Pending<T> {
    io: T,
    received: ReceiveBuffer,
}

impl<T: AsyncRead + AsyncWrite + Unpin> Pending<T> {
    /// Reads the caller's request, after [`read_preface`] has returned true.
    ///
    /// # Errors
    /// The connection broke, or the request can't be decoded.
    pub async fn read(mut io: T) -> Result<(Call, Self), Status> {
        let mut received = ReceiveBuffer::default();
        let Opening { path, headers } = read_message(&mut io, &mut received).await?;
        Ok((Call { path, headers: from_wire(headers)? }, Self { io, received }))
    }

    /// Accepts the connection.
    ///
    /// # Errors
    /// The connection broke.
    pub async fn accept(mut self, headers: &HeaderMap) -> Result<Opened<T>, Status> {
        self.respond(OpeningResponse { code: wire_code(Code::Ok), message: String::new(), headers: to_wire(headers) })
            .await?;
        Ok(Opened { io: self.io, received: self.received })
    }

    /// Refuses the connection with a reason, and closes it.
    ///
    /// # Errors
    /// The connection broke.
    pub async fn refuse(mut self, why: &Status) -> Result<(), Status> {
        let code = wire_code(why.code());
        let headers = to_wire(&why.metadata().clone().into_headers());
        self.respond(OpeningResponse { code, message: why.message().to_owned(), headers }).await?;
        self.io.shutdown().await.map_err(connection_error)
    }

    async fn respond(&mut self, response: OpeningResponse) -> Result<(), Status> {
        let mut bytes = BytesMut::new();
        put(&response, &mut bytes);
        self.io.write_all_buf(&mut bytes).await.map_err(connection_error)?;
        self.io.flush().await.map_err(connection_error)
    }
}

/// Reads the first message of the other side. Bytes behind it stay in `received`.
async fn read_message<M: Message + Default>(
    io: &mut (impl AsyncRead + Unpin),
    received: &mut ReceiveBuffer,
) -> Result<M, Status> {
    loop {
        match received.next(OPENING_BYTES_MAX)? {
            Some(Frame::Message(message)) => return decode(message),
            Some(Frame::Ping | Frame::Pong) => {}
            None => {
                if io.read_buf(received.with_room()).await.map_err(connection_error)? == 0 {
                    return Err(connection_error(io::ErrorKind::UnexpectedEof.into()));
                }
            }
        }
    }
}

pub(crate) fn connection_error(error: io::Error) -> Status {
    let mut status = Status::unavailable(format!("the connection broke: {error}"));
    status.set_source(std::sync::Arc::new(error));
    status
}
