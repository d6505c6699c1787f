//! The endpoint where nodes get their certificates signed: `POST /sign`, with the pod's token and a certificate
//! request in PEM.
//!
//! The token alone decides what is signed. The API server says which pod the token is bound to, and the certificate
//! gets that pod's names. Only the public key is taken from the request. Every replica of the operator serves this
//! port, with or without the Lease. It reads the signing authority from the API server for each request.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use axum::{
    Router,
    body::{Body, to_bytes},
    extract::{Request, State as Shared},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
    routing::post,
};
use dynamo_crd::DynamoCluster;
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use kube::ResourceExt;
use rcgen::CertificateSigningRequestParams;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::Semaphore,
    time::{Instant, timeout},
};
use tokio_rustls::TlsAcceptor;

use super::{
    AuthorityError,
    limits::Limits,
    names,
    objects::Objects,
    requester::{self, Refusal, Requester},
    serving::{Serving, wall_s},
};

/// The largest request. A normal one has some hundred bytes.
const REQUEST_BYTES_MAX: usize = 16 << 10;
/// How much of a larger request is still read, so that its sender gets the reason for the refusal.
const READ_BYTES_MAX: usize = 256 << 10;
/// The largest token. A normal one has about a thousand bytes.
const TOKEN_BYTES_MAX: usize = 16 << 10;
/// The number of connections that are served at once. Others wait in the kernel's queue.
const CONNECTIONS_MAX: usize = 128;
/// The longest time for a connection, from its beginning to its end.
const TIMEOUT: Duration = Duration::from_secs(30);
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after a failed `accept`.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);
/// Limits for one pod. A node asks once in weeks, and again if the response was lost.
const POD_BURST: u32 = 5;
const POD_REFILL: Duration = Duration::from_secs(30);
/// Limits for all pods together, because each request leads to requests to the API server. A thousand nodes that
/// start at once all get their certificates within twenty seconds.
const ALL_BURST: u32 = 200;
const ALL_REFILL: Duration = Duration::from_millis(20);

/// The state of the endpoint.
pub struct Signer {
    client: kube::Client,
    began: Instant,
    pods: Mutex<Limits>,
    all: Mutex<Limits>,
}

/// A response without a certificate.
struct ErrorResponse {
    status: StatusCode,
    why: String,
}

impl ErrorResponse {
    fn new(status: StatusCode, why: impl Into<String>) -> ErrorResponse {
        ErrorResponse { status, why: why.into() }
    }

    /// The word for the metric.
    fn kind(&self) -> &'static str {
        match self.status {
            StatusCode::UNAUTHORIZED => "token",
            StatusCode::FORBIDDEN => "no_node",
            StatusCode::TOO_MANY_REQUESTS => "too_often",
            StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE => "bad_request",
            _ => "not_now",
        }
    }
}

impl IntoResponse for ErrorResponse {
    fn into_response(self) -> Response {
        (self.status, format!("{}\n", self.why)).into_response()
    }
}

