//! Turns the errors of disks and stores into sentences, and sorts them by whether waiting can help.

use std::{
    error::Error as StdError,
    io::{self, ErrorKind},
    iter,
    time::Duration,
};

use object_store::client::HttpError;

use super::{
    cloud,
    transport::{Cause, ErrorResponse, RequestFailure},
};

const NO_BUCKET: &str = "has no such bucket";
const CHECK_ENDPOINT: &str = "Check --s3-endpoint, and that the server runs";
const MAKE_ROOM: &str = "Make room, for example with `dynamo backup prune`, or use another location";
const GRANT_RIGHTS: &str = "Grant them s3:ListBucket and s3:GetObject, and to create or prune also s3:PutObject and \
                            s3:DeleteObject. If the bucket demands SSE-KMS, name its key with --s3-kms-key";
const CHECK_KMS: &str =
    "Name the bucket's KMS key with --s3-kms-key, and grant kms:GenerateDataKey and kms:Decrypt on it";
/// Codes that may come with status 400 or 403, though another attempt can succeed. So can any with `Throttl` in it.
const TRANSIENT_CODES: [&str; 12] = [
    "BadDigest",
    "BandwidthLimitExceeded",
    "IDPCommunicationError",
    "IncompleteBody",
    "LimitExceededException",
    "PriorRequestNotComplete",
    "RequestLimitExceeded",
    "RequestTimeout",
    "RequestTimeoutException",
    "SlowDown",
    "TooManyRequestsException",
    "XAmzContentSHA256Mismatch",
];
/// The codes of servers that serve only virtual-hosted addresses.
const NO_PATH_STYLE: [&str; 3] =
    ["PathStyleDomainForbidden", "SecondLevelDomainForbidden", "VirtualHostDomainRequired"];

/// Why a location can't be used. The message holds no secret.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{what}{}{advice}", if advice.is_empty() { "" } else { ". " })]
pub struct Error {
    pub(super) kind: Kind,
    what: String,
    advice: &'static str,
}

/// The class of an error, which decides whether a call is repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The object does not exist.
    Missing,
    /// No response came.
    Unreachable,
    /// The server is overloaded, or starts.
    Transient,
    /// The response is not a store's. A gateway may send it while the server behind it is down.
    NoStore,
    /// The keys are unknown, wrong or expired.
    BadKeys,
    /// The keys lack a right.
    Denied,
    /// The user has to change something else.
    Refused,
    /// The cause is not known. It is not worth waiting for, but a later run may succeed.
    Broken,
}

impl Error {
    /// Whether another attempt would fail in the same way.
    pub fn is_refusal(&self) -> bool {
        matches!(self.kind, Kind::NoStore | Kind::BadKeys | Kind::Denied | Kind::Refused)
    }

    /// The `FailureCode` and the message for a client of the DynamoDB API, who can't set the archiver's flags. `None`
    /// during an outage.
    pub(crate) fn for_client(&self) -> Option<(&'static str, String)> {
        let what = &self.what;
        match self.kind {
            Kind::Unreachable | Kind::Transient | Kind::NoStore => None,
            Kind::BadKeys | Kind::Denied => Some(("S3AccessDenied", format!("{what}. These are the archiver's keys"))),
            _ if what.contains(NO_BUCKET) => Some(("S3NoSuchBucket", what.clone())),
            _ => Some(("S3Error", what.clone())),
        }
    }

    pub(super) fn new(kind: Kind, what: impl Into<String>, advice: &'static str) -> Self {
        Self { kind, what: what.into(), advice }
    }

    pub(super) fn refused(message: impl Into<String>) -> Self {
        Self::new(Kind::Refused, message, "")
    }

    /// The message without its advice.
    pub(super) fn what(&self) -> &str {
        &self.what
    }

    /// Replaces the advice, for a server other than S3.
    fn with_advice(self, advice: &'static str) -> Self {
        Self { advice, ..self }
    }

    /// For a source of credentials, whose caller is `object_store`.
    pub(super) fn into_store(self) -> object_store::Error {
        object_store::Error::Generic { store: "the location", source: self.into() }
    }

    /// Adds what was tried.
    pub(super) fn during(self, verb: &str, object: &str) -> Self {
        Self { what: format!("can't {verb} {object}: {}", self.what), ..self }
    }

    /// Adds for how long it was tried.
    pub(super) fn after(self, waited: Duration) -> Self {
        match waited.as_secs() {
            0 => self,
            seconds => Self { what: format!("{} (tried for {seconds} s)", self.what), ..self },
        }
    }

