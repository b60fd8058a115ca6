package main

import (
	"context"
	"sync"
	"time"

	quorate "example.com/quorate.git/client/go"
)

// A sample has the start of a check in Unix milliseconds, its latency in milliseconds, and its outcome.
type sample [3]any

// load starts checks at even intervals, whether or not the earlier ones have ended.
func load(ctx context.Context, client *quorate.Client, c call) []sample {
	samples := make([]sample, int(c.Rate*c.Seconds))
	interval, begin := time.Duration(float64(time.Second)/c.Rate), time.Now()
	var running sync.WaitGroup
	for i := range samples {
		time.Sleep(time.Until(begin.Add(time.Duration(i) * interval)))
		running.Go(func() {
			start := time.Now()
			decision, err := check(ctx, client, c)
			samples[i] = sample{float64(start.UnixMicro()) / 1000, time.Since(start).Seconds() * 1000, outcome(decision, err)}
		})
	}
	running.Wait()
	return samples
}

func outcome(decision quorate.Decision, err error) string {
	switch {
	case err != nil:
		return "error"
	case decision.Unavailable && decision.Admitted:
		return "open"
	case decision.Unavailable:
		return "closed"
	case decision.Admitted:
		return "admit"
	}
	return "deny"
}