impl From<Refusal> for ErrorResponse {
    fn from(refusal: Refusal) -> ErrorResponse {
        let status = match &refusal {
            Refusal::Unknown(_) => StatusCode::UNAUTHORIZED,
            Refusal::NoNode(_) => StatusCode::FORBIDDEN,
            Refusal::NotNow(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        ErrorResponse::new(status, refusal.to_string())
    }
}

impl From<AuthorityError> for ErrorResponse {
    fn from(error: AuthorityError) -> ErrorResponse {
        tracing::warn!("the signer can't sign: {error}");
        ErrorResponse::new(StatusCode::SERVICE_UNAVAILABLE, "the operator can't sign now: ask again")
    }
}

/// Serves the port until `stop` ends.
///
/// # Errors
/// The port can't be opened.
pub async fn serve(
    listen: SocketAddr,
    serving: Arc<Serving>,
    client: kube::Client,
    stop: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    let listener = crate::listen::listen(listen).await?;
    serve_at(listener, serving, client, stop).await
}

/// Serves a port that is already open, until `stop` ends.
///
/// # Errors
/// rustls refuses the configuration.
pub async fn serve_at(
    listener: TcpListener,
    serving: Arc<Serving>,
    client: kube::Client,
    stop: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    let acceptor = TlsAcceptor::from(serving.config()?);
    let router = router(client);
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let accepting = async {
        loop {
            let permit = permits.clone().acquire_owned().await.expect("the semaphore is never closed");
            match listener.accept().await {
                Ok((stream, _)) => {
                    let acceptor = acceptor.clone();
                    let router = router.clone();
                    tokio::spawn(async move {
                        // This may be a failed handshake or a lost connection. No client is left to report it to.
                        let _ = timeout(TIMEOUT, connection(stream, acceptor, router)).await;
                        drop(permit);
                    });
                }
                Err(error) => {
                    tracing::warn!("the signer's port can't accept a connection: {error}");
                    tokio::time::sleep(ACCEPT_RETRY).await;
                }
            }
        }
    };
    tokio::select! {
        () = accepting => {}
        () = stop => {}
    }
    Ok(())
}

async fn connection(stream: TcpStream, acceptor: TlsAcceptor, router: Router) -> anyhow::Result<()> {
    let stream = acceptor.accept(stream).await?;
    let mut http = hyper::server::conn::http1::Builder::new();
    http.keep_alive(false).timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT);
    Ok(http.serve_connection(TokioIo::new(stream), TowerToHyperService::new(router)).await?)
}

fn router(client: kube::Client) -> Router {
    let signer = Signer {
        client,
        began: Instant::now(),
        pods: Mutex::new(Limits::new(POD_BURST, POD_REFILL)),
        all: Mutex::new(Limits::new(ALL_BURST, ALL_REFILL)),
    };
    Router::new().route("/sign", post(sign)).fallback(not_found).with_state(Arc::new(signer))
}

async fn not_found() -> ErrorResponse {
    ErrorResponse::new(StatusCode::NOT_FOUND, "there is only POST /sign here")
}

async fn sign(Shared(signer): Shared<Arc<Signer>>, request: Request) -> Result<Response, !> {
    Ok(match signer.handle(request).await {
        Ok(certificate) => {
            metrics::counter!("dynamo_operator_signed_total", "outcome" => "signed").increment(1);
            let pem = [(header::CONTENT_TYPE, "application/x-pem-file")];
            (StatusCode::OK, pem, certificate).into_response()
        }
        Err(error) => {
            metrics::counter!("dynamo_operator_signed_total", "outcome" => error.kind()).increment(1);
            error.into_response()
        }
    })
}

impl Signer {
    /// Checks a request, and returns the certificate in PEM.
    async fn handle(&self, request: Request) -> Result<String, ErrorResponse> {
        let token = token(request.headers())?;
        let body = body(request.into_body()).await?;
        let signing_request = CertificateSigningRequestParams::from_pem(&body).map_err(|error| {
            ErrorResponse::new(StatusCode::BAD_REQUEST, format!("this is no certificate request as PEM: {error}"))
        })?;

        // The limit for all comes before the review, which asks the API server. The pod is known only after it.
        self.limit(&self.all, "", "too many nodes ask at once: ask again")?;
        let holder = requester::review(&self.client, &token).await?;
        self.limit(&self.pods, &holder.uid, "this pod has asked too often: ask again in a minute")?;

        let requester = requester::look_up(&self.client, &holder).await?;
        let certificate = self.certificate(&requester, &signing_request).await?;
        tracing::info!(
            cluster = requester.cluster.name_any(),
            namespace = holder.namespace,
            pod = requester.pod,
            "signed a certificate"
        );
        Ok(certificate)
    }

    async fn certificate(
        &self,
        requester: &Requester,
        signing_request: &CertificateSigningRequestParams,
    ) -> Result<String, ErrorResponse> {
        let cluster: &DynamoCluster = &requester.cluster;
        let not_now = |why: &str| ErrorResponse::new(StatusCode::SERVICE_UNAVAILABLE, why);
        let state = Objects::of(&self.client, cluster)?.read().await?;
        let authority = state.signer().ok_or_else(|| not_now("no authority of this cluster signs yet: ask again"))?;
        let leaf = names::node(cluster, &requester.cluster_name, &requester.pod, &requester.zone);
        let signed = authority.sign(&signing_request.public_key, &leaf, wall_s());
        signed.map_err(|why| AuthorityError::from(why).into())
    }

    fn limit(&self, limits: &Mutex<Limits>, requester: &str, why: &str) -> Result<(), ErrorResponse> {
        let is_allowed = limits.lock().unwrap_or_else(PoisonError::into_inner).take(requester, self.began.elapsed());
        if is_allowed { Ok(()) } else { Err(ErrorResponse::new(StatusCode::TOO_MANY_REQUESTS, why)) }
    }
}

fn token(headers: &HeaderMap) -> Result<String, ErrorResponse> {
    let header_value = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    let token = header_value.and_then(|header_value| header_value.strip_prefix("Bearer ")).map(str::trim);
    match token {
        Some(token) if !token.is_empty() && token.len() <= TOKEN_BYTES_MAX => Ok(token.to_owned()),
        _ => Err(ErrorResponse::new(StatusCode::UNAUTHORIZED, "there is no bearer token: send the pod's own")),
    }
}

async fn body(body: Body) -> Result<String, ErrorResponse> {
    let too_large = || {
        let why = format!("a certificate request has at most {REQUEST_BYTES_MAX} bytes");
        ErrorResponse::new(StatusCode::PAYLOAD_TOO_LARGE, why)
    };
    let bytes = to_bytes(body, READ_BYTES_MAX).await.map_err(|_| too_large())?;
    if bytes.len() > REQUEST_BYTES_MAX {
        return Err(too_large());
    }
    String::from_utf8(bytes.to_vec())
        .map_err(|_| ErrorResponse::new(StatusCode::BAD_REQUEST, "this is no certificate request as PEM"))
}
