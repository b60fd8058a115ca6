use quorate_certificates::{Authority, Identity, Issued, LEAF_VALID, Part};

use super::*;
use crate::testing::aging::{DAY, aged};

fn node(cluster: &str) -> Identity {
    Identity { namespace: "shop".to_owned(), cluster: cluster.to_owned(), part: Part::Node }
}

fn wanted(is_encrypted: bool) -> DesiredKeys {
    DesiredKeys { node: node("edge"), is_encrypted, rotate: None, issued: None }
}

fn rotate(to: &str) -> DesiredKeys {
    DesiredKeys { rotate: Some(to.to_owned()), ..wanted(true) }
}

/// The next keys once all nodes have loaded these.
fn next(keys: &Keys, wanted: &DesiredKeys) -> Keys {
    keys.next(wanted, true, true, SystemTime::now()).unwrap()
}

fn leaf(keys: &Keys) -> Issued {
    Issued::read_pem(&keys.files()[0]).unwrap()
}

fn mode(keys: &Keys) -> String {
    keys.files()[3].clone()
}

fn authorities(keys: &Keys) -> usize {
    keys.authorities().matches("BEGIN").count()
}

#[test]
fn certificate_is_renewed_after_two_thirds_of_its_time() {
    let keys = Keys::new("u", &wanted(true)).unwrap();
    let after = |days: u32| keys.next(&wanted(true), false, false, SystemTime::now() + days * DAY).unwrap();
    assert!(after(59) == keys);
    let renewed = after(61);
    assert_ne!(leaf(&renewed).serial, leaf(&keys).serial);
    assert_eq!(leaf(&renewed).identity, Some(node("edge")));
    assert_eq!(renewed.files()[2..], keys.files()[2..], "nodes still trust each other");
    assert!(!renewed.is_rotating());
}

#[test]
fn rotation_replaces_all_keys_in_phases_that_wait_for_the_nodes() {
    let first = next(&Keys::new("u", &wanted(true)).unwrap(), &wanted(true));
    let trusted = next(&first, &rotate("1"));
    assert_eq!((authorities(&first), authorities(&trusted)), (1, 2));
    assert_eq!(trusted.files()[0], first.files()[0], "the next certificate is trusted before it is used");
    assert!(trusted.files()[4].starts_with(&first.files()[4]), "and so is the gossip key");
    assert!(trusted == trusted.next(&rotate("1"), false, true, SystemTime::now()).unwrap(), "a node is missing");
    let used = next(&trusted, &rotate("1"));
    assert_eq!(authorities(&used), 2);
    assert_ne!(used.files()[0], first.files()[0]);
    assert!(used.files()[4].ends_with(&first.files()[4]));
    let removed = next(&used, &rotate("1"));
    assert!(removed.is_rotating(), "a node may still trust the old authority");
    let done = next(&removed, &rotate("1"));
    assert_eq!(done.files(), removed.files());
    assert!(!done.is_rotating() && !done.authorities().contains(first.authorities().trim()));
    assert!(!done.files()[4].contains(first.files()[4].trim()));
    assert!([&first, &trusted, &used, &done].iter().all(|keys| mode(keys) == "require"));
    assert!(next(&done, &rotate("1")) == done);
    assert_eq!(done.files()[4].lines().count(), 1);
}

#[test]
fn encryption_begins_and_ends_without_a_moment_in_which_nodes_disagree() {
    let modes = |keys: Keys, is_encrypted| {
        let mut all = vec![keys];
        while all.len() < 5 {
            all.push(next(&all[all.len() - 1], &wanted(is_encrypted)));
        }
        let modes: Vec<_> = all.iter().map(|keys| (mode(keys), keys.files()[4].lines().count())).collect();
        (all.pop().unwrap(), modes)
    };
    let expected = |all: [(&str, usize); 5]| all.map(|(mode, keys)| (mode.to_owned(), keys)).to_vec();
    let plain = Keys::new("u", &wanted(false)).unwrap();
    assert!(plain.is_plain() && plain.files()[4] == "plain\n");
    let (encrypted, on) = modes(plain, true);
    assert_eq!(on, expected([("accept", 1), ("accept", 2), ("send", 2), ("require", 1), ("require", 1)]));
    assert!(encrypted.is_encrypted());
    let (plain, off) = modes(encrypted, false);
    assert_eq!(off, expected([("require", 1), ("send", 2), ("accept", 2), ("accept", 1), ("accept", 1)]));
    assert!(plain.is_plain());
}

