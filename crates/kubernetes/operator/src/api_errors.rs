//! Tells the errors of the API server apart, and puts them into words.

const NOT_FOUND: u16 = 404;
const CONFLICT: u16 = 409;
const UNPROCESSABLE: u16 = 422;

/// The API server's message, or why it was not reached.
pub fn api_message(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) => status.message.clone(),
        error => error.to_string(),
    }
}

/// The API server's message if the operator lacks a permission. It names the verb, the resource and the namespace.
/// Refusals by quotas and priority classes have the same status code, and are not meant here.
pub fn missing_permission(error: &kube::Error) -> Option<&str> {
    match error {
        kube::Error::Api(status) if status.is_forbidden() && status.message.contains(" cannot ") => {
            Some(&status.message)
        }
        _ => None,
    }
}

/// Whether the object does not exist.
pub fn is_not_found(error: &kube::Error) -> bool {
    has_code(error, NOT_FOUND)
}

/// Whether another writer was faster: the object has changed since it was read, or exists already.
pub fn is_conflict(error: &kube::Error) -> bool {
    has_code(error, CONFLICT)
}

/// Whether a write was based on an old observation: the object has changed, come or gone since.
pub fn is_stale(error: &kube::Error) -> bool {
    is_not_found(error) || is_conflict(error)
}

/// Whether a patch has named a uid, and another object has that name by now. The API server takes such a patch for an
/// attempt to change the uid.
pub fn is_replaced(error: &kube::Error) -> bool {
    has_code(error, UNPROCESSABLE) && api_message(error).contains("metadata.uid: Invalid")
}

fn has_code(error: &kube::Error, code: u16) -> bool {
    matches!(error, kube::Error::Api(status) if status.code == code)
}
