//! The console's HTTP server. It serves the pages to any program on this machine, and calls only to the holder of the
//! token.
//!
//! | rule | without it |
//! | --- | --- |
//! | `Host` names loopback | a web page could point its own name at this port (DNS rebinding) |
//! | `Origin` is the console's | another page could send calls |
//! | a header has the token | other users of the machine would get your rights. A cookie would go to every port |
//! | the policy allows no HTML from strings | a stored key could run as a script |

use std::{net::Ipv4Addr, sync::Arc};

use axum::{
    Router,
    body::to_bytes,
    extract::{Request, State},
    http::{HeaderMap, Method, StatusCode, header, uri::Authority},
    response::{IntoResponse, Response},
};
use dynamo_terminal::failure::{Exit, Failure};
use dynamo_tls::{Token, Tokens};
use futures_util::{StreamExt, stream};
use serde_json::{Value, json};
use tokio::{
    net::TcpListener,
    sync::{mpsc, oneshot},
};

use crate::{
    Source,
    calls::{Call, Console},
};

const POLICY: &str = "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'";
/// Further calls wait.
const CALLS_MAX: usize = 64;
const CALL_BYTES_MAX: usize = 16 << 20;

macro_rules! embedded {
    ($($name:literal),*) => { &[$(($name, include_str!(concat!("../pages/", $name)))),*] };
}

const FILES: &[(&str, &str)] = embedded!(
    "index.html",
    "console.css",
    "icon.svg",
    "main.js",
    "api.js",
    "dom.js",
    "format.js",
    "cluster.js",
    "ring.js",
    "nodes.js",
    "guide.js",
    "buckets.js",
    "key.js",
    "typed.js",
    "tables.js",
    "settings.js",
    "define.js",
    "plain.js",
    "activity.js",
    "regions.js",
    "chart.js",
    "search.js",
    "items.js",
    "download.js",
    "editor.js",
    "partiql.js",
    "hot.js"
);

/// A call on its way from the HTTP server to the [`Console`].
struct QueuedCall {
    call: Call,
    /// It is closed once the page no longer waits.
    reply: oneshot::Sender<Result<Value, Failure>>,
}

struct Server {
    calls: mpsc::Sender<QueuedCall>,
    may_write: bool,
    tokens: Tokens,
}

/// Opens the port. Returns the URL with a new token, and the future that serves it.
pub async fn listen(source: Source, port: Option<u16>) -> Result<(String, impl Future<Output = !>), Failure> {
    let port = port.unwrap_or(0);
    let cannot_listen =
        |error| Failure::usage(format!("the console can't listen on port {port}: {error}. Choose another port"));
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(cannot_listen)?;
    let token = format!("{:032x}", rand::random::<u128>());
    let url = format!("http://{}/#token={token}", listener.local_addr().map_err(cannot_listen)?);
    let tokens = Tokens::parse(&token).expect("it is long enough");
    let (calls, queue) = mpsc::channel(CALLS_MAX);
    let server = Arc::new(Server { calls, may_write: source.may_write(), tokens });
    tokio::spawn(axum::serve(listener, Router::new().fallback(respond).with_state(server)).into_future());
    Ok((url, respond_to_all(Console::new(source), queue)))
}

/// The calls run here, because the client's futures for administration can't move between axum's threads. A write goes
/// on if its page is closed.
async fn respond_to_all(console: Console, mut queue: mpsc::Receiver<QueuedCall>) -> ! {
    let answer = async |QueuedCall { call, mut reply }: QueuedCall| {
        let only_reads = call.only_reads();
        tokio::select! {
            result = console.respond(call) => { let _ = reply.send(result); }
            () = reply.closed(), if only_reads => {}
        }
    };
    stream::poll_fn(|context| queue.poll_recv(context)).for_each_concurrent(CALLS_MAX, &answer).await;
    unreachable!("axum goes on after each error")
}

async fn respond(State(server): State<Arc<Server>>, request: Request) -> impl IntoResponse {
    let response = match (request.method(), request.uri().path()) {
        _ if !is_from_here(request.headers()) => {
            refusal(StatusCode::FORBIDDEN, "the console answers only its own pages: open the URL that it has printed")
        }
        (&Method::POST, "/api") => server.call(request).await,
        (&Method::GET | &Method::HEAD, "/") => file("index.html"),
        (&Method::GET | &Method::HEAD, path) => file(path.trim_start_matches('/')),
        _ => StatusCode::METHOD_NOT_ALLOWED.into_response(),
    };
    let headers = [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    (headers, response)
}

/// Whether `Host` names loopback, and each `Origin` is that host. The port may be any, for a tunnel of SSH.
fn is_from_here(headers: &HeaderMap) -> bool {
    let host = headers.get(header::HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
    let host = host.filter(|host| ["127.0.0.1", "localhost", "[::1]"].contains(&host.host()));
    host.is_some_and(|host| headers.get_all(header::ORIGIN).iter().all(|origin| *origin == format!("http://{host}")))
}

fn file(name: &str) -> Response {
    let Some((_, text)) = FILES.iter().find(|(known, _)| *known == name) else {
        return refusal(StatusCode::NOT_FOUND, "the console has no such file: open the URL that it has printed");
    };
    let kind = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    ([(header::CONTENT_TYPE, kind)], *text).into_response()
}

impl Server {
    /// Checks the token, the size and the right to write, and then has the call answered.
    async fn call(&self, request: Request) -> Response {
        let bearer =
            request.headers().get(header::AUTHORIZATION).and_then(|value| dynamo_tls::bearer(value.as_bytes()));
        if bearer.is_none_or(|token| !self.tokens.contains(&Token::of(token))) {
            let why = "this page lacks the console's token, which is new at each start: open the whole URL that the \
                console has printed";
            return refusal(StatusCode::UNAUTHORIZED, why);
        }

        let Ok(body) = to_bytes(request.into_body(), CALL_BYTES_MAX).await else {
            let why = "the console takes 16 MiB at most: nothing was written; use `dynamo put`";
            return refusal(StatusCode::PAYLOAD_TOO_LARGE, why);
        };
        let call: Call = match serde_json::from_slice(&body) {
            Ok(call) => call,
            Err(error) => return refusal(StatusCode::BAD_REQUEST, &format!("nothing was done: {error}")),
        };
        if !call.only_reads() && !self.may_write {
            return refusal(
                StatusCode::FORBIDDEN,
                "this console only reads: nothing was written; start it with --write",
            );
        }

        let (reply, response) = oneshot::channel();
        // A closed queue drops `reply`, and that fails the wait below.
        let _ = self.calls.send(QueuedCall { call, reply }).await;
        match response.await.unwrap_or_else(|_| Err(Failure::unavailable("the console is ending"))) {
            Ok(response) => document(StatusCode::OK, &response),
            Err(Failure::Message(Exit::Unavailable, why)) => refusal(StatusCode::SERVICE_UNAVAILABLE, &why),
            Err(Failure::Message(_, why)) => refusal(StatusCode::BAD_REQUEST, &why),
            Err(Failure::Silent(_) | Failure::BrokenPipe) => unreachable!("a call prints nothing"),
        }
    }
}

fn refusal(status: StatusCode, why: &str) -> Response {
    document(status, &json!({ "error": why }))
}

fn document(status: StatusCode, document: &Value) -> Response {
    (status, [(header::CONTENT_TYPE, "application/json")], document.to_string()).into_response()
}