#[test]
fn replacement_that_is_no_longer_wanted_is_dropped_before_it_is_used() {
    let first = Keys::new("u", &wanted(true)).unwrap();
    let trusted = next(&first, &wanted(false));
    assert!(trusted.is_rotating());
    assert!(next(&trusted, &wanted(true)) == first);
}

#[test]
fn paused_cluster_begins_nothing_but_continues_and_renews() {
    let first = Keys::new("u", &wanted(true)).unwrap();
    let paused = |keys: &Keys, wanted: &DesiredKeys| keys.next(wanted, true, false, SystemTime::now()).unwrap();
    assert!(paused(&first, &rotate("1")) == first);
    let trusted = next(&first, &rotate("1"));
    let done = (0..3).fold(trusted, |keys, _| paused(&keys, &rotate("1")));
    assert!(!done.is_rotating());
}

/// The next keys of a paused cluster with a node that does not respond.
fn stuck(keys: &Keys, wanted: &DesiredKeys) -> Keys {
    keys.next(wanted, false, false, SystemTime::now()).unwrap()
}

fn days_left(keys: &Keys) -> u64 {
    keys.expires().unwrap().duration_since(SystemTime::now()).unwrap_or_default().as_secs() / DAY.as_secs()
}

/// Keys whose certificate cannot be renewed, because its authority is lost.
fn recovered() -> Keys {
    let files = Keys::new("u", &wanted(true)).unwrap().files();
    let file = |name: &str| FILES.iter().position(|file| *file == name).map(|index| files[index].clone());
    Keys::recover("u", &node("edge"), file).unwrap().unwrap()
}

fn other_issuer() -> DesiredKeys {
    let authority = Authority::new("company").unwrap();
    let pair = authority.issue(&node("edge"), &[], LEAF_VALID).unwrap();
    DesiredKeys {
        issued: Some(NodeCertificate { pair, authorities: authority.certificate().to_owned() }),
        ..wanted(true)
    }
}

#[test]
fn expired_nodes_are_not_waited_for() {
    let trusted = stuck(&aged(&recovered(), 91 * DAY), &wanted(true));
    assert!(days_left(&stuck(&trusted, &wanted(true))) > 80);
}

#[test]
fn rotation_that_waits_for_months_skips_no_phase_and_installs_a_valid_set() {
    let trusted = next(&Keys::new("u", &wanted(true)).unwrap(), &rotate("1"));
    let waiting = stuck(&aged(&trusted, 100 * DAY), &rotate("1"));
    assert_eq!(waiting.files()[2..], trusted.files()[2..], "the certificate is renewed, so the phase can wait");
    let used = next(&waiting, &rotate("1"));
    assert!(days_left(&waiting) > 80 && days_left(&used) > 80);
    assert_eq!(authorities(&stuck(&used, &rotate("1"))), 2, "nodes may still use the previous set");
}

#[test]
fn certificate_that_cannot_be_renewed_is_replaced_two_weeks_before_its_end() {
    let changed_authority = (Keys::new("u", &other_issuer()).unwrap(), other_issuer());
    for (keys, wanted) in [(recovered(), wanted(true)), changed_authority] {
        let early = aged(&keys, 70 * DAY);
        assert!(stuck(&early, &wanted) == early, "there is still time to wait");
        let trusted = stuck(&aged(&keys, 76 * DAY), &wanted);
        assert!(trusted.is_rotating() && days_left(&trusted) == 13);
        assert!(stuck(&trusted, &wanted) == trusted, "the running nodes get time to trust the next set");
        let used = stuck(&aged(&trusted, OVERDUE_PHASE), &wanted);
        assert!(days_left(&used) > 80);
        let later = aged(&used, DAY);
        assert_eq!(stuck(&later, &wanted).authorities(), used.authorities(), "the last phase can wait again");
    }
}

#[test]
fn own_certificate_is_renewed_while_the_change_to_another_issuer_waits() {
    let other = other_issuer();
    let trusted = next(&Keys::new("u", &wanted(true)).unwrap(), &other);
    assert!(days_left(&stuck(&aged(&trusted, 61 * DAY), &other)) > 80);
}

