//! A secret goes nowhere that it was not sent. Those of services are in `tenant_services`.

use super::Site;
use crate::s3_clients::python;

#[test]
fn a_planted_secret_is_in_no_answer_log_metric_or_bundle() {
    let Some(python) = python().filter(|_| super::has(&["openssl"])) else { return };
    let mut site = Site::new();
    // Nothing listens at the Vault's address.
    let flags = "--tls --s3-key declared:planted-declared --access-log access.jsonl \
                 --vault-address http://$HTTP9 --vault-token-file vault-token";
    site.start_after(
        "(umask 077; echo planted-vault >vault-token); export ONEFOLD_LOG=debug",
        1,
        flags,
    );
    site.until("grep -a 'is ready' n1.log");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/clients/identity/planted.py");
    site.must(&format!("HOME=$PWD '{}' -B '{script}'", python.display()));
}
