//! Explains why a TLS handshake failed, and what to do about it. Callers report all other connection errors
//! themselves.

use std::{error::Error, fmt};

use rustls::{AlertDescription, CertificateError, Error as Tls, InvalidMessage};

/// The server's certificate is trusted, but belongs to another node than the expected one.
#[derive(Debug)]
pub struct WrongPeer(pub String);

impl fmt::Display for WrongPeer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Error for WrongPeer {}

/// Why this side or the other refused TLS, as far as that is known. `None` if the error has another cause.
pub fn refusal(error: &(dyn Error + 'static)) -> Option<String> {
    let mut next = Some(error);
    let mut root_cause = error;
    while let Some(error) = next {
        root_cause = error;
        if let Some(wrong_peer) = error.downcast_ref::<WrongPeer>() {
            return Some(wrong_peer.0.clone());
        }
        if let Some(tls) = error.downcast_ref::<Tls>() {
            return explain(tls);
        }
        // `io::Error::source` skips the error inside it.
        let inner = error.downcast_ref::<std::io::Error>().and_then(|error| error.get_ref());
        next = match inner {
            Some(inner) => Some(inner as &(dyn Error + 'static)),
            None => error.source(),
        };
    }

    // An HTTP/2 error keeps the cause only as text.
    let text = root_cause.to_string();
    let (_, alert) = text.split_once("received fatal alert: ")?;
    let alert = CERTIFICATE_ALERTS.into_iter().find(|known| alert.starts_with(&format!("{known:?}")))?;
    explain_alert(alert)
}

/// Alerts of the other side about our certificate. It sends any other alert later than these. By then it may have
/// carried out the request, so that is not a refusal.
const CERTIFICATE_ALERTS: [AlertDescription; 8] = [
    AlertDescription::CertificateExpired,
    AlertDescription::UnknownCA,
    AlertDescription::DecryptError,
    AlertDescription::CertificateRequired,
    AlertDescription::BadCertificate,
    AlertDescription::UnsupportedCertificate,
    AlertDescription::CertificateUnknown,
    AlertDescription::AccessDenied,
];

fn explain(error: &Tls) -> Option<String> {
    Some(match error {
        Tls::InvalidCertificate(error) => explain_certificate(error),
        // Of a node's ports, only that of the DynamoDB API refuses HTTP/2.
        Tls::AlertReceived(AlertDescription::NoApplicationProtocol) => {
            "this is no clients' port. If it is the DynamoDB API, give its URL as --dynamodb-endpoint".to_owned()
        }
        Tls::AlertReceived(alert) => return explain_alert(*alert),
        Tls::NoCertificatesPresented => "the other side showed no certificate, and needs one here".to_owned(),
        Tls::InvalidMessage(InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion) => {
            "the other side speaks no TLS".to_owned()
        }
        Tls::PeerIncompatible(_) | Tls::NoApplicationProtocol => {
            format!("the other side's TLS is incompatible: {error}")
        }
        _ => return None,
    })
}

fn explain_certificate(error: &CertificateError) -> String {
    use CertificateError as E;
    match error {
        E::Expired | E::ExpiredContext { .. } => {
            "the other side's certificate has expired, or this machine's clock is wrong: renew it".to_owned()
        }
        E::NotValidYet | E::NotValidYetContext { .. } => {
            "the other side's certificate is not valid yet, or this machine's clock is wrong".to_owned()
        }
        E::UnknownIssuer | E::BadSignature => {
            "the other side's certificate is of an authority that is not trusted here: check the bundle".to_owned()
        }
        E::NotValidForName | E::NotValidForNameContext { .. } => {
            format!("the other side's certificate is of another host: {error}")
        }
        E::InvalidPurpose | E::InvalidPurposeContext { .. } => {
            format!("the other side's certificate is not meant for this: {error}")
        }
        other => format!("the other side's certificate can't be accepted: {other}"),
    }
}

fn explain_alert(alert: AlertDescription) -> Option<String> {
    use AlertDescription as A;
    Some(match alert {
        A::CertificateExpired => "the other side says that our certificate has expired: renew it".to_owned(),
        A::UnknownCA | A::DecryptError => {
            "the other side does not trust the authority of our certificate: check its bundle".to_owned()
        }
        A::CertificateRequired => "the other side requires a certificate: give one".to_owned(),
        A::BadCertificate | A::UnsupportedCertificate | A::CertificateUnknown | A::AccessDenied => {
            format!("the other side does not accept our certificate ({alert:?})")
        }
        A::ProtocolVersion => "the other side does not speak TLS 1.3".to_owned(),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn what_tls_says_is_found_however_deep_it_lies_and_nothing_else_is_taken_for_it() {
        let tls = || Tls::InvalidCertificate(CertificateError::UnknownIssuer);
        let wrapped = io::Error::other(io::Error::new(io::ErrorKind::InvalidData, tls()));
        assert!(refusal(&wrapped).unwrap().contains("not trusted here"));
        let wrong_peer = io::Error::other(WrongPeer("node-2 answers for node-1".to_owned()));
        assert_eq!(refusal(&wrong_peer).as_deref(), Some("node-2 answers for node-1"));
        assert_eq!(refusal(&io::Error::from(io::ErrorKind::ConnectionRefused)), None);
        assert_eq!(refusal(&io::Error::other(Tls::DecryptError)), None, "that may come after something was done");
    }

    #[test]
    fn a_client_at_the_port_of_the_dynamodb_api_is_told_the_flag_for_it() {
        let alert = io::Error::other(Tls::AlertReceived(AlertDescription::NoApplicationProtocol));
        assert!(refusal(&alert).unwrap().contains("--dynamodb-endpoint"));
    }

    #[test]
    fn an_alert_is_understood_from_its_words_alone_if_it_is_about_the_certificate() {
        for alert in CERTIFICATE_ALERTS {
            let text = Tls::AlertReceived(alert).to_string();
            assert_eq!(refusal(&io::Error::other(text.clone())), explain_alert(alert), "{text}");
            assert_eq!(refusal(&io::Error::other(Tls::AlertReceived(alert))), explain_alert(alert));
        }
        for other in [AlertDescription::BadRecordMac, AlertDescription::InternalError] {
            assert_eq!(refusal(&io::Error::other(Tls::AlertReceived(other).to_string())), None);
            assert_eq!(refusal(&io::Error::other(Tls::AlertReceived(other))), None);
        }
    }
}
