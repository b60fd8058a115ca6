//! The reasons used in conditions, Events and metrics, each with its meaning and what to do about it.
//! `docs/reference/conditions.md` is generated from this file.

use std::fmt;

/// Defines an enum whose values are written as they are named here.
macro_rules! named {
    ($(#[$doc:meta])* $type:ident { $($name:ident),+ $(,)? }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $type { $($name),+ }

        impl $type {
            pub const ALL: &[Self] = &[$(Self::$name),+];

            pub fn as_str(self) -> &'static str {
                match self { $(Self::$name => stringify!($name)),+ }
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.as_str())
            }
        }
    };
}

named! {
    /// The types of the conditions: those of `RateLimitCluster`, then the two of all other resources, then one of bindings.
    ConditionType {
        Ready, Progressing, Degraded, QuorumHealthy, Upgradeable, Encrypted, ClocksSynchronized, BackedUp, Accepted,
        Enforced, Verified
    }
}

named!(ConditionStatus { True, False, Unknown });

impl ConditionType {
    /// What the condition means while it is `True`.
    pub fn meaning(self) -> &'static str {
        match self {
            Self::Ready => "The cluster has a leader with a quorum, and at least one pod is ready.",
            Self::Progressing => "An operation is in progress, or waits to continue.",
            Self::Degraded => "The cluster has a problem, which the reason names. It may still serve requests.",
            Self::QuorumHealthy => "The leader reaches a majority of the voters, and they have caught up.",
            Self::Upgradeable => "The operator would roll out a new `spec.version` immediately.",
            Self::Encrypted => "Nodes accept only encrypted connections from each other.",
            Self::ClocksSynchronized => "The clocks of all reachable nodes show the cluster's date.",
            Self::BackedUp => "The last scheduled backup has succeeded. It exists only with `spec.backup`.",
            Self::Accepted => {
                "The cluster exists, admits the namespace, and supports the object. The routes of a binding exist, and \
                 nothing conflicts with it."
            }
            Self::Enforced => {
                "Every live member enforces this generation of the object. For the routes of a binding, Envoy Gateway \
                 has also accepted the EnvoyExtensionPolicy, and a policy counts their requests."
            }
            Self::Verified => {
                "The binding is enforced, and the operator has read every object and certificate that it checks for the \
                 binding's routes."
            }
        }
    }
}

macro_rules! reasons {
    ($($name:ident [$($condition:ident = $status:ident),+]: $meaning:literal, $remedy:literal;)+) => {
        named! {
            /// Why a condition has its status.
            Reason { $($name),+ }
        }

        /// The texts have one line.
        impl Reason {
            pub fn meaning(self) -> &'static str {
                match self { $(Self::$name => $meaning,)+ }
            }

            pub fn remedy(self) -> &'static str {
                match self { $(Self::$name => $remedy,)+ }
            }

            /// The conditions that may have this reason, each with its status.
            pub fn conditions(self) -> &'static [(ConditionType, ConditionStatus)] {
                match self {
                    $(Self::$name => &[$((ConditionType::$condition, ConditionStatus::$status),)+],)+
                }
            }
        }
    };
}

impl Reason {
    /// Why a policy or an override has no effect on purpose. Nothing is pending then, and nobody has to act.
    pub const INTENDED: [Self; 2] = [Self::Disabled, Self::Expired];

    /// The remedy with the name of a cluster in its commands.
    pub fn remedy_for(self, cluster: &str) -> String {
        self.remedy()
            .replace(" NAME", &format!(" {cluster}"))
            .replace("`NAME-", &format!("`{cluster}-"))
            .replace("/NAME", &format!("/{cluster}"))
    }
}

