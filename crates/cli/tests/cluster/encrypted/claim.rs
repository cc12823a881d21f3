//! A token is good once, and a crash does not use it up.

use super::Site;
use onefold_hypervisor::simulated;

#[simulated]
#[test]
fn a_node_that_dies_while_it_redeems_its_token_can_use_it_again() {
    let mut site = Site::new();
    site.start(1, "--tls");
    site.until("grep 'is ready' n1.log");
    site.must("onefold node invite >token");
    // While the cluster is down, the claim stays on disk.
    site.kill(1);
    site.start(2, "--token $(<token)");
    site.until("test -e n2/tls/claim");
    site.kill(2);
    site.must("cp -a n2 before-the-answer");
    site.start(1, "");
    site.start(2, "--token $(<token)");
    site.until("test -e n2/tls/ca.pem");
    site.kill(2);
    site.must("test ! -e n2/tls/claim; rm -r n2; mv before-the-answer n2");
    site.start(2, "--token $(<token)");
    site.until("test -e n2/tls/ca.pem");
    site.refuses(&Site::start_command(3, "--token $(<token)"), "used already");
}
