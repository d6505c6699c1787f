//! Checks and makes AWS Signature Version 4 in the `Authorization` header. Signatures in the query string are not
//! supported.
//!
//! Both sides build a *canonical request* from the method, the path, the signed headers and the body's hash. Its hash
//! goes into the *string to sign*. The signature is an HMAC of that string, under a key that is derived from the secret
//! and the *scope*: the day, the region and the service.

use std::time::Duration;

use aws_lc_rs::{constant_time, digest, hmac};
use http::request::Parts;
use parking_lot::RwLock;
use time::{Date, OffsetDateTime, UtcOffset, format_description::well_known::Rfc2822};

use crate::error::{ApiError, ErrorKind, Result};

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const SKEW_MAX_SECONDS: i64 = 15 * 60;
/// A call that is signed for this region is never relayed to another one.
pub const LOCAL_REGION: &str = "local";
/// How the key id of a session of ours begins. SDKs know a temporary key by the first four letters.
pub const SESSION_KEY_PREFIX: &str = "ASIADYNAMO";

/// The services for which a request can be signed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Service {
    /// DynamoDB, with its streams.
    DynamoDb,
    /// The Security Token Service.
    Sts,
}

/// What a signature says about its sender.
#[derive(Clone, Copy)]
pub struct Sender<'a> {
    /// The access key's id.
    pub key_id: &'a str,
    /// The region that the call is meant for.
    pub region: &'a str,
    /// The session token of a temporary key.
    pub token: Option<&'a str>,
}

/// A secret access key. It has no `Debug`, so it can't get into a log.
pub struct Secret {
    text: String,
    /// The scope of the last valid signature, and its signing key. Deriving that key takes four HMACs.
    last: RwLock<Option<(String, hmac::Key)>>,
}

impl Secret {
    /// A secret that has verified nothing yet.
    pub fn new(text: String) -> Secret {
        Secret { text, last: RwLock::new(None) }
    }

    /// The secret in plain text.
    pub fn expose(&self) -> &str {
        &self.text
    }

    /// As [`Secret::sign_as`], with the key `key_id`, for [`LOCAL_REGION`] and the path `/`.
    pub fn sign(
        &self,
        key_id: &str,
        host: &str,
        target: &str,
        body: &[u8],
        since_1970: Duration,
    ) -> Vec<(&'static str, String)> {
        self.sign_as(Sender { key_id, region: LOCAL_REGION, token: None }, host, "/", target, body, since_1970)
    }

    /// The headers of a signed call. `path` is as in its URL, and `target` is its `X-Amz-Target`.
    pub fn sign_as(
        &self,
        sender: Sender<'_>,
        host: &str,
        path: &str,
        target: &str,
        body: &[u8],
        since_1970: Duration,
    ) -> Vec<(&'static str, String)> {
        let Sender { key_id, region, token } = sender;
        let date = basic_format(OffsetDateTime::UNIX_EPOCH + since_1970);
        let scope = format!("{}/{region}/dynamodb/aws4_request", &date[..8]);
        // The signature needs them sorted by name.
        let mut headers = vec![
            ("content-type", "application/x-amz-json-1.0".to_owned()),
            ("host", host.to_owned()),
            ("x-amz-date", date.clone()),
        ];
        headers.extend(token.map(|token| ("x-amz-security-token", token.to_owned())));
        headers.push(("x-amz-target", target.to_owned()));

        let names = Vec::from_iter(headers.iter().map(|(name, _)| *name)).join(";");
        let lines = String::from_iter(headers.iter().flat_map(|(name, value)| [*name, ":", value, "\n"]));
        let head = format!("POST\n{}\n\n{lines}\n{names}\n", canonical_path(path));
        let canonical_request = [head.as_bytes(), &sha256(body)].concat();
        let text = string_to_sign(&date, &scope, &canonical_request);

        let mut last = self.last.write();
        last.take_if(|(known, _)| *known != scope);
        let (_, key) = last.get_or_insert_with(|| (scope.clone(), self.signing_key(&scope)));
        let signature = to_hex(hmac::sign(key, &text).as_ref());
        let signature = String::from_utf8_lossy(&signature);
        let authorization =
            format!("{ALGORITHM} Credential={key_id}/{scope}, SignedHeaders={names}, Signature={signature}");
        headers.push(("authorization", authorization));
        headers
    }

