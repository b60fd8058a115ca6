package integration

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	quorate "example.com/quorate.git/client/go"
)

// A gathering holds each check, once the client has counted it, until all are in flight. On a busy
// machine, checks that merely start together may trickle in, which is no flood.
type gathering struct {
	context.Context
	arrive func()
	all    *sync.WaitGroup
}

func (g gathering) Done() <-chan struct{} {
	g.arrive()
	g.all.Wait()
	return g.Context.Done()
}

// It is not parallel, because it takes all processors.
func TestFloodDoesNotLiftItsLimit(t *testing.T) {
	const floodSize = 10_000
	for _, onUnavailable := range []string{"Deny", "Allow"} {
		t.Run("the policy has "+onUnavailable, func(t *testing.T) {
			n := startPlainNode(t)
			policy := `{"apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaPolicy", "metadata": {"name": "flood"}, "spec": {"domain": "flood",
				"countBy": ["client_id"], "onUnavailable": "` + onUnavailable + `", "limits": [{"name": "main", "algorithm": "FixedWindow", "limit": 1, "window": "1h"}]}}`
			if status, body := send("PUT", "http://"+n.admin+"/v1/policies/default/flood", policy); status != http.StatusOK {
				t.Fatal(body)
			}
			client := newClient(t, quorate.Config{OnUnavailable: quorate.Allow, Timeout: 500 * time.Millisecond}, "http://"+n.data)

			var admitted atomic.Int64
			var checks, inFlight sync.WaitGroup
			inFlight.Add(floodSize)
			for range floodSize {
				checks.Go(func() {
					ctx := gathering{context.Background(), sync.OnceFunc(inFlight.Done), &inFlight}
					// These hits are more than the limit ever allows.
					if decision, _ := client.Check(ctx, quorate.Request{Domain: "flood", Hits: 2}); decision.Admitted {
						admitted.Add(1)
					}
				})
			}
			checks.Wait()
			if admitted.Load() != 0 {
				t.Errorf("%d of %d checks were admitted", admitted.Load(), floodSize)
			}
		})
	}
}
