package quorate

import (
	"context"
	"encoding/json"
	"time"
	"unicode/utf8"
)

// An Adjustment grants quota to a customer, or corrects or refunds its usage.
// Nodes before 0.5 refuse a Refund, a Time and a Note.
type Adjustment struct {
	ID       string     // such as that of a payment; it counts once in its policy, for at least 35 days
	Customer Descriptor // all countBy keys, and any further keys that select the customer's plan
	Name     string     // of a calendar limit or a balance
	Grant    int64      // added to the limit; for a calendar limit, until the period ends
	Used     *int64     // the new usage of the period, instead of a Grant
	Refund   int64      // lowers what the period has spent, instead of a Grant; Drawn credit returns first
	Time     time.Time  // in the period to change, which must not be final; zero means now
	Note     string     // why it is made, in up to 256 bytes

	_ struct{} // Literals must name their fields, so that more can be added.
}

// Adjusted is the result of an [Adjustment].
type Adjusted struct {
	Period   *Period  // the open one, or that of its Time; nil only for a repetition whose account was deleted since
	Repeated bool     // its ID had already counted, perhaps in this call if an answer was lost
	Before   *Figures // the period just before the ID counted; nil with nodes before 0.5

	Overdrawn *int64 // of its Period, as in [DetailedPeriod]

	_ struct{} // Literals must name their fields, so that more can be added.
}

// Figures are the numbers of a [Period] at one moment.
type Figures struct {
	Limit, PlanLimit, Granted, Used, Drawn, Reserved int64

	_ struct{} // Literals must name their fields, so that more can be added.
}

// Adjust changes a customer's account under a policy, given as namespace/name. It is repeated until
// a node confirms it, and takes effect once. After an error, send it again with the same ID.
// It needs the admin port.
func (c *Client) Adjust(ctx context.Context, policy string, adjustment Adjustment) (Adjusted, error) {
	if err := c.begin(); err != nil {
		return Adjusted{}, err
	}
	defer c.end()
	path, err := accountsPath(policy)
	if err != nil {
		return Adjusted{}, err
	}
	body, err := adjustment.encode()
	if err != nil {
		return Adjusted{}, err
	}
	var result struct {
		periodBody
		Repeated bool
		Before   *Figures
	}
	// A node answers only after every node has the change, so it may keep this call waiting.
	if err := c.fetch(ctx, call{path: path + ":adjust", body: body, lane: waitLane}, &result); err != nil {
		return Adjusted{}, err
	}
	adjusted := Adjusted{Repeated: result.Repeated, Before: result.Before, Overdrawn: result.Overdrawn}
	if period := result.period(); period.Name != "" {
		adjusted.Period = &period.Period
	}
	return adjusted, nil
}

func (a *Adjustment) encode() ([]byte, error) {
	fields := map[string]any{"id": a.ID, "client": a.Customer, "name": a.Name}
	switch {
	case a.Used == nil && a.Refund == 0:
		fields["grant"] = a.Grant
	case a.Grant == 0 && a.Refund == 0:
		fields["used"] = *a.Used
	case a.Grant == 0 && a.Used == nil:
		fields["refund"] = a.Refund
	default:
		return nil, invalid("the adjustment has more than one of Grant, Used and Refund; send one adjustment for each")
	}
	if !a.Time.IsZero() {
		fields["time"] = timestamp(a.Time)
	}
	if a.Note != "" {
		fields["note"] = a.Note
	}
	body, _ := json.Marshal(fields) // It cannot fail for strings and numbers.
	if !a.isValidUTF8() || len(body) > otherBytesMax {
		return nil, invalid("a text of the adjustment is not valid UTF-8, or far too long; encode or hash it")
	}
	return body, nil
}

// isValidUTF8 matters because json.Marshal replaces invalid bytes, and could thereby credit another customer.
func (a *Adjustment) isValidUTF8() bool {
	for key, value := range a.Customer {
		if !utf8.ValidString(key) || !utf8.ValidString(value) {
			return false
		}
	}
	return utf8.ValidString(a.ID) && utf8.ValidString(a.Name) && utf8.ValidString(a.Note)
}
