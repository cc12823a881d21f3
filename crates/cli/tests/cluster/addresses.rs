//! Nodes that start at other addresses than they had. A site's addresses go with its folders, so these are renamed.

use crate::encrypted::site::Site;
use onefold_hypervisor::simulated;

/// Waits until the registry has these addresses, and then makes a backup through each.
fn works_at(site: &Site, places: &[u16]) {
    for place in places {
        let onefold = format!("onefold --login n{place}/tls/admin.pem");
        let node = format!("$(grep -o 'node [0-9]* of.*is ready' n{place}.log | cut -d' ' -f2)");
        site.until(&format!("{onefold} node list | grep -E \"^ *{node} +$PEER{place} \""));
        site.until(&format!("{onefold} backup create backups"));
    }
}

#[simulated]
#[test]
fn a_single_node_notes_its_new_address() {
    let mut site = Site::new();
    site.found(1, "");
    site.kill(1);
    site.must("mv n1 n2");
    site.start(2, "");
    works_at(&site, &[2]);
}

#[test]
#[ignore = "slow"]
fn nodes_find_each_other_at_exchanged_addresses_and_after_one_has_missed_the_move() {
    let mut site = Site::of_three("");
    for node in 1..=3 {
        site.kill(node);
    }
    site.must("mv n1 n0; mv n2 n1; mv n3 n2; mv n0 n3");
    for node in 1..=3 {
        site.start(node, "");
    }
    works_at(&site, &[1, 2, 3]);

    for node in 1..=3 {
        site.kill(node);
    }
    site.must("mv n1 n4; mv n2 n5");
    site.start(4, "--join $PEER5");
    site.start(5, "");
    works_at(&site, &[4, 5]);
    site.start(3, "");
    works_at(&site, &[3]);
}
