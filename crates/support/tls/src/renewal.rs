//! A *renewal* is what a cluster tells a distant client after a rotation: its present authorities, and the present
//! certificates of such clients. It holds no secret, because a client keeps its key.

use rustls::pki_types::{CertificateDer, pem::PemObject};
use x509_parser::parse_x509_certificate;

const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----";

/// The certificates of a text in PEM, without any key or comment.
pub fn only_certificates(pem: &str) -> String {
    blocks(pem).into_iter().map(|block| block.pem).collect()
}

/// One readable certificate.
struct Block {
    pem: String,
    public_key: Vec<u8>,
    is_authority: bool,
    not_before_s: i64,
}

/// Skips keys, comments and certificates that can't be read.
fn blocks(pem: &str) -> Vec<Block> {
    // `rest` is what follows a first line.
    let parse = |rest: &str| {
        let pem = format!("{BEGIN}{}{END}\n", rest.split_once(END)?.0);
        let der = CertificateDer::from_pem_slice(pem.as_bytes()).ok()?;
        let (_, parsed) = parse_x509_certificate(&der).ok()?;
        let not_before_s = parsed.validity().not_before.timestamp();
        Some(Block { pem, public_key: parsed.public_key().raw.to_vec(), is_authority: parsed.is_ca(), not_before_s })
    };
    pem.split(BEGIN).skip(1).filter_map(parse).collect()
}

/// Changes the contents of a client's files by a renewal.
///
/// - With a certificate, the renewal counts only if it has one for the same key that is no older. It then replaces the
///   authorities too. So files that a person has copied later win.
/// - Without one, nothing shows that the renewal is meant for this client. It only adds authorities.
pub(crate) fn apply(renewal: &str, trust: &mut Vec<u8>, chain: Option<&mut Vec<u8>>) {
    let (authorities, leaves): (Vec<_>, Vec<_>) = blocks(renewal).into_iter().partition(|block| block.is_authority);
    let authorities = String::from_iter(authorities.into_iter().map(|block| block.pem));
    if authorities.is_empty() {
        return;
    }
    let Some(chain) = chain else {
        trust.extend(format!("\n{authorities}").bytes());
        return;
    };

    let mut own_chain = blocks(&String::from_utf8_lossy(chain));
    let Some(own_leaf) = own_chain.first_mut() else { return };
    let is_successor =
        |leaf: &Block| leaf.public_key == own_leaf.public_key && leaf.not_before_s >= own_leaf.not_before_s;
    if let Some(leaf) = leaves.into_iter().filter(is_successor).max_by_key(|leaf| leaf.not_before_s) {
        *own_leaf = leaf;
        *chain = own_chain.into_iter().flat_map(|block| block.pem.into_bytes()).collect();
        *trust = authorities.into_bytes();
    }
}