reasons! {
    // RateLimitCluster: healthy
    Serving [Ready = True]:
        "The cluster serves requests.",
        "Nothing.";
    QuorumMet [QuorumHealthy = True]:
        "A majority of the voters is reachable and caught up.",
        "Nothing.";
    Steady [Progressing = False]:
        "The cluster matches its spec, and no operation is in progress.",
        "Nothing.";
    AsWanted [Degraded = False]:
        "Every voter is healthy, except one that the operator has just stopped or is adding.",
        "Nothing.";
    SameVersion [Upgradeable = True]:
        "All members are healthy and run the same version.",
        "Nothing.";

    ClocksAgree [ClocksSynchronized = True]:
        "The clocks of all reachable nodes show the cluster's date.",
        "Nothing.";

    KeysInUse [Encrypted = True]:
        "Nodes accept only encrypted connections from each other, and all have the current certificates and keys.",
        "Nothing.";
    Plain [Encrypted = False]:
        "Nodes do not encrypt what they send to each other. Only calls by the operator are encrypted.",
        "Set `spec.tls` to `{}` to encrypt everything. Requests are not interrupted. It needs version 0.2.";

    // RateLimitCluster: in progress
    ReplacingKeys [Progressing = True, Encrypted = True]:
        "Certificates and keys are being replaced, in three phases. Each waits until every pod has loaded the new files.",
        "Wait: Kubernetes passes new files to a pod within two minutes.";
    ChangingEncryption [Progressing = True, Encrypted = False]:
        "Encryption is being introduced or removed, in phases. Each waits until every pod has loaded the new files.",
        "Wait: Kubernetes passes new files to a pod within two minutes.";
    Founding [Ready = False, Progressing = True, Degraded = False, QuorumHealthy = False, Upgradeable = False]:
        "The pods are starting. The cluster is bootstrapped once all of them run with empty disks.",
        "Wait. If this takes long, run `kubectl describe pod` for the pod that `status.operation.waitsFor` names.";
    Restoring [Ready = False, Progressing = True, Degraded = False, Upgradeable = False]:
        "The cluster is being restored from a backup. Until then the operator does not bootstrap it.",
        "Wait. If `kubectl quorate restore` or `recover` was interrupted, run it again.";
    ScalingUp [Progressing = True, Upgradeable = False]:
        "New pods are starting. Each joins as a learner and becomes a voter once it has caught up.",
        "Wait.";
    ScalingDown [Progressing = True, Upgradeable = False]:
        "The pod with the highest number drains and stops. Then its member is removed, and its claim is deleted \
         unless `storage.retention` keeps it.",
        "Wait.";
    RollingOut [Progressing = True, Upgradeable = False]:
        "Pods are being replaced one at a time: unhealthy pods first, the leader last.",
        "Wait.";
    ReclaimingStorage [Progressing = True]:
        "Claims of removed members are being deleted, as `storage.retention` specifies.",
        "Wait.";
    Tidying [Progressing = True]:
        "The operator is annotating claims, or removing a member whose pod will not return. This takes seconds.",
        "Wait.";
    ExpandingVolumes [Progressing = True]:
        "Volumes are growing to `spec.storage.size`.",
        "Wait. If this takes long, run `kubectl describe persistentvolumeclaim`: some drivers need the pod restarted.";
    ChangingStorage [Progressing = True, Upgradeable = False]:
        "The StatefulSet is created again, because its template for claims cannot change. Pods with a volume keep running.",
        "Wait.";
    ReplacingMember [Progressing = True, Upgradeable = False]:
        "A member leaves the cluster, and its pod joins again with a new volume.",
        "Wait.";
    ChangingSettings [Progressing = True]:
        "The nodes have not accepted `spec.countersMax` yet.",
        "Wait: it needs a leader, and version 0.3 on every member.";
    WaitingForPods [Ready = False, Progressing = True]:
        "Some pods are not running yet.",
        "Run `kubectl describe pod`. Common causes: the image cannot be pulled, no node has enough free resources, or \
         a volume is not bound.";
    WaitingForMembers [Progressing = True]:
        "A pod is running, but its node has not joined the cluster or has not caught up yet.",
        "Wait. If this takes long, read the pod's log: `not in a cluster yet: …` gives the reason.";
    WaitingForQuorum [Progressing = True]:
        "The next step is on hold, because it would leave too few healthy voters for a majority.",
        "Restore the members that `status.members` shows as unreachable or lagging.";
    Paused [Progressing = False, Upgradeable = False]:
        "`spec.paused` is true, so the operator changes nothing.",
        "Set `spec.paused` to false to continue.";
    Deleting [Ready = False, Progressing = True, Upgradeable = False]:
        "The cluster is being deleted.",
        "Wait.";
    WaitingForPerson [Progressing = True, Upgradeable = False]:
        "The next step is yours: `spec.rollout.strategy` is `Manual`, or a pod might not get its data back after a restart.",
        "Do what the message says, for one pod at a time. `status.nextSteps` has the order.";

    // RateLimitCluster: problems
    StorageClassMissing [Progressing = False, Degraded = True, Upgradeable = False]:
        "The new storage class does not exist, so the volumes keep their class.",
        "Create the StorageClass, or correct `spec.storage.storageClassName`.";
    NoLeader [Ready = False, QuorumHealthy = False, Progressing = True, Degraded = True, Upgradeable = False]:
        "No node knows a leader, so requests are answered as unavailable.",
        "Wait: an election takes about a second. If there is still no leader, see QuorumLost.";
    QuorumLost [Ready = False, QuorumHealthy = False, Degraded = True, Upgradeable = False]:
        "Too few voters are reachable for a majority, so no request can be decided. The operator makes no change that \
         could harm their data.",
        "Restore the voters' pods and nodes with their volumes. If the volumes are lost, run \
         `kubectl quorate recover NAME` to continue with the data of a surviving pod, or restore a backup \
         (docs/guides/backup.md).";
    Unreachable [Ready = Unknown, Progressing = True, QuorumHealthy = Unknown, Degraded = Unknown, Upgradeable = Unknown]:
        "Too few pods answer the operator to know the state of the cluster. The pods may still serve requests.",
        "Check that the pods run, and the network between the operator and them, including NetworkPolicies. After the \
         operator was reinstalled, wait two minutes for the pods to load its certificate.";
    MemberUnhealthy [Degraded = True, Upgradeable = False]:
        "A member is unreachable or lags behind, so the cluster tolerates fewer further failures.",
        "Run `kubectl describe pod POD`, and check its node. If that node or the volume is lost, run \
         `kubectl quorate replace NAME POD`.";
    NodeDown [Degraded = True]:
        "The Kubernetes node of a pod is not ready, and the pod does not respond.",
        "Start the node again. If it will not return, run `kubectl quorate replace NAME POD`.";
    VolumeUnreachable [Degraded = True]:
        "A pod's volume is on a node that the pod cannot use: the node is down, cordoned, deleted or full, or \
         `spec.placement` excludes it.",
        "The pod's Events have the scheduler's reason. Make the volume's node available to the pod again, or move the \
         member to a new volume: `kubectl quorate replace NAME POD`.";
    ClaimDeleted [Degraded = True, Upgradeable = False]:
        "The claim of a member was deleted, which cannot be undone. Kubernetes keeps it only until its pod stops.",
        "Run `kubectl quorate backup NAME -o FILE` now. Do not delete pods or drain their nodes. Then run \
         `kubectl quorate replace NAME POD`.";
    TooFewVoters [Degraded = True, Upgradeable = False]:
        "The cluster has fewer voters than `spec.replicas` asks for, so it tolerates fewer failures.",
        "Read the condition `Progressing`: it says what the operator waits for.";
    PodNotReady [Degraded = True, Upgradeable = False]:
        "A pod has not been ready for 15 s, for example because its disk is full or its data directory has disappeared.",
        "Run `kubectl describe pod POD` and `kubectl logs POD`.";
    MajorityOnOneNode [Degraded = True, Degraded = False]:
        "A majority of the voters runs on one of several nodes. If that node fails, the cluster loses its quorum. \
         `Degraded` is `False` if the operator may not list nodes and knows only this one.",
        "Make sure that at least three nodes can take a pod with a new volume, then run \
         `kubectl quorate replace NAME POD`.";
    MajorityInOneZone [Degraded = True, Degraded = False]:
        "A majority of the voters runs in one of several zones. If that zone fails, the cluster loses its quorum. With \
         only two zones this cannot be avoided, so `Degraded` is `False`.",
        "Make sure that at least three zones can take a pod with a new volume, then run \
         `kubectl quorate replace NAME POD`.";
    PodCannotStart [Degraded = True]:
        "Kubernetes cannot create or start a pod, or finds no volume for its claim. The message has Kubernetes' reason.",
        "Correct what the message names: the cluster's spec, a Secret, a ResourceQuota, a StorageClass or the nodes. \
         Kubernetes retries by itself.";
    DiskLost [Degraded = True, Upgradeable = False]:
        "A pod came back with an empty disk. The leader replaces its old member with the new one.",
        "Wait. The replacement starts after `recovery.replaceLostDiskAfter`. At most one disk is replaced in \
         `recovery.replaceLostDiskInterval`, unless its claim was deleted.";
    ClockDiffers [ClocksSynchronized = False]:
        "The clock of a node differs from the cluster's date. That has no effect while a majority of the voters has the \
         right date.",
        "Repair the time synchronization (NTP) of the machine on which that pod runs.";
    ClocksDisagree [ClocksSynchronized = False]:
        "No majority of the voters has the same date. Calendar windows and expiries follow the last agreed date, or \
         are unavailable if there never was one.",
        "Repair the time synchronization (NTP) of the machines on which the pods run.";
    VolumeNotExpandable [Degraded = True]:
        "A volume cannot grow to `spec.storage.size`.",
        "Use a storage class with `allowVolumeExpansion: true` and enough quota, or set the size back to \
         `status.capacity.storage`.";
    VolumeTooSmall [Degraded = True]:
        "The volumes would fill up before the cluster has `spec.countersMax` counters.",
        "Raise `spec.storage.size` to `status.capacity.storageNeeded`, or lower `spec.countersMax`.";
    MemoryTooSmall [Degraded = True]:
        "Pods would exceed their memory limit before the cluster has its maximum number of counters.",
        "Raise `spec.resources.limits.memory` to `status.capacity.memoryNeeded`, or set a lower `spec.countersMax`.";
    RolloutStalled [Degraded = True]:
        "An operation is taking longer than `rollout.progressDeadline`.",
        "Check `status.operation` and `status.nextSteps`. You can safely restore the previous spec: pods that never \
         became ready are replaced first.";
    ForeignClaims [Ready = False, Progressing = False, Degraded = True, Upgradeable = False]:
        "The claims contain data of more than one cluster, so the operator changes nothing.",
        "Delete the claims whose data is not needed, and their pods, or use another name for the cluster.";
    FounderLost [Ready = False, QuorumHealthy = False, Progressing = True, Degraded = True, Upgradeable = False]:
        "The disks on which the cluster was created are gone, and no node has its data.",
        "If a pod still has data, run `kubectl quorate recover NAME`. Otherwise restore a backup: run \
         `kubectl quorate restore NAME -f FILE`, or set `spec.restore` and delete the claims that the message names, \
         and their pods. To start empty, delete the cluster and its claims, and create it again.";
    RestoreFailed [Ready = False, Progressing = True, Degraded = True, Upgradeable = False]:
        "The Job for `spec.restore` has failed or cannot start. The operator does not bootstrap the cluster.",
        "Correct `spec.restore`, or fix the cause and delete the Job `NAME-restore`. Either starts it again.";
    NotOurs [Ready = False, Progressing = False, Degraded = True, Upgradeable = False]:
        "An object that belongs to someone else has a name that this cluster needs, so the operator changes nothing. It \
         renews certificates only if the cluster owns their Secret.",
        "If the object is of this cluster but has lost its owner, as after a restore by Velero, run \
         `kubectl quorate adopt NAME`. Otherwise delete it, or use another name for the cluster.";
    Refused [Progressing = True, Degraded = True, Upgradeable = False]:
        "The API server rejects the operator's changes, or has failed to apply them for 30 s. The operator keeps \
         retrying.",
        "The message contains the API server's error. Fix the spec, a resource quota, a webhook or the operator's \
         permissions.";
    UnknownField [Ready = False, Progressing = False, Upgradeable = False]:
        "The spec has a field or value that this operator does not support. It still updates policies and status, but \
         does not change pods.",
        "Upgrade the operator to the version of the CRDs, or remove what the message names.";
    NotManaged [Ready = Unknown, Progressing = Unknown, Degraded = Unknown, QuorumHealthy = Unknown, Upgradeable = Unknown,
        Encrypted = Unknown, ClocksSynchronized = Unknown, BackedUp = Unknown, Accepted = Unknown, Enforced = Unknown]:
        "The operator does not watch this namespace, or the namespace of the policy's cluster. Running pods continue, \
         but nothing checks or changes them, and their certificate ends at `status.certificateExpiresAt`.",
        "Add the namespace to the operator's WATCH_NAMESPACES (watchNamespaces in the chart), or delete the object.";
    NoCertificate [Encrypted = Unknown]:
        "The issuer in `spec.tls` has not provided a usable certificate, or cannot be asked for one. Nodes keep the one \
         that they have until `status.certificateExpiresAt`.",
        "Correct what the message names, or use the issuer `Operator`.";
    InvalidSpec [Progressing = False, Degraded = True, Upgradeable = False]:
        "The spec breaks a rule that the API server did not check. The operator only renews certificates.",
        "Correct the field that the message names.";

    // RateLimitCluster: backups
    BackupSucceeded [BackedUp = True]:
        "The last backup has succeeded, and the next one is not overdue.",
        "Nothing.";
    NoBackupYet [BackedUp = Unknown]:
        "The first backup has not ended yet.",
        "Wait, or start one: `kubectl create job NAME-backup-now --from cronjob/NAME-backup`.";
    BackupSuspended [BackedUp = Unknown]:
        "`spec.backup.suspend` is true, so no backups are made.",
        "Set `spec.backup.suspend` to false to continue.";
    BackupFailed [BackedUp = False]:
        "The Job of the last backup has failed, or its pod cannot be created or started.",
        "Fix the cause. To try again before the next scheduled time, run \
         `kubectl create job NAME-backup-now --from cronjob/NAME-backup`.";
    BackupOverdue [BackedUp = False]:
        "No backup has succeeded for two scheduled times.",
        "Run `kubectl describe cronjob NAME-backup`, and read the log of its last Job.";
    BackupNotScheduled [BackedUp = False]:
        "The CronJob of the backups cannot be applied, or starts no Job.",
        "Correct what the message names.";

    // QuotaPolicy, QuotaOverride and QuotaBinding
    Valid [Accepted = True]:
        "The cluster accepts the policy or override.",
        "Nothing.";
    Invalid [Accepted = False, Enforced = False]:
        "The spec breaks a rule that the API server did not check, has a field or value that this operator does not \
         support, or overrides a field that the limit does not have.",
        "Correct the field that the message names. If it is valid in a newer version, upgrade the operator.";
    ClusterNotFound [Accepted = False, Enforced = False]:
        "The `RateLimitCluster` that the policy names does not exist.",
        "Correct `spec.clusterRef`, or create the cluster.";
    ClusterDeleted [Accepted = False, Enforced = False]:
        "The `RateLimitCluster` that enforced the policy or binding was deleted.",
        "Correct `spec.clusterRef`, create the cluster again, or delete the policy or binding.";
    NamespaceNotAllowed [Accepted = False, Enforced = False]:
        "The cluster does not admit policies from this namespace, or not for this domain.",
        "Add the namespace to the cluster's `spec.allowedNamespaces` or the domain to its `spec.tenants`, or use a \
         cluster in the policy's own namespace.";
    Unsupported [Accepted = False, Enforced = False]:
        "The version of the cluster or of the operator does not support the object, or a part of it. Or the route of a \
         binding belongs to a gateway other than Envoy Gateway.",
        "Raise the cluster's `spec.version`, upgrade the operator, remove that part, or follow the gateway's recipe. The \
         message says which.";
    OwnedElsewhere [Accepted = False, Enforced = False]:
        "The cluster already has a policy, override or binding of this name from files or from the API, and each has \
         only one owner.",
        "Delete the other one there, or rename this one.";
    TooMany [Accepted = False, Enforced = False]:
        "The policy, override or binding does not fit into the cluster, or into its namespace's share of it. What is in \
         force stays in force.",
        "Delete those that are not needed, combine several into one policy with overrides, or use another cluster.";
    OnEveryMember [Enforced = True]:
        "Every live member enforces this generation of the policy, override or binding.",
        "Nothing.";
    Spreading [Enforced = False]:
        "The policy is committed, but not every live member enforces it yet.",
        "Wait. `ENFORCED` shows how many members do.";
    NotSent [Accepted = Unknown, Enforced = False]:
        "The cluster has not received this generation yet. The previous generation, if any, stays in force.",
        "Wait. If this takes long, check the cluster's conditions.";
    Disabled [Enforced = False]:
        "`spec.enforcement` is `Disabled`, so the policy and its overrides have no effect.",
        "Set `spec.enforcement` to `Enforce` or `Shadow`.";

    // QuotaOverride
    PolicyNotFound [Accepted = False, Enforced = False]:
        "The `QuotaPolicy` that the override names does not exist in its namespace, or its cluster has not accepted it.",
        "Correct `spec.policyRef`, or create or correct the policy.";
    LimitNotFound [Accepted = False, Enforced = False]:
        "The override names a limit that its policy does not have, so it has no effect.",
        "Correct `spec.limits`, or add the limit to the policy.";
    Hidden [Enforced = False]:
        "The override never applies: another takes precedence for all its requests, or its policy matches none of them.",
        "Raise its `spec.priority`, change its conditions, or delete one of the two that the message names.";
    Expired [Enforced = False]:
        "The cluster's date has reached `spec.expiresAt`, so the override has no effect.",
        "Delete the override, or set a later `spec.expiresAt`.";

    // QuotaBinding. The first three are Gateway API's reasons for policies.
    Accepted [Accepted = True]:
        "The cluster accepts the binding, and its routes exist.",
        "Nothing.";
    TargetNotFound [Accepted = False, Enforced = False]:
        "An HTTPRoute that the binding names does not exist in its namespace, or no Gateway has accepted it.",
        "Correct `spec.targetRefs`, or create the route. If it exists, `kubectl describe httproute` shows why no Gateway \
         accepts it.";
    Conflicted [Accepted = False, Enforced = False]:
        "Another binding has the route, or an older EnvoyExtensionPolicy of yours applies to the route, to one of its rules \
         or to its Gateway. Or the entry in your policy is outdated, or also applies to a route without a binding. The \
         operator never changes your objects.",
        "Remove the route from one of the two bindings. If the message ends with an entry, put it into your \
         EnvoyExtensionPolicy.";
    GatewayApiDisabled [Accepted = False, Enforced = False]:
        "The operator may not read routes or write EnvoyExtensionPolicies, so it does not configure the gateway.",
        "Set `gatewayApi.enabled` to true in the chart. With `rbac.create: false`, also grant the permissions that this \
         value adds.";
    ClientCertificateNeeded [Accepted = False, Enforced = False]:
        "The cluster requires TLS or tokens (`spec.clients`), and the gateway is not set up for that; or the gateway \
         uses TLS and the nodes do not. Envoy Gateway can send a client certificate, but no token.",
        "Add what the message names. docs/guides/routes.md has the steps for a secured cluster.";
    GatewayRefused [Accepted = False, Enforced = False]:
        "The API server or Envoy Gateway rejects the EnvoyExtensionPolicy or the ReferenceGrant for a route.",
        "Correct what the message names. `kubectl describe envoyextensionpolicy` shows Envoy Gateway's reason.";
    WaitingForGateway [Enforced = False]:
        "The nodes have the binding, but Envoy Gateway has not accepted the operator's EnvoyExtensionPolicy yet.",
        "Wait. If this takes long, check that Envoy Gateway is running, and read its log.";
    CountsNothing [Enforced = False]:
        "No policy counts the requests of the binding, so they are not limited.",
        "Correct `spec.domain` or `spec.keys`, or create or enable a policy.";
    RouteBroken [Enforced = False]:
        "Envoy Gateway cannot resolve a backend or a filter of the route, or rejects its listener, SecurityPolicy or \
         BackendTrafficPolicy. The affected requests fail.",
        "Correct what the message names.";
    AllChecked [Verified = True]:
        "The operator has checked the routes, listeners, policies and certificates that the binding depends on.",
        "Nothing.";
    Unverified [Verified = False]:
        "The binding is enforced as far as the operator can see, but it cannot read something that could break a route.",
        "Send a request to the route. Then grant the permission, or make the change, that the message names.";
    NotEnforced [Verified = False]:
        "The binding is not enforced.",
        "Read the condition `Enforced`.";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_reason_has_texts_of_one_line_that_fit_a_condition() {
        for reason in Reason::ALL {
            let name = reason.as_str();
            assert!(name.len() <= 64 && name.chars().all(|c| c.is_ascii_alphabetic()), "{name}");
            for line in [reason.meaning(), reason.remedy()] {
                assert!(line.ends_with('.') && !line.contains(['\n', '|']), "{name}: {line}");
            }
            assert!(!reason.conditions().is_empty(), "{name}");
        }
    }

    #[test]
    fn remedy_for_a_cluster_has_no_placeholder() {
        for reason in Reason::ALL {
            let remedy = reason.remedy_for("edge");
            assert!(!remedy.replace("WATCH_NAMESPACES", "").contains("NAME"), "{remedy}");
        }
    }

    #[test]
    fn every_condition_has_reasons_for_true_and_false() {
        for &condition in ConditionType::ALL {
            for status in [ConditionStatus::True, ConditionStatus::False] {
                assert!(
                    Reason::ALL.iter().any(|reason| reason.conditions().contains(&(condition, status))),
                    "{condition}={status:?}"
                );
            }
        }
    }
}
