package quorate

import (
	"context"
	"strings"
)

const resetPath = "/v1/reset"

// A Resetter resets a policy for a client, as [Client.Reset] does.
type Resetter interface {
	Reset(ctx context.Context, request Request, policy string) (Reset, error)
}

var _ Resetter = (*Client)(nil)

// A Reset says what [Client.Reset] has done. Limits are named namespace/policy/limit.
type Reset struct {
	Reset   []string // the limits whose hits and blocks were deleted
	Skipped []string // the limits that a reset leaves unchanged: accounts and slots

	_ struct{} // Literals must name their fields, so that more can be added.
}

// Reset deletes the hits and blocks that one policy has for the Domain, ClientID and Descriptors of
// a request, as after a successful login. The policy is namespace/name, or a name in the namespace
// default. OnUnavailable does not apply.
func (c *Client) Reset(ctx context.Context, request Request, policy string) (Reset, error) {
	if err := c.begin(); err != nil {
		return Reset{}, err
	}
	defer c.end()
	if !strings.Contains(policy, "/") {
		policy = "default/" + policy
	}
	var w jsonWriter
	w.begin(&request)
	w.syntax(`,"policy":`)
	w.text(policy)
	body, err := w.finish(otherBytesMax)
	if err != nil {
		return Reset{}, err
	}
	var result struct{ Reset, Skipped []limitName }
	if err := c.fetch(ctx, call{path: resetPath, body: body}, &result); err != nil {
		return Reset{}, err
	}
	if result.Reset == nil {
		return Reset{}, &UnavailableError{MayHaveHappened: true, Err: errUnreadable}
	}
	return Reset{Reset: fullNames(result.Reset), Skipped: fullNames(result.Skipped)}, nil
}

type limitName struct{ Policy, Name string }

func fullNames(limits []limitName) (names []string) {
	for _, limit := range limits {
		names = append(names, limit.Policy+"/"+limit.Name)
	}
	return names
}
