//! The rules of apply that depend on the cluster's feature level. All members apply the same log, so a rule must change
//! for all of them at the same entry: the one that raises the level. The leader writes it only when every member
//! supports the level.
//!
//! The methods of [`Level`] list what each level has changed. Apply calls them and compares no numbers; the constants are
//! for those who raise a level, wait for one, or state which one a policy needs. A released rule never changes, because old
//! logs must replay to the same state. For a new level, add its constant and a method for each rule, and raise [`LATEST`].

/// The process that opens a session numbers it ([`crate::Part::OpenNumberedSession`]), and snapshots have version 2.
pub const NUMBERED_SESSIONS: u32 = 2;

/// Policy sets may be sent in pieces ([`crate::Command::Staging`]), and the size of all policies is bounded
/// ([`crate::Policy::TABLE_BYTES_MAX`]).
pub const STAGED_POLICIES: u32 = 2;

/// Each limit state in a decision is that after the whole request. Below this level it is that after the charges up to
/// its own.
pub const LIMIT_STATES_AFTER_REQUEST: u32 = 2;

/// Sliding windows count hits in up to 129 bins. Below this level they count in two windows, which is less exact.
pub const SLIDING_BINS: u32 = 2;

/// Locks and reservations ([`crate::Command::Lock`], [`crate::Command::Reservation`]).
pub const RESERVATIONS: u32 = 2;

/// Stored use changes only by charges, refunds and time, whichever options are combined; a renewal has a constant cost; and
/// only what is in force counts against a bound. Snapshots have version 3.
pub const EXACT_COMBINATIONS: u32 = 3;

/// The maximum number of counters can change ([`crate::Command::SetCountersMax`]), and shares of it depend on what others
/// leave free.
pub const ELASTIC_SHARES: u32 = 3;

/// The state records what a [restore](crate::StateMachine::restore) needs, and what it has left.
pub const RESTORES: u32 = 3;

/// Overrides as objects ([`crate::Command::ChangeOverrides`]), exemptions, the date ([`crate::Part::SetDate`]) and calendar
/// windows, further conditions, and addresses that are counted by network.
pub const CLIENT_QUOTAS: u32 = 3;

/// Counters that the caller defines ([`crate::Command::Key`]).
pub const KEYSPACES: u32 = 3;

/// No client affects the answers of another, and a restore revives no lock or slot. Snapshots have version 4.
pub const ISOLATION: u32 = 4;

/// Costs in units, reports, soft limits, balances, priorities of overrides, accounts and their events.
pub const ACCOUNTS: u32 = 4;

/// Bindings ([`crate::Command::ChangeBindings`]).
pub const BINDINGS: u32 = 4;

/// Accounts remember their terms and the ids of their reports, statements say whether they are complete, and adjustments are
/// kept with their periods. Snapshots have version 5.
pub const INVOICES: u32 = 5;

/// Bindings can count the usage of models, constant costs and digests of headers, and nodes read more responses correctly.
pub const MODEL_USAGE: u32 = 5;

/// Lockouts, path templates, one counter for everybody, checks that wait, and nonces. Snapshots have version 6.
pub const EVERYDAY: u32 = 6;

/// The highest level that this release can apply.
pub const LATEST: u32 = 6;

/// The feature level of a cluster; 0 at the bootstrap. Each method says whether one rule is in force. Where an older rule
/// needs more than a line, its code is in a module named `legacy`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Level(pub u32);

/// Level 2.
impl Level {
    /// The process that opens a session numbers it. Before, a session had a random id.
    pub const fn numbers_sessions(self) -> bool {
        self.0 >= NUMBERED_SESSIONS
    }

    /// A policy set can arrive in pieces, which are part of the state.
    pub const fn stages_policies(self) -> bool {
        self.0 >= STAGED_POLICIES
    }

    /// The size of all policies is bounded. Before, it had no maximum.
    pub const fn bounds_policy_bytes(self) -> bool {
        self.0 >= STAGED_POLICIES
    }

    /// Each limit state in a decision is that after the whole request. Before, it was that after the charges up to its
    /// own.
    pub const fn reports_limits_after_request(self) -> bool {
        self.0 >= LIMIT_STATES_AFTER_REQUEST
    }

