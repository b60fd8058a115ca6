package quorate

import (
	"context"
	"net/url"
	"strings"
	"time"
)

// A Period is what one customer has used of one calendar limit or balance.
type Period struct {
	Client         Descriptor // the policy's countBy keys with their values
	Name, Unit     string     // of the limit; Unit is empty for hits
	Start, End     time.Time  // End is zero for a balance
	Limit, Granted int64      // after a downgrade, Limit still covers what the earlier plan included
	Used, Reserved int64
	Overage        int64 // used beyond Limit + Granted
	Final          bool  // it has ended, and will not change

	PlanLimit int64      // the limit of the customer's plan; Limit with nodes before 0.5
	Keys      Descriptor // the keys that chose the plan; nil if the account does not know them
	Soft      *bool      // the plan counts, but denies nothing; nil for a period from before 0.5
	Retired   bool       // its limit was renamed, replaced or deleted, and decides nothing any more
	Drawn     int64      // what a balance has paid because the limit overflows; Used + Drawn was spent
}

// A DetailedPeriod is a [Period] with further values.
type DetailedPeriod struct {
	Period
	Overdrawn *int64 // the part of Drawn that no credit covers; nil without an overflow, or if it drew before 0.6

	_ struct{} // Literals must name their fields, so that more can be added.
}

// A periodBody is a DetailedPeriod as a node sends it. Nodes before 0.5 send no planLimit.
type periodBody struct {
	DetailedPeriod
	PlanLimit *int64
}

func (b periodBody) period() DetailedPeriod {
	period := b.DetailedPeriod
	period.PlanLimit = b.Limit
	if b.PlanLimit != nil {
		period.PlanLimit = *b.PlanLimit
	}
	return period
}

// Remaining returns what is left, which is never negative. It does not include a balance to which
// the limit overflows.
func (p Period) Remaining() int64 { return max(p.Limit+p.Granted-p.Used-p.Reserved, 0) }

// Account returns a customer's open periods under a policy, given as namespace/name, or none if it
// was never charged. A Retired period is included only if no current limit has its name. It needs
// the admin port, or a data port that requires tokens.
func (c *Client) Account(ctx context.Context, policy string, customer Descriptor) ([]Period, error) {
	detailed, err := c.DetailedAccount(ctx, policy, customer)
	if err != nil {
		return nil, err
	}
	periods := make([]Period, len(detailed))
	for i, period := range detailed {
		periods[i] = period.Period
	}
	return periods, nil
}

// DetailedAccount is like [Client.Account], but returns each period as a [DetailedPeriod].
func (c *Client) DetailedAccount(ctx context.Context, policy string, customer Descriptor) ([]DetailedPeriod, error) {
	if err := c.begin(); err != nil {
		return nil, err
	}
	defer c.end()
	path, err := accountsPath(policy)
	if err != nil {
		return nil, err
	}
	query := url.Values{}
	for key, value := range customer {
		query.Set("key."+key, value)
	}
	var page struct {
		Periods     []periodBody
		Adjustments []struct{} // nil unless the keys name one customer
	}
	if err := c.fetch(ctx, call{path: path + "?" + query.Encode()}, &page); err != nil {
		return nil, err
	}
	if page.Adjustments == nil {
		return nil, invalid("the keys do not name one customer of %s; give each countBy key", policy)
	}
	isCurrent := map[string]bool{} // by the name of the limit
	for _, body := range page.Periods {
		isCurrent[body.Name] = isCurrent[body.Name] || !body.Retired
	}
	periods := make([]DetailedPeriod, 0, len(page.Periods))
	for _, body := range page.Periods {
		// The first page has all periods of this customer. Retired ones with further keys belong to others.
		isOwn := len(body.Client) <= len(customer)
		isReplaced := body.Retired && isCurrent[body.Name]
		if isOwn && !isReplaced {
			periods = append(periods, body.period())
		}
	}
	return periods, nil
}

func accountsPath(policy string) (string, error) {
	namespace, name, _ := strings.Cut(policy, "/")
	if namespace == "" || name == "" || strings.Contains(name, "/") {
		return "", invalid("policy: %q is not valid; use namespace/name, such as default/plan", policy)
	}
	return "/v1/accounts/" + url.PathEscape(namespace) + "/" + url.PathEscape(name), nil
}
