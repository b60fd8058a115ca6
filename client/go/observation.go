package quorate

import (
	"context"
	"time"
)

// An Operation is a kind of call that charges quota.
type Operation string

const (
	OperationCheck   Operation = "check"
	OperationReserve Operation = "reserve"
	OperationReport  Operation = "report"
)

// An Outcome says how a call has ended. Its values are suitable as labels of a metric.
type Outcome string

const (
	OutcomeAdmitted     Outcome = "admitted"       // by a decision of the nodes
	OutcomeDenied       Outcome = "denied"         // by a decision of the nodes
	OutcomeOpenByClient Outcome = "open_by_client" // admitted without a decision, by Config.OnUnavailable
	OutcomeOpenByPolicy Outcome = "open_by_policy" // admitted without a decision, by the policies
	OutcomeFailed       Outcome = "failed"         // an error, or a denial by Config.OnUnavailable
)

// An Observation describes a finished call to Options.Observe.
type Observation struct {
	Operation Operation
	Domain    string
	Duration  time.Duration
	Outcome   Outcome
	Decision  Decision // also that of a denied reservation; zero if the call has failed with Err
	Err       error    // why the nodes gave no decision, even if OnUnavailable has replaced this error

	_ struct{} // Literals must name their fields, so that more can be added.
}

func outcomeOf(decision Decision, cause error) Outcome {
	switch {
	case cause != nil && decision.Admitted:
		return OutcomeOpenByClient
	case cause != nil:
		return OutcomeFailed
	case !decision.Admitted:
		return OutcomeDenied
	case decision.Unavailable:
		return OutcomeOpenByPolicy
	}
	return OutcomeAdmitted
}

func (c *Client) observe(ctx context.Context, observation Observation) {
	defer c.warnings.recoverFrom(observerPanic)
	c.observer(ctx, observation)
}