    /// `scope` is `day/region/service/aws4_request`.
    fn has_signed(&self, scope: &str, text: &[u8], signature: &str) -> bool {
        let matches = |key: &hmac::Key| {
            constant_time::verify_slices_are_equal(&to_hex(hmac::sign(key, text).as_ref()), signature.as_bytes())
                .is_ok()
        };
        if let Some((_, key)) = self.last.read().as_ref().filter(|(known, _)| known == scope) {
            return matches(key);
        }
        let key = self.signing_key(scope);
        let is_valid = matches(&key);
        // Only a valid signature replaces the cached key, so that forged requests can't evict it.
        if is_valid {
            *self.last.write() = Some((scope.to_owned(), key));
        }
        is_valid
    }

    fn signing_key(&self, scope: &str) -> hmac::Key {
        let key = |bytes: &[u8]| hmac::Key::new(hmac::HMAC_SHA256, bytes);
        let first = key(["AWS4", &self.text].concat().as_bytes());
        scope.split('/').fold(first, |last, part| key(hmac::sign(&last, part.as_bytes()).as_ref()))
    }
}

/// What a request claims about its sender. Only [`Signed::verify`] proves it.
#[derive(Debug, Clone)]
pub struct Signed {
    /// `key id/day/region/service/aws4_request`
    credential: String,
    /// The names of the signed headers, with `;` between them.
    headers: String,
    signature: String,
    date: String,
}

impl Signed {
    /// Reads the headers.
    ///
    /// # Errors
    /// The request has no signature, or a part of it is missing.
    pub fn parse(request: &Parts) -> Result<Signed, ApiError> {
        let header = |name: &str| request.headers.get(name).and_then(|value| value.to_str().ok());
        let Some(authorization) = header("authorization").filter(|text| text.starts_with("AWS4-")) else {
            return Err(ApiError::new(ErrorKind::MissingToken, "Request is missing Authentication Token"));
        };
        if request.uri.query().is_some_and(|query| query.contains("X-Amz-Algorithm")) {
            return Err(invalid("The request has a signature both in its query string and in a header."));
        }
        let (algorithm, fields) = authorization.split_once(' ').unwrap_or((authorization, ""));

        let mut missing = Vec::new();
        // Some clients put only spaces between the fields. Others have a space in their key's id.
        let mut fields = Vec::from_iter(fields.split(',').map(str::trim));
        if fields.len() < 3 {
            fields = fields.into_iter().flat_map(str::split_whitespace).collect();
        }
        let [credential, signature, headers] = ["Credential", "Signature", "SignedHeaders"].map(|name| {
            let value = fields.iter().find_map(|field| field.strip_prefix(name)?.strip_prefix('='));
            if value.is_none() {
                missing.push(format!("Authorization header requires '{name}' parameter."));
            }
            value.unwrap_or_default().to_owned()
        });
        let date = header("x-amz-date").or_else(|| header("date")).unwrap_or_default();
        let date = from_rfc_2822(date).unwrap_or_else(|| date.to_owned());
        if date.is_empty() {
            missing.push("Authorization header requires existence of either a 'X-Amz-Date' or a 'Date' header.".into());
        }

        if !missing.is_empty() {
            return Err(incomplete(&missing.join(" ")));
        }
        if algorithm != ALGORITHM {
            return Err(incomplete(&format!("Unsupported AWS 'algorithm': '{algorithm}'.")));
        }
        if credential.split('/').count() != 5 {
            return Err(incomplete("Credential must have the form keyid/date/region/service/aws4_request."));
        }
        Ok(Signed { credential, headers, signature, date })
    }

    /// The access key's id.
    pub fn key_id(&self) -> &str {
        self.part(0)
    }

    /// The region for which the client has signed.
    pub fn region(&self) -> &str {
        self.part(2)
    }