    /// Sliding windows count hits in bins. Before, they counted in two windows, which is less exact.
    pub const fn has_sliding_bins(self) -> bool {
        self.0 >= SLIDING_BINS
    }

    /// Locks, reservations and queues for slots exist.
    pub const fn has_reservations(self) -> bool {
        self.0 >= RESERVATIONS
    }

    /// Snapshots have at least version 2.
    pub const fn has_snapshot_version_2(self) -> bool {
        self.0 >= SLIDING_BINS
    }
}

/// Level 3: counters.
impl Level {
    /// A token bucket keeps use beyond its burst as a debt, so its counter and its reservations can count for longer.
    /// Before, every read dropped that use.
    pub const fn keeps_use_beyond_burst(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// An overdraft adds only the hits that a token bucket can owe. Before, it added all of them.
    pub const fn bounds_overdraft(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// A refund or a reset leaves all hits that reservations hold. Before, a partly refilled hit could take a token
    /// bucket below them.
    pub const fn refunds_keep_reserved_hits(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// Each view of a limit has its own counter next to the shared one. Before, there was only the shared one.
    /// [Variants](Self::has_variants) replace them.
    pub const fn has_view_counters(self) -> bool {
        self.0 == EXACT_COMBINATIONS
    }

    /// A limit that comes with a request is compared with the window that the policy states. Before, it was compared
    /// with the counted window, which differs for a leased policy.
    pub const fn matches_given_limit_as_stated(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// A policy's share of the counters depends on what others leave free. Before, it was 25 % of the maximum.
    pub const fn has_elastic_shares(self) -> bool {
        self.0 >= ELASTIC_SHARES
    }

    /// The maximum number of counters can change after the bootstrap.
    pub const fn can_set_counters_max(self) -> bool {
        self.0 >= ELASTIC_SHARES
    }
}

/// Level 3: reservations and leases.
impl Level {
    /// A `partial` request gets at most what is left, even if its policy allows an overdraft.
    pub const fn partial_forgoes_overdraft(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// A denied `partial` request reports when one hit fits. Before, it reported when all of its hits fit.
    pub const fn partial_retries_for_one_hit(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// A reservation has a summary, from which expiry frees its slots, a bounded number in each entry. Before, each
    /// slot was indexed by the time at which it became free.
    pub const fn has_reservation_summaries(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// A renewal moves one time, for a reservation or for all of an owner. Before, it changed every charge.
    pub const fn renews_in_constant_time(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// Further hits of a settlement count by every override that may apply. Before, they were not charged if the
    /// override was unknown.
    pub const fn settles_by_any_override(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// Each policy records since which revision its charges can be given back. Before, a refund was withheld only from
    /// a token bucket that may have become smaller or slower.
    pub const fn traces_refunds(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// A lease does not count a partly refilled hit as used for certain.
    pub const fn discounts_refilling_hit(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// Reservations and idempotency records may take 256 MiB. Before, they had 128 MiB.
    pub const fn has_larger_reservation_memory(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// Records of requests that use no quota may take only half of that memory. Before, they could fill it.
    pub const fn limits_records_without_quota(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// A request that changes nothing needs no idempotency record, so it is not refused for lack of memory.
    pub const fn skips_records_of_reads(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// An idempotency record stores the answer as its client sees it, with the names of the limits, and only if a
    /// repetition needs it. Before, it stored every admitted decision unchanged.
    pub const fn labels_stored_answers(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }
}

/// Level 3: locks and queues for slots.
impl Level {
    /// The slots that a denied descriptor wants count for later descriptors of the request. Before, a request that
    /// could never fit could get a place in the queue.
    pub const fn sums_slots_after_denial(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// Queues for slots advance before the commands of a batch too, so expired waits do not block them.
    pub const fn calls_waiters_before_batch(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// A queue for slots is due immediately whenever a request joins it. Before, only a new queue was.
    pub const fn checks_queue_on_join(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// A place that is only kept for a client that no longer waits gives way in a full queue, and does not count
    /// against its owner's maximum of locks.
    pub const fn kept_places_give_way(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// Requests for a lock with the same owner and id get the fewest `permits` and the longest `lockDelay` among them,
    /// and one whose `permits` contradict the others is refused. Before, the first one set both.
    pub const fn merges_repeated_acquires(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// An owner's record of lost locks expires and counts as memory even while it has other locks.
    pub const fn expires_losses_of_active_owners(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }

    /// The entries in an owner's lists of places and lost locks count against the memory of locks.
    pub const fn counts_memory_of_owner_lists(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }
}

/// Level 3: new commands and formats.
impl Level {
    /// Overrides can be written as objects of their own.
    pub const fn has_override_objects(self) -> bool {
        self.0 >= CLIENT_QUOTAS
    }

    /// The state has a date, which the leader sets.
    pub const fn has_date(self) -> bool {
        self.0 >= CLIENT_QUOTAS
    }

    /// Callers can define counters by key.
    pub const fn has_keyspaces(self) -> bool {
        self.0 >= KEYSPACES
    }

    /// The state records the longest grant of a lock or slot, from which a restore computes its pause.
    pub const fn records_longest_grants(self) -> bool {
        self.0 >= RESTORES
    }

    /// Snapshots have at least version 3, and the state hash includes what that version adds.
    pub const fn has_snapshot_version_3(self) -> bool {
        self.0 >= EXACT_COMBINATIONS
    }
}

/// Level 4: restores.
impl Level {
    /// The state marks the holders that a restore has kept, and only their own tokens and ids renew them. Before, they were
    /// like all others, and those of an earlier restore stay so.
    pub const fn marks_restored_holders(self) -> bool {
        self.0 >= ISOLATION
    }
}

/// Level 4: the date.
impl Level {
    /// No date that goes back and no change of the time zone adds a period, and a settlement is charged to the period in
    /// which it is made. Before, each of them could move the end of a window for good.
    pub const fn keeps_calendar_ends(self) -> bool {
        self.0 >= ISOLATION
    }

    /// Without a confirmed date, enforced policies that need it wait, shadow policies do not count, and no expired override
    /// returns. Before, shadow policies waited too, and an override never expired while the date had not been set.
    pub const fn has_one_rule_without_date(self) -> bool {
        self.0 >= ISOLATION
    }

    /// A denial's retry time takes the expiry of its override into account. Before, the override seemed to last for ever.
    pub const fn retries_after_expiry(self) -> bool {
        self.0 >= ISOLATION
    }
}

/// Level 4: keys.
impl Level {
    /// A domain has 16 databases of keys, and a key can expire at a date. Before, it had one, and only durations.
    pub const fn has_key_databases_and_dates(self) -> bool {
        self.0 >= ISOLATION
    }
}

/// Level 4: matching.
impl Level {
    /// Where an override is indexed does not depend on the order of its conditions. Before, its first lists were indexed.
    pub const fn indexes_overrides_in_any_order(self) -> bool {
        self.0 >= ISOLATION
    }

    /// The policies and overrides of a set take effect in one entry. Before, they were separate changes.
    pub const fn commits_sets_whole(self) -> bool {
        self.0 >= ISOLATION
    }

    /// Conditions see all of a long value from a gateway. Before, they saw only its start.
    pub const fn matches_long_values(self) -> bool {
        self.0 >= ISOLATION
    }

    /// An address is read with a port, a zone or a mask too, and a translated IPv4 address is that address. Before, the
    /// former were text, and all clients of a translator were one IPv6 network.
    pub const fn reads_address_forms(self) -> bool {
        self.0 >= ISOLATION
    }

    /// The routes under `/rate` act in the domain that a request names. Before, they ignored it.
    pub const fn rate_api_has_domains(self) -> bool {
        self.0 >= ISOLATION
    }
}

/// Level 4: counters, shares and refunds.
impl Level {
    /// A counter has a variant for each set of terms that its client uses, and is dropped when none of them counts. Before,
    /// its policy's overrides decided which counters a client had, how long they lived, and what was refunded.
    pub const fn has_variants(self) -> bool {
        self.0 >= ISOLATION
    }

    /// A full share refuses only clients that the policy does not count yet. Before, it refused every new counter.
    pub const fn shares_admit_clients(self) -> bool {
        self.0 >= ISOLATION
    }

    /// A settlement after a refund at expiry charges again only what was refunded. Before, it charged all hits again.
    pub const fn recharges_only_refunds(self) -> bool {
        self.0 >= ISOLATION
    }

    /// Reservations in a deleted policy keep no hits in a new one with the same name.
    pub const fn keeps_hits_by_policy(self) -> bool {
        self.0 >= ISOLATION
    }

    /// The use of a policy with `keepUseFor` outlives it. Before, deleting a policy always deleted its counters.
    pub const fn keeps_use_of_deleted_policies(self) -> bool {
        self.0 >= ISOLATION
    }

    /// The answer to a settlement leaves out shadow policies, like all other answers.
    pub const fn hides_shadow_settlements(self) -> bool {
        self.0 >= ISOLATION
    }

    /// An exempt client can reserve for as long as any other. Before, it got at most a minute.
    pub const fn grants_ttl_to_exempt(self) -> bool {
        self.0 >= ISOLATION
    }

    /// Snapshots have version 4, and the state hash includes what that version adds.
    pub const fn has_snapshot_version_4(self) -> bool {
        self.0 >= ISOLATION
    }
}

/// Level 4: bindings.
impl Level {
    /// The state has bindings, and a change of them raises the revision of the policies.
    pub const fn has_bindings(self) -> bool {
        self.0 >= BINDINGS
    }
}

/// Level 4: accounts.
impl Level {
    /// Requests can have costs or be reports, and accounts can be adjusted.
    pub const fn has_accounts(self) -> bool {
        self.0 >= ACCOUNTS
    }

    /// The state of a calendar window says how much is used. Before, it only said how much is left.
    pub const fn reports_used(self) -> bool {
        self.0 >= ACCOUNTS
    }
}

/// Level 5: invoices.
impl Level {
    /// An account remembers the keys that choose its plan, a period's limit never falls below what it has covered, and a denial
    /// can write an event. Before, the last request set the limit of the whole period.
    pub const fn remembers_terms(self) -> bool {
        self.0 >= INVOICES
    }

    /// A report to an account counts once for 24 h, and no full share refuses a report or an adjustment of an existing account.
    /// Before, an id counted once for 60 s.
    pub const fn remembers_reports(self) -> bool {
        self.0 >= INVOICES
    }

    /// The state records which ended periods are missing, and a retired limit ends its periods before it drops them. Before,
    /// both went without a trace.
    pub const fn has_statements(self) -> bool {
        self.0 >= INVOICES
    }

    /// A charge whose override has the policy's terms is evaluated like one without an override. Before, it went through the
    /// variants, for the same decision.
    pub const fn skips_variants_of_same_terms(self) -> bool {
        self.0 >= INVOICES
    }

    /// An adjustment has a note and the figures before it, and is kept as long as its period. Before, it was kept for 35 days.
    pub const fn traces_adjustments(self) -> bool {
        self.0 >= INVOICES
    }

    /// An adjustment can be a refund.
    pub const fn has_refund_adjustments(self) -> bool {
        self.0 >= INVOICES
    }

    /// Snapshots have version 5, and the state hash includes what that version adds.
    pub const fn has_snapshot_version_5(self) -> bool {
        self.0 >= INVOICES
    }
}

/// Level 5: bindings.
impl Level {
    /// The name of a claim can be a JSON pointer. Before, such a claim was missing.
    pub const fn reads_claim_pointers(self) -> bool {
        self.0 >= MODEL_USAGE
    }

    /// The claims `scope` and `scp` can be lists of words. Before, such a request was refused.
    pub const fn joins_scopes(self) -> bool {
        self.0 >= MODEL_USAGE
    }

    /// Costs are also read from JSON Lines, streamed arrays, AWS event frames and gRPC trailers, and a provider's last event ends
    /// a stream. Before, such responses cost their reserve.
    pub const fn reads_costs_in_all_streams(self) -> bool {
        self.0 >= MODEL_USAGE
    }

    /// A response that delivers nothing, such as a redirect, is free unless it has a cost. Before, only 4xx and 5xx were.
    pub const fn frees_empty_responses(self) -> bool {
        self.0 >= MODEL_USAGE
    }
}

/// Level 6.
impl Level {
    /// A limit can block a client, and a request can say that it waits and must start no block.
    pub const fn has_lockouts(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// A sliding window that has nothing left reports when the next hit fits. Before, only its denials did.
    pub const fn reports_next_hit(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// The replacement of a member leaves a [vacancy](crate::Members::vacancy).
    pub const fn has_vacancies(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// A period stores how much of what it has drawn no credit covers.
    pub const fn records_overdrawn(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// An event says whether its client is cut off, and a denial writes one unless an earlier event has said so. A period that
    /// allows nothing announces only its highest threshold. Before, any event for 100 % took the place of a denial's.
    pub const fn announces_cut_offs(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// The state records whose periods were deleted. Before, a deletion was a loss for the statements of all clients.
    pub const fn records_deleted_clients(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// A model's later report of usage replaces an earlier one, more providers are read, and a failed call costs no minimum.
    /// Before, the highest value of each field counted, and every estimate had the minimum.
    pub const fn corrects_model_usage(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// Another policy's full share refuses no report of a client with any account. Before, the report had to charge that account.
    pub const fn spares_reports_after_renames(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// A report with a time is covered by the plan that its client had then, or that its keys select. Before, only keys from before
    /// the account's present ones counted, up to the highest plan that was charged.
    pub const fn remembers_former_plans(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// A new client whose reservations all settle to 0 leaves no account. Before, it kept an empty one.
    pub const fn removes_unused_accounts(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// After a restore, a reservation on an account follows `onExpiry`. Before, it stayed charged.
    pub const fn refunds_restored_reservations(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// An adjustment stays at least as long as the one before it. Before, it could go first after `keepPeriods` was lowered, or
    /// if an earlier period was kept longer. That hid the earlier ones from its client's page.
    pub const fn expires_adjustments_in_order(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// Credit stays reserved when its overflow is removed or its allowance is retired. Before, it looked free although the balance
    /// still had to pay: other requests could spend it, and a settlement reported too little as overdrawn.
    pub const fn keeps_credit_reserved(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// A balance pays for the excess of a reservation that is older than the overflow, and has charged that balance too. Before,
    /// the excess became overage, so requests that were admitted for credit could leave it unspent.
    pub const fn draws_for_earlier_reservations(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// A grace covers a period that has already ended only if the policy has never had `accounts`. Before, it also did once all
    /// earlier accounts had gone, so a complete statement could gain a row.
    pub const fn backdates_only_the_first_grace(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// The state records that a limit's calendar was edited, and a restore from before statements existed. A restore ends at
    /// the latest date that was reached, or later if the clocks are corrected. Before, statements could miss a period that was
    /// running at the restore.
    pub const fn marks_all_running_periods(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// A new counter that is charged after an edit, at the same cluster time, has only the new terms. Before, it could keep the
    /// earlier ones too, and a reset then left hits for reservations that only the earlier window counts.
    pub const fn orders_charges_after_edits(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// A request with an idempotency key can have a nonce, and is then not charged after the key is forgotten.
    pub const fn has_nonces(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// A reservation loses its request's id when another request takes that id. Before, the old reservation could end the new
    /// request's idempotency record, if many expired at once.
    pub const fn detaches_reused_ids(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// Keys that a new account takes from another account of its client keep their age. Before, they seemed new, so a late report
    /// could change the plan of the client's other accounts, but not of this one.
    pub const fn inherits_age_of_keys(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// An account that learns late of a change of its plan takes the change and its date from the history, even if its period has
    /// ended. Before, one log entry corrected a bounded number of ended periods, and one that a late report created got today's plan.
    pub const fn catches_up_plans(self) -> bool {
        self.0 >= EVERYDAY
    }

    /// Snapshots have version 6.
    pub const fn has_snapshot_version_6(self) -> bool {
        self.0 >= EVERYDAY
    }
}