#[test]
fn lost_keys_are_recovered_from_the_nodes_files_in_every_phase_and_replaced() {
    let plain = Keys::new("u", &wanted(false)).unwrap();
    let trusted = next(&plain, &wanted(true));
    let used = next(&trusted, &wanted(true));
    let encrypted = next(&used, &wanted(true));
    for lost in [plain, trusted, used, encrypted] {
        let files = lost.files();
        let file = |name: &str| FILES.iter().position(|file| *file == name).map(|index| files[index].clone());
        let mut keys = Keys::recover("u", &node("edge"), file).unwrap().unwrap();
        let same = |index: usize| keys.files()[index] == files[index];
        assert!(same(0) && same(1) && same(3), "nodes continue with the same certificate and mode");
        assert_eq!(authorities(&keys), authorities(&lost) + 1, "and soon trust the operator");
        let gossip_keys = keys.files()[4].clone();
        assert!(files[4].lines().all(|key| gossip_keys.contains(key)));
        let mut phases = 0;
        while keys.is_rotating() || keys.authorities().contains(lost.authorities().trim()) {
            keys = next(&keys, &wanted(true));
            phases += 1;
        }
        assert!(phases <= 6 && keys.is_encrypted() && authorities(&keys) == 1);
        assert!(Keys::recover("u", &node("edge"), |name| file(name).filter(|_| name != "tls.key")).unwrap().is_none());
    }
}

#[test]
fn certificate_of_another_issuer_is_used_and_its_renewal_needs_no_phases() {
    let authority = Authority::new("company").unwrap();
    let issue = |identity| {
        let pair = authority.issue(&identity, &[], LEAF_VALID).unwrap();
        NodeCertificate { pair, authorities: authority.certificate().to_owned() }
    };
    let other = |issued| DesiredKeys { issued: Some(issued), ..wanted(true) };
    let [first, second] = [(); 2].map(|()| issue(node("edge")));
    assert_eq!(first.check(&node("edge")), Ok(()));
    assert!(first.check(&node("other")).unwrap_err().contains("quorate://shop/other/node"));
    let mixed = NodeCertificate { pair: Pair { key: second.pair.key.clone(), ..first.pair.clone() }, ..first.clone() };
    assert!(mixed.check(&node("edge")).unwrap_err().contains("do not fit"));
    let unproven =
        NodeCertificate { authorities: Authority::new("x").unwrap().certificate().to_owned(), ..first.clone() };
    assert!(unproven.check(&node("edge")).unwrap_err().contains("ca.crt"));

    let own = Keys::new("u", &wanted(true)).unwrap();
    let trusted = next(&own, &other(first.clone()));
    assert_eq!(authorities(&trusted), 3, "the operator keeps an authority for its own certificate");
    let done = (0..3).fold(trusted, |keys, _| next(&keys, &other(first.clone())));
    assert_eq!((done.files()[0].clone(), done.is_rotating()), (first.pair.certificate, false));
    let renewed = next(&done, &other(second.clone()));
    assert_eq!((renewed.files()[0].clone(), renewed.is_rotating()), (second.pair.certificate, false));
    let operator = Issued::read_pem(&renewed.issue_operator(&node("edge")).unwrap().certificate).unwrap();
    assert_eq!(operator.identity, Some(node("edge").with_part(Part::Operator)));
}

#[test]
fn certificate_that_is_only_for_servers_is_refused() {
    let Pair { certificate: authorities, key } = Authority::new("company").unwrap().pair();
    let issuer = rcgen::Issuer::from_ca_cert_pem(&authorities, rcgen::KeyPair::from_pem(&key).unwrap()).unwrap();
    let mut params = rcgen::CertificateParams::new([quorate_certificates::NODE_HOST.to_owned()]).unwrap();
    params.subject_alt_names.push(rcgen::SanType::URI(node("edge").to_string().try_into().unwrap()));
    params.extended_key_usages = vec![rcgen::ExtendedKeyUsagePurpose::ServerAuth];
    let key = rcgen::KeyPair::generate().unwrap();
    let pair = Pair { certificate: params.signed_by(&key, &issuer).unwrap().pem(), key: key.serialize_pem() };
    let error = NodeCertificate { pair, authorities }.check(&node("edge")).unwrap_err();
    assert!(error.contains("the certificate needs clientAuth"), "{error}");
}

#[test]
fn stored_keys_are_read_again() {
    let keys = next(&Keys::new("u", &wanted(true)).unwrap(), &rotate("1"));
    let stored = serde_json::to_string(&keys).unwrap();
    assert!(serde_json::from_str::<Keys>(&stored).unwrap() == keys);
    assert_eq!(format!("{keys:?}"), "keys of u");
}