    /// Explains an error of `object_store`. `key_origin` says where the keys came from.
    pub(super) fn of_store(error: &object_store::Error, key_origin: Option<&str>) -> Self {
        if let Some(RequestFailure { server, cause, cloud }) =
            causes(error).find_map(|cause| cause.downcast_ref::<RequestFailure>())
        {
            let unanswered = match (cause, cloud) {
                (Cause::Response(response), Some(cloud)) => return cloud.of_response(server, response),
                (Cause::Response(response), None) => {
                    return of_response(server, response, key_origin.unwrap_or("the command"));
                }
                (Cause::Connection(error), _) => of_connection(server, &root_cause(error)),
                (Cause::Timeout(limit), _) => of_silence(server, *limit),
            };
            return if cloud.is_some() { unanswered.with_advice(cloud::CHECK_NETWORK) } else { unanswered };
        }
        // A source of credentials has failed, and has explained that itself.
        if let Some(of_credentials) = causes(error).find_map(|cause| cause.downcast_ref::<Self>()) {
            return of_credentials.clone();
        }
        let cause = root_cause(error);
        match (error, causes(error).find_map(|cause| cause.downcast_ref::<io::Error>())) {
            (object_store::Error::NotFound { .. }, _) => Self::new(Kind::Missing, "it does not exist", ""),
            (_, Some(error)) => Self::of_file(error),
            _ if cause.contains("No CA certificates") => {
                Self::refused("this system has no certificate authorities. Give the server's authority with --s3-ca")
            }
            _ => Self::new(Kind::Broken, cause, ""),
        }
    }

    /// For a request to a server that issues AWS credentials. The caller adds the advice.
    pub(super) fn of_issuer(error: &HttpError) -> Self {
        let Some(RequestFailure { server, cause, .. }) =
            causes(error).find_map(|cause| cause.downcast_ref::<RequestFailure>())
        else {
            return Self::new(Kind::Broken, root_cause(error), "");
        };
        match cause {
            Cause::Connection(error) => of_connection(server, &root_cause(error)),
            Cause::Timeout(limit) => of_silence(server, *limit),
            Cause::Response(response) => {
                let is_overloaded = matches!(response.status.as_u16(), 408 | 429 | 500..);
                let kind =
                    if is_overloaded || is_transient_code(&response.code) { Kind::Transient } else { Kind::Denied };
                Self::new(kind, format!("{server} answers {response}"), "")
            }
        }
    }

    /// Explains an error of a folder's disk.
    pub(super) fn of_file(error: &io::Error) -> Self {
        let check_rights = "Check the folder's owner and rights, or use another location";
        let (kind, advice) = match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
                return Self::new(Kind::Refused, "the disk is full", MAKE_ROOM);
            }
            ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => (Kind::Refused, check_rights),
            ErrorKind::NotADirectory | ErrorKind::InvalidFilename => (Kind::Refused, "Check the path"),
            _ => (Kind::Broken, "Check the disk"),
        };
        Self::new(kind, error.to_string(), advice)
    }
}

