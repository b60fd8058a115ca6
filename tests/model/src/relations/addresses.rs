//! The second run spells the client's address as gateways do: with a port, in brackets, or behind NAT64.

use quorate_limits::{AddressKey, KeyMatch, ValueMatch};

use super::Difference;
use super::answer::Answer;
use super::cluster::Cluster;
use super::step::Step;
use crate::adjusting::Adjusting;
use crate::generator::CLIENTS;

const KEY: &str = "client_id";

/// Makes a policy or an override read the client as an address, and never as text.
pub fn restrict(step: &mut Step) {
    let conditions: Vec<&mut KeyMatch> = match step {
        Step::Apply(policy) => {
            if policy.options.addresses.is_empty() {
                policy.options.addresses.push(AddressKey { key: KEY.to_owned(), ipv4_prefix: 32, ipv6_prefix: 64 });
            }
            policy.matches.iter_mut().chain(policy.overrides.iter_mut().flat_map(|it| &mut it.matches)).collect()
        }
        Step::AddInline(_, inline) => inline.matches.iter_mut().collect(),
        Step::Write(object) => object.matches.iter_mut().collect(),
        _ => return,
    };
    for KeyMatch { value, .. } in conditions.into_iter().filter(|it| it.key == KEY) {
        let positive = if let ValueMatch::Not(positive) = value { &mut **positive } else { value };
        let condition = KeyMatch { key: KEY.to_owned(), value: positive.clone() };
        let clients = CLIENTS.into_iter().filter(|client| condition.holds(Some(client)));
        *positive = ValueMatch::Cidr(clients.chain(["fd00::/8"]).map(|it| it.parse().unwrap()).collect());
    }
}

/// Whether only the second run has opened an account, and has charged nothing to it. Accounts remember an address as it was
/// spelt. So after a rename, a request without a charge opens one to store another spelling.
pub fn is_unused_account(difference: &Difference) -> bool {
    let rows = difference.text.split_once("differ\n  first run:  \n  second run: ");
    rows.is_some_and(|(_, rows)| rows.split("; ").all(|row| row.contains(": 0 + 0 of ")))
}

pub fn perform(cluster: &mut Cluster, step: &Step) -> Answer {
    let mut step = step.clone();
    // A repeated request must be the same.
    let (request, choice) = match &mut step {
        Step::Reserve { request, name, .. } | Step::Lease { request, name } => (request, *name),
        Step::Check(request) | Step::CheckWaiting(request) | Step::Reset(request) | Step::ResetPolicy(_, request) => {
            let choice = request.hits.unsigned_abs();
            (request, choice)
        }
        Step::Adjust(Adjusting { client, .. }) => {
            client.iter_mut().filter(|(key, _)| key == KEY).for_each(|(_, address)| address.push_str(":443"));
            return cluster.perform(&step);
        }
        _ => return cluster.perform(&step),
    };
    for (_, address) in request.descriptors.iter_mut().flat_map(|it| &mut it.entries).filter(|(key, _)| key == KEY) {
        *address = match choice % 4 {
            0 => format!("{address}:{}", choice % 65_536),
            1 => format!("[::ffff:{address}]:443"),
            2 => format!("64:ff9b::{address}"),
            _ => format!("{address}/32"),
        }
        .into();
    }
    cluster.perform(&step)
}