    /// When the client has signed, in seconds since 1970. `None` if the date is unreadable.
    pub fn seconds(&self) -> Option<i64> {
        seconds_since_1970(&self.date)
    }

    fn part(&self, position: usize) -> &str {
        self.credential.split('/').nth(position).unwrap_or_default()
    }

    /// Checks that an owner of the secret has signed this request for the service, within 15 minutes of `wall_ms`.
    ///
    /// # Errors
    /// `InvalidSignatureException`, or `IncompleteSignatureException` for an unreadable date.
    pub fn verify(
        &self,
        service: Service,
        request: &Parts,
        body: &[u8],
        secret: &Secret,
        wall_ms: u64,
    ) -> Result<(), ApiError> {
        self.check_date(wall_ms)?;
        self.check_scope(service)?;
        let scope = &self.credential[self.key_id().len() + 1..];
        let body_hash = sha256(body);
        let is_signed = |host: Option<&str>| {
            let text = string_to_sign(&self.date, scope, &self.canonical_request(request, host, &body_hash));
            secret.has_signed(scope, &text, &self.signature)
        };
        // aiodynamo sends the host with its port, and signs it without.
        if is_signed(None) || host_without_port(request).is_some_and(|host| is_signed(Some(host))) {
            return Ok(());
        }
        Err(invalid(
            "The request signature we calculated does not match the signature you provided. Check the secret access \
             key, and that no proxy changes the Host header or the path.",
        ))
    }

    /// SDKs correct their clock when they see the beginnings of these messages.
    fn check_date(&self, wall_ms: u64) -> Result<()> {
        let date = &self.date;
        let Some(signed) = self.seconds() else {
            return Err(incomplete(&format!("Date must be in ISO-8601 'basic format'. Got '{date}'.")));
        };
        let age = (wall_ms / 1000) as i64 - signed;
        if age.abs() <= SKEW_MAX_SECONDS {
            return Ok(());
        }
        let state = if age > 0 { "expired" } else { "not yet current" };
        Err(invalid(&format!("Signature {state}: {date} is over 15 minutes from the node's time. Check both clocks.")))
    }

    fn check_scope(&self, service: Service) -> Result<()> {
        // Without the target, an eavesdropper could send a signed GetItem again as DeleteItem.
        let (service, needed_headers): (_, &[_]) = match service {
            Service::DynamoDb => ("dynamodb", &["host", "x-amz-target"]),
            Service::Sts => ("sts", &["host"]),
        };
        for &name in needed_headers {
            if !self.headers.split(';').any(|signed| signed == name) {
                return Err(invalid(&format!("'{name}' must be a 'SignedHeader' in the AWS Authorization.")));
            }
        }
        // A name that is repeated many times would make the canonical request huge.
        if !self.headers.split(';').is_sorted_by(|one, next| one < next)
            || self.headers.bytes().any(|byte| byte.is_ascii_uppercase())
        {
            return Err(invalid("SignedHeaders must be distinct, sorted and in lower case."));
        }
        if self.date.get(..8) != Some(self.part(1)) {
            return Err(invalid("Date in Credential scope does not match the date of the request."));
        }
        if self.credential.strip_suffix("/aws4_request").and_then(|rest| rest.rsplit('/').next()) != Some(service) {
            return Err(invalid(&format!("Credential should be scoped to correct service: '{service}'.")));
        }
        Ok(())
    }

    /// `host` replaces the value of the header `Host`.
    fn canonical_request(&self, request: &Parts, host: Option<&str>, body_hash: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(512);
        let query = canonical_query(request.uri.query().unwrap_or_default());
        for text in [request.method.as_str(), "\n", &canonical_path(request.uri.path()), "\n", &query, "\n"] {
            out.extend_from_slice(text.as_bytes());
        }
        for name in self.headers.split(';') {
            out.extend_from_slice(name.as_bytes());
            out.push(b':');
            match host {
                Some(host) if name == "host" => out.extend_from_slice(host.as_bytes()),
                _ => push_header_values(request, name, &mut out),
            }
            out.push(b'\n');
        }
        for bytes in [b"\n", self.headers.as_bytes(), b"\n", body_hash] {
            out.extend_from_slice(bytes);
        }
        out
    }
}

