//! What the errors of Azure Blob Storage and Google Cloud Storage mean.

use super::{Error, failure::Kind, transport::ErrorResponse};

pub const CHECK_NETWORK: &str = "Check the location's URL, its endpoint, and the network";

/// A store other than S3.
#[derive(Debug)]
pub struct Cloud {
    /// Where the credentials come from.
    pub key_origin: String,
    /// The advice for a denial.
    pub denial_advice: &'static str,
}

impl Cloud {
    /// Explains an error response. The first arm that fits wins, so codes come before bare statuses.
    pub fn of_response(&self, server: &str, response: &ErrorResponse) -> Error {
        let error = |kind, what: &str, advice| Error::new(kind, format!("{server} {what} ({response})"), advice);
        let refuses_keys = || {
            let advice = "They may be wrong or have expired. Check them, and this machine's clock";
            error(Kind::BadKeys, &format!("refuses the credentials from {}", self.key_origin), advice)
        };
        match (response.status.as_u16(), response.code.as_str()) {
            // A bare 404 may be a gateway's, and does not prove that the object is gone.
            (_, "BlobNotFound" | "NoSuchKey") => error(Kind::Missing, "has no such object", ""),
            (_, "ContainerNotFound" | "ContainerBeingDeleted" | "NoSuchBucket" | "InvalidBucketName") => {
                error(Kind::Refused, "has no such bucket or container", "Check its name, or create it first")
            }
            (_, "BlobArchived" | "BlobBeingRehydrated") => error(
                Kind::Refused,
                "has moved the object to an archive",
                "Bring it back, and remove the lifecycle rule for this path",
            ),
            (_, code) if ["Immutable", "Retention", "Hold"].iter().any(|word| code.contains(word)) => error(
                Kind::Refused,
                "keeps the object from being replaced or deleted",
                "Locks and pruning need that. Protect backups by versions or soft delete instead",
            ),
            (401, _) | (_, "AuthenticationFailed" | "ExpiredToken" | "InvalidSecurity") => refuses_keys(),
            // Token servers answer in JSON.
            (400 | 403, "") if response.message.contains("\"error\"") => refuses_keys(),
            (501, _) => error(Kind::Refused, "does not support the request", CHECK_NETWORK),
            // Google allows one write a second to an object's name.
            (408 | 429 | 500.., _) | (_, "RequestTimeout" | "IncompleteBody") => {
                error(Kind::Transient, "is overloaded or failing", "If that lasts, raise --patience")
            }
            (_, "") => error(Kind::NoStore, "does not answer like this store", CHECK_NETWORK),
            (403, _) => error(
                Kind::Denied,
                &format!("denies this to the credentials from {}", self.key_origin),
                self.denial_advice,
            ),
            _ => error(Kind::Refused, "refuses the request", "Check the location's URL and the store's settings"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_store_s_own_word_shows_that_an_object_is_missing_and_no_conflict_passes() {
        for (status, code, kind) in [
            (404, "BlobNotFound", Kind::Missing),
            (404, "NoSuchKey", Kind::Missing),
            (404, "", Kind::NoStore),
            (404, "ContainerNotFound", Kind::Refused),
            (404, "ResourceNotFound", Kind::Refused),
            (409, "BlobArchived", Kind::Refused),
            (409, "BlobImmutableDueToPolicy", Kind::Refused),
            (403, "RetentionPolicyNotMet", Kind::Refused),
            (403, "AuthenticationFailed", Kind::BadKeys),
            (401, "AuthenticationRequired", Kind::BadKeys),
            (403, "AuthorizationPermissionMismatch", Kind::Denied),
            (403, "AccessDenied", Kind::Denied),
            (429, "SlowDown", Kind::Transient),
            (500, "OperationTimedOut", Kind::Transient),
            (503, "ServerBusy", Kind::Transient),
        ] {
            let response = ErrorResponse {
                status: status.try_into().unwrap(),
                code: code.to_owned(),
                region: String::new(),
                message: String::new(),
                lists_buckets: false,
            };
            assert_eq!(
                Cloud { key_origin: String::new(), denial_advice: "" }.of_response("server", &response).kind,
                kind,
                "{response}"
            );
        }
    }
}
