//! Temporary keys and single sign-on. The scripts are in `clients/identity`.

use super::{Site, has};
use crate::s3_clients::python;

fn run_script(name: &str) {
    let Some(python) = python().filter(|_| has(&["openssl"])) else { return };
    let crate_folder = env!("CARGO_MANIFEST_DIR");
    let script = format!("{crate_folder}/tests/cluster/clients/identity/{name}");
    let site = Site::for_clients("");
    let python = python.display();
    print!("{}", site.must(&format!("HOME=$PWD '{python}' -B '{script}' '{crate_folder}/../..'")));
}

#[test]
#[ignore = "slow"]
fn a_temporary_key_has_no_more_rights_than_its_origin() {
    run_script("temporary_keys.py");
}

#[test]
#[ignore = "slow"]
fn programs_get_keys_for_valid_tokens_of_bound_subjects() {
    run_script("programs.py");
}

#[test]
#[ignore = "slow"]
fn people_have_access_while_their_provider_vouches_for_them() {
    run_script("people.py");
}

#[test]
#[ignore = "slow"]
fn what_was_revoked_stays_so_and_any_name_is_text() {
    run_script("revocation.py");
}

#[test]
#[ignore = "slow"]
fn a_second_import_gives_back_nothing_that_was_taken_away() {
    run_script("second_import.py");
}

#[test]
#[ignore = "needs kube-apiserver on the PATH; docs/testing.md"]
fn a_pod_gets_a_key_for_its_service_account() {
    run_script("service_accounts.py");
}

#[test]
#[ignore = "needs Keycloak and Chromium, which `.ci/tools long` installs"]
fn people_sign_in_at_keycloak() {
    run_script("keycloak.py");
}
