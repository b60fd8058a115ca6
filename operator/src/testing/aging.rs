//! Lets time pass for keys. Certificates are issued by the system's clock, so tests move their dates back instead.

use std::time::{Duration, SystemTime};

use quorate_certificates::{Issued, NODE_HOST};
use rcgen::{CertificateParams, Issuer, KeyPair, SanType};
use serde_json::{Value, json};

use crate::keys::Keys;

pub const DAY: Duration = Duration::from_hours(24);

/// The keys as if the nodes' certificates had been issued, and their phase had begun, this much earlier.
pub fn aged(keys: &Keys, by: Duration) -> Keys {
    let mut keys = json!(keys);
    for set in ["/current", "/other/Next", "/other/Previous"] {
        if let Some(set) = keys.pointer_mut(set) {
            set["node"]["certificate"] = backdated(set, by).into();
        }
    }
    if let Some(began) = keys.get_mut("phaseBegan") {
        *began = json!(serde_json::from_value::<SystemTime>(began.take()).unwrap() - by);
    }
    serde_json::from_value(keys).unwrap()
}

fn backdated(set: &Value, by: Duration) -> String {
    let text = |pair: &str, part: &str| set[pair][part].as_str().unwrap();
    let key = |pair: &str| KeyPair::from_pem(text(pair, "key")).unwrap();
    let issued = Issued::read_pem(text("node", "certificate")).unwrap();
    let earlier =
        |time: SystemTime| rcgen::date_time_ymd(1970, 1, 1) + time.duration_since(SystemTime::UNIX_EPOCH).unwrap() - by;
    let mut params = CertificateParams::new([NODE_HOST.to_owned()]).unwrap();
    params.subject_alt_names.push(SanType::URI(issued.identity.unwrap().to_string().try_into().unwrap()));
    (params.not_before, params.not_after) = (earlier(issued.not_before), earlier(issued.not_after));
    let authority = Issuer::from_ca_cert_pem(text("authority", "certificate"), key("authority")).unwrap();
    params.signed_by(&key("node"), &authority).unwrap().pem()
}
