package quorate

import (
	"encoding/json"
	"fmt"
	"os"
	"testing"
	"time"
)

func TestOutageStateFollowsTheSharedTable(t *testing.T) {
	if _, err := os.Stat("../../Cargo.toml"); err != nil {
		t.Skip("the table is in the repository, and this is a copy of the module")
	}
	table, err := os.ReadFile("../../tests/clients/outage_states.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases []struct {
		Name              string
		TimeoutMs         int64
		DiscountsLateness bool
		Steps             []struct {
			At, Until, Every int64
			Event            outageEvent
			Then             string
		}
	}
	if err := json.Unmarshal(table, &cases); err != nil || len(cases) == 0 {
		t.Fatalf("got %d cases: %v", len(cases), err)
	}
	for _, c := range cases {
		t.Run(c.Name, func(t *testing.T) {
			state := outageState{phase: phaseNormal, calledAt: time.UnixMilli(0), discountsLateness: c.DiscountsLateness}
			state.knownAfter = knownAfter(time.Duration(c.TimeoutMs) * time.Millisecond)
			for _, row := range c.Steps {
				for at := row.At; at <= max(row.At, row.Until); at += max(row.Every, 1) {
					if got := describeStep(&state, row.Event, time.UnixMilli(at)); got != row.Then {
						t.Fatalf("%s at %d: got %q, want %q", row.Event, at, got, row.Then)
					}
				}
			}
		})
	}
}

func describeStep(state *outageState, event outageEvent, now time.Time) string {
	actions := state.step(event, now)
	text := string(state.phase)
	if state.admits(now) {
		text += " admits"
	}
	for _, action := range actions {
		text += " " + string(action)
		if action == actionSetTimer {
			text += fmt.Sprintf("(%d)", state.tickAt.Sub(now).Milliseconds())
		}
	}
	return text
}