/// An error and its sources, the outermost first.
pub fn causes<'a>(error: &'a (dyn StdError + 'static)) -> impl Iterator<Item = &'a (dyn StdError + 'static)> {
    iter::successors(Some(error), |&error| error.source())
}

pub fn root_cause(error: &(dyn StdError + 'static)) -> String {
    causes(error).last().unwrap_or(error).to_string()
}

fn is_transient_code(code: &str) -> bool {
    TRANSIENT_CODES.contains(&code) || code.contains("Throttl")
}

fn of_silence(server: &str, limit: Duration) -> Error {
    of_connection(server, &format!("it was silent for {} s", limit.as_secs()))
}

/// Explains why there was no response, by the text of the innermost error.
fn of_connection(server: &str, cause: &str) -> Error {
    if cause.contains("UnsupportedCertVersion") {
        let advice = "Give the server one of version 3, as `openssl req -x509` makes it";
        Error::new(Kind::Refused, format!("{server} has a certificate of X.509 version 1"), advice)
    } else if cause.contains("certificate") {
        let advice = "Give its authority or its own certificate with --s3-ca. The certificate must not have expired, \
                      and has to name this host";
        Error::new(Kind::Refused, format!("{server} is not trusted: {cause}"), advice)
    } else if cause.contains("corrupt message") {
        Error::new(Kind::NoStore, format!("{server} does not speak TLS"), "Check the port, or use http://")
    } else if cause.contains("lookup address") {
        let advice = "Check --s3-endpoint. With --s3-addressing virtual-hosted, BUCKET.HOST has to be a known name";
        Error::new(Kind::Unreachable, format!("{server} does not answer: {cause}"), advice)
    } else {
        Error::new(Kind::Unreachable, format!("{server} does not answer: {cause}"), CHECK_ENDPOINT)
    }
}

/// Explains an error response of S3. The first arm that fits wins, so codes come before bare statuses.
fn of_response(server: &str, response: &ErrorResponse, key_origin: &str) -> Error {
    let ErrorResponse { status, code, region, message, lists_buckets } = response;
    // The name of a bucket or a role says nothing about the cause.
    let is_name = |word: &&str| ["arn:aws:s3:", "arn:aws:iam:", "arn:aws:sts:"].iter().any(|part| word.contains(part));
    let prose = Vec::from_iter(message.split(' ').filter(|word| !is_name(word))).join(" ");
    let words = format!("{code} {prose}").to_lowercase();
    let error = |kind, what: &str, advice| Error::new(kind, format!("{server} {what} ({response})"), advice);
    let bad_keys = |what, advice| error(Kind::BadKeys, &format!("{what} from {key_origin}"), advice);
    let transient =
        || error(Kind::Transient, "is overloaded or failing", "If that lasts, look at the server, or raise --patience");
    match (status.as_u16(), code.as_str()) {
        // A bare 404 may be a gateway's, and does not prove that the object is gone.
        (_, "NoSuchKey") => error(Kind::Missing, "has no such object", ""),
        (_, "NoSuchBucket" | "InvalidBucketName") => {
            error(Kind::Refused, NO_BUCKET, "Check the S3 bucket's name, or create it first")
        }
        _ if *lists_buckets => error(
            Kind::Refused,
            "does not find the bucket in the address",
            "Use the other --s3-addressing: path or virtual-hosted",
        ),
        _ if NO_PATH_STYLE.contains(&code.as_str())
            || (!status.is_server_error()
                && ["virtual host", "virtual-host"].iter().any(|part| words.contains(part))) =>
        {
            error(Kind::Refused, "wants the bucket in the host name", "Add --s3-addressing virtual-hosted")
        }
        (_, "InvalidAccessKeyId") => bad_keys("does not know the access key", "Check the key and --s3-endpoint"),
        (_, "SignatureDoesNotMatch") => bad_keys("refuses the secret key", "Check that it belongs to the access key"),
        _ if code.contains("Token") => bad_keys("refuses the token", "It may have expired: renew the keys"),
        (_, "RequestTimeTooSkewed") => error(Kind::Refused, "has another time", "Set this machine's clock"),
        (301 | 307, _) | (_, "AuthorizationHeaderMalformed" | "InvalidRegion") if !region.is_empty() => {
            error(Kind::Refused, &format!("expects the region {region}"), "Give it with --s3-region")
        }
        (_, "InvalidObjectState") => error(
            Kind::Refused,
            "has moved the object to an archive",
            "Bring it back, and remove the lifecycle rule for this path",
        ),
        (status, _) if status == 507 || code.contains("QuotaExceeded") => error(Kind::Refused, "is full", MAKE_ROOM),
        _ if is_transient_code(code) => transient(),
        (400 | 403 | 404 | 501, _) if ["kms", "encryption"].iter().any(|part| words.contains(part)) => {
            error(Kind::Refused, "refuses the request because of its encryption", CHECK_KMS)
        }
        (501, _) => error(Kind::Refused, "does not support the request", "Check --s3-endpoint"),
        (408 | 409 | 429 | 500.., _) => transient(),
        (_, "") => error(
            Kind::NoStore,
            "does not answer like an S3 server",
            "Check the port of --s3-endpoint, and whether it needs https://",
        ),
        (401 | 403, _) => error(Kind::Denied, &format!("denies this to the keys from {key_origin}"), GRANT_RIGHTS),
        _ => error(
            Kind::Refused,
            "refuses the request",
            "Check --s3-endpoint, --s3-region, --s3-addressing and the server's log",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind(status: u16, code: &str, message: &str) -> Kind {
        let status = status.try_into().unwrap();
        let code = code.to_owned();
        let message = message.to_owned();
        of_response(
            "server",
            &ErrorResponse { status, code, region: String::new(), message, lists_buckets: false },
            "keys",
        )
        .kind
    }

    #[test]
    fn a_certificate_of_version_1_is_not_asked_for_again() {
        let error = of_connection("server", "invalid peer certificate: Other(OtherError(UnsupportedCertVersion))");
        assert!(error.to_string().contains("version 1") && !error.to_string().contains("--s3-ca"), "{error}");
    }

    #[test]
    fn a_word_in_a_name_or_in_an_outage_is_not_the_cause() {
        assert_eq!(kind(503, "", "No virtual host is available"), Kind::Transient);
        assert_eq!(kind(403, "AccessDenied", "may not s3:PutObject on arn:aws:s3:::backups-kms/x"), Kind::Denied);
        assert_eq!(kind(403, "AccessDenied", "may not kms:GenerateDataKey"), Kind::Refused);
    }
}
