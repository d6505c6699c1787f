//! The errors of STS, with AWS's codes and statuses.

use dynamo_dynamodb_server::ApiError;

use super::response::{document, element};
use crate::issuer::TokenProblem;

/// A failed call, as its client sees it. No session was made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StsError {
    /// The HTTP status.
    pub status: u16,
    /// Such as `AccessDenied`.
    pub code: &'static str,
    /// What is wrong.
    pub message: String,
}

impl StsError {
    pub(super) fn new(status: u16, code: &'static str, message: impl Into<String>) -> Self {
        // A message may quote the request, and XML can't hold every character.
        let message =
            message.into().replace(|sign: char| sign.is_control() || ('\u{fffe}'..='\u{ffff}').contains(&sign), " ");
        Self { status, code, message }
    }

    /// A parameter is wrong.
    pub fn validation(message: impl Into<String>) -> Self {
        Self::new(400, "ValidationError", message)
    }

    pub(super) fn denied(message: impl Into<String>) -> Self {
        Self::new(403, "AccessDenied", message)
    }

    /// Whether the caller was turned away for its credentials or its rights.
    pub fn is_denial(&self) -> bool {
        self.status == 403 || ["InvalidIdentityToken", "ExpiredTokenException"].contains(&self.code)
    }

    /// The body of the response.
    pub fn to_xml(&self, request_id: &str) -> String {
        let side = if self.status < 500 { "Sender" } else { "Receiver" };
        let error = [element("Type", side), element("Code", self.code), element("Message", &self.message)].concat();
        document("ErrorResponse", &format!("<Error>{error}</Error>{}", element("RequestId", request_id)))
    }
}

impl From<TokenProblem> for StsError {
    fn from(problem: TokenProblem) -> Self {
        let code =
            if matches!(problem, TokenProblem::Expired) { "ExpiredTokenException" } else { "InvalidIdentityToken" };
        Self::new(400, code, problem.message())
    }
}

/// The listener's own errors, under the names that STS has for them.
impl From<ApiError> for StsError {
    fn from(error: ApiError) -> Self {
        let (status, code) = match error.name() {
            "MissingAuthenticationTokenException" => (403, "MissingAuthenticationToken"),
            "UnrecognizedClientException" => (403, "InvalidClientTokenId"),
            "InvalidSignatureException" => (403, "SignatureDoesNotMatch"),
            "ExpiredTokenException" => (403, "ExpiredToken"),
            "AccessDeniedException" => (403, "AccessDenied"),
            "IncompleteSignatureException" => (400, "IncompleteSignature"),
            "ThrottlingException" => (400, "Throttling"),
            _ if error.status() >= 500 => (503, "ServiceUnavailable"),
            _ => (error.status(), "ValidationError"),
        };
        Self::new(status, code, error.message())
    }
}
