//! What can be wrong with keys, and with a handshake.

use std::io;
use std::path::{Path, PathBuf};

use rustls::{AlertDescription as Alert, CertificateError as Certificate, Error};

/// Why keys cannot be had or used.
#[derive(Debug, thiserror::Error)]
// Another crate of the same program may switch on the feature, and with it a variant.
#[cfg_attr(not(feature = "node"), non_exhaustive)]
pub enum TlsError {
    /// Something is wrong with a file.
    #[error("{}: {source}", path.display())]
    File {
        /// Which one.
        path: PathBuf,
        /// What.
        source: Box<TlsError>,
    },
    /// It cannot be read or written.
    #[error("{0}; check the path, its permissions, and that the disk has room")]
    Io(#[from] io::Error),
    /// A private key is not private.
    #[error("it holds a private key and is open to others (mode {0:04o}); run `chmod 600` on it")]
    Exposed(u32),
    /// It is cut off, or something else.
    #[error("no whole {0} in PEM form is in it; is it the right file, and completely written?")]
    Missing(&'static str),
    /// Certificate and key are not a pair.
    #[error("the certificate does not belong to the key; give the two that were made together")]
    Mismatch,
    /// The certificate has expired, or is not valid yet.
    #[error(
        "the certificate is valid from {from} to {until}, not now; get a new one, or set this machine's clock"
    )]
    NotNow {
        /// Its first moment.
        from: String,
        /// Its last moment.
        until: String,
    },
    /// The text is no token.
    #[error(
        "this is not a complete token; copy all that `onefold node invite` or `onefold user create` printed"
    )]
    Token,
    /// The library does not take it.
    #[error("TLS cannot use it ({0}); use a key of ECDSA P-256 or P-384, Ed25519 or RSA")]
    Unusable(#[from] Error),
    /// The library does not make it.
    #[cfg(feature = "node")]
    #[error("no certificate can be made: {0}")]
    Issue(#[from] rcgen::Error),
}

impl TlsError {
    pub(crate) fn at(self, path: &Path) -> Self {
        Self::File { path: path.to_owned(), source: Box::new(self) }
    }
}

/// Why TLS ended a connection, and what to do; nothing if it ended for another reason.
pub fn explain(error: &io::Error) -> Option<String> {
    let error: &Error = error.get_ref()?.downcast_ref()?;
    let text = match error {
        Error::InvalidCertificate(problem) => match problem {
            Certificate::UnknownIssuer => {
                "its certificate is self-signed, or of an authority that is not trusted here; does it \
                 belong to another cluster?"
            }
            Certificate::BadSignature => {
                "its certificate is not trusted here, since a signature does not verify; does it belong to \
                 another cluster, or has its authority an RSA key of less than 2048 bits?"
            }
            Certificate::InvalidPurpose | Certificate::InvalidPurposeContext { .. } => {
                "its certificate is for another purpose; a client's extended key usage needs clientAuth, and \
                 a server's serverAuth"
            }
            Certificate::UnsupportedSignatureAlgorithmContext { .. }
            | Certificate::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
                unsupported_signature(HAS_ALL_ECDSA)
            }
            Certificate::Other(other) => match other.0.downcast_ref().and_then(explain_chain) {
                Some(text) => text,
                None => return Some(format!("its certificate is not accepted: {other}")),
            },
            Certificate::Expired | Certificate::ExpiredContext { .. } => {
                "its certificate has expired; renew that, or set the clock that is wrong"
            }
            Certificate::NotValidYet | Certificate::NotValidYetContext { .. } => {
                "its certificate is not valid yet; set the clock that is wrong"
            }
            Certificate::NotValidForNameContext { .. } => {
                return Some(format!(
                    "{problem}; use one of these, or add the name there (--tls-name)"
                ));
            }
            Certificate::Revoked => "its login was removed, or its role is not for this port",
            _ => return Some(format!("its certificate is not accepted: {problem}")),
        },
        Error::AlertReceived(
            Alert::UnknownCA
            | Alert::DecryptError
            | Alert::BadCertificate
            | Alert::CertificateUnknown,
        ) => "it does not trust this side's certificate; give both sides the same authority",
        Error::AlertReceived(Alert::CertificateExpired) => {
            "by its clock this side's certificate is not valid now; renew that, or set the clock that is wrong"
        }
        Error::AlertReceived(Alert::CertificateRevoked) => {
            "it does not take this login, which may have been removed or revoked; ask an administrator for a new one"
        }
        Error::AlertReceived(Alert::CertificateRequired) => {
            "it asks for a client certificate; give one"
        }
        Error::NoCertificatesPresented => {
            "it showed no client certificate: it has none of a trusted authority with a key of RSA, Ed25519, \
             P-256, P-384 or P-521"
        }
        Error::InvalidMessage(_) => "it does not speak TLS; encrypt both sides, or neither",
        _ => return Some(format!("TLS failed: {error}")),
    };
    Some(text.to_owned())
}

/// The innermost error. Those of HTTP clients say only there why a connection or its handshake failed.
#[doc(hidden)]
pub fn root_cause(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(deeper) = cause.source() {
        cause = deeper;
    }
    cause.to_string()
}

const HAS_ALL_ECDSA: bool = cfg!(feature = "all-ecdsa");

fn unsupported_signature(has_all_ecdsa: bool) -> &'static str {
    if has_all_ecdsa {
        "its certificate is signed with an algorithm that is not accepted, such as SHA-1; sign it with \
         Ed25519, or with RSA or ECDSA over SHA-256, SHA-384 or SHA-512"
    } else {
        "its certificate, or an authority's above it, is signed in a way that this build cannot verify; for a \
         P-521 key or ECDSA over SHA-512, enable the feature `all-ecdsa` of onefold-client. No build accepts SHA-1"
    }
}

fn explain_chain(error: &webpki::Error) -> Option<&'static str> {
    use webpki::Error::*;
    Some(match error {
        UnsupportedSignatureAlgorithmContext(_)
        | UnsupportedSignatureAlgorithmForPublicKeyContext(_) => {
            unsupported_signature(HAS_ALL_ECDSA)
        }
        CaUsedAsEndEntity => {
            "its certificate is self-signed or an authority's (CA:TRUE); issue one for the server"
        }
        EndEntityUsedAsCa => {
            "its certificate's issuer is not a certificate authority; that needs CA:TRUE"
        }
        UnsupportedCertVersion => {
            "a server's or an intermediate's certificate is not of X.509 version 3; issue it again"
        }
        UnsupportedCriticalExtension => {
            "its certificate has an unknown critical extension; issue it without"
        }
        NameConstraintViolation | PathLenConstraintViolated => {
            "its certificate breaks its authority's constraints on names or on the length of the chain"
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_that_cannot_be_verified_names_the_feature_if_that_is_missing() {
        let unknown_hash = Certificate::UnsupportedSignatureAlgorithmContext {
            signature_algorithm_id: Vec::new(),
            supported_algorithms: Vec::new(),
        };
        let unknown_curve = Certificate::UnsupportedSignatureAlgorithmForPublicKeyContext {
            signature_algorithm_id: Vec::new(),
            public_key_algorithm_id: Vec::new(),
        };
        for problem in [unknown_hash, unknown_curve] {
            let error = io::Error::other(Error::InvalidCertificate(problem));
            assert_eq!(explain(&error).unwrap(), unsupported_signature(HAS_ALL_ECDSA));
        }
        assert!(unsupported_signature(false).contains("`all-ecdsa`"));
        assert!(!unsupported_signature(true).contains("feature"));
    }
}