/// Appends all values of a header, with commas between them, and with single spaces between their words.
fn push_header_values(request: &Parts, name: &str, out: &mut Vec<u8>) {
    for (index, value) in request.headers.get_all(name).iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        let words = value.as_bytes().split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
        for (index, word) in words.enumerate() {
            if index > 0 {
                out.push(b' ');
            }
            out.extend_from_slice(word);
        }
    }
}

fn string_to_sign(date: &str, scope: &str, canonical_request: &[u8]) -> Vec<u8> {
    [ALGORITHM.as_bytes(), date.as_bytes(), scope.as_bytes(), &sha256(canonical_request)].join(&b'\n')
}

/// `None` if the header `Host` has no port. An IPv6 address loses its brackets too.
fn host_without_port(request: &Parts) -> Option<&str> {
    let (host, port) = request.headers.get(http::header::HOST)?.to_str().ok()?.rsplit_once(':')?;
    port.parse::<u16>().is_ok().then(|| host.trim_matches(['[', ']']))
}

/// The path without empty and relative segments, and percent-encoded once more.
fn canonical_path(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => {
                segments.pop();
            }
            _ => segments.push(segment),
        }
    }
    let end = if path.ends_with('/') && !segments.is_empty() { "/" } else { "" };
    let mut encoded = String::from("/");
    for byte in segments.join("/").bytes().chain(end.bytes()) {
        if byte.is_ascii_alphanumeric() || b"/-._~".contains(&byte) {
            encoded.push(byte.into());
        } else {
            encoded += &format!("%{byte:02X}");
        }
    }
    encoded
}

fn canonical_query(query: &str) -> String {
    let pairs = query.split('&').filter(|pair| !pair.is_empty());
    let mut pairs: Vec<_> = pairs.map(|pair| pair.split_once('=').unwrap_or((pair, ""))).collect();
    pairs.sort_unstable();
    pairs.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&")
}

/// Turns `Fri, 25 Dec 2026 06:00:00 GMT` into `20261225T060000Z`, which is the form that clients sign.
fn from_rfc_2822(date: &str) -> Option<String> {
    OffsetDateTime::parse(date, &Rfc2822).ok()?.checked_to_offset(UtcOffset::UTC).map(basic_format)
}

fn basic_format(date: OffsetDateTime) -> String {
    let (year, month, day) = date.to_calendar_date();
    let (hour, minute, second) = date.to_hms();
    format!("{year:04}{:02}{day:02}T{hour:02}{minute:02}{second:02}Z", u8::from(month))
}

/// Reads `20261225T060000Z`.
fn seconds_since_1970(date: &str) -> Option<i64> {
    let (day, time) = date.strip_suffix('Z')?.split_once('T')?;
    if day.len() != 8 || time.len() != 6 {
        return None;
    }
    let two_digits = |text: &str, offset: usize| text.get(offset..offset + 2)?.parse::<u8>().ok();
    let year = day.get(..4)?.parse().ok()?;
    let month = two_digits(day, 4)?.try_into().ok()?;
    let day = Date::from_calendar_date(year, month, two_digits(day, 6)?).ok()?;
    let moment = day.with_hms(two_digits(time, 0)?, two_digits(time, 2)?, two_digits(time, 4)?).ok()?;
    Some(moment.assume_utc().unix_timestamp())
}

/// In hexadecimal digits.
fn sha256(bytes: &[u8]) -> [u8; 64] {
    to_hex(digest::digest(&digest::SHA256, bytes).as_ref())
}

/// The digits of a digest of 32 bytes.
fn to_hex(digest: &[u8]) -> [u8; 64] {
    std::array::from_fn(|index| {
        let byte = digest[index / 2];
        let nibble = if index % 2 == 0 { byte >> 4 } else { byte & 0xf };
        b"0123456789abcdef"[usize::from(nibble)]
    })
}

fn invalid(message: &str) -> ApiError {
    ApiError::new(ErrorKind::InvalidSignature, message)
}

fn incomplete(message: &str) -> ApiError {
    ApiError::new(ErrorKind::IncompleteSignature, message)
}
