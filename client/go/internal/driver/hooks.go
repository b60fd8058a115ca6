package main

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"

	quorate "example.com/quorate.git/client/go"
)

const linesMax = 1000

var (
	logged lines
	logger = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
)

// lines keeps the latest lines of a log. A handler of slog writes each in one call.
type lines struct {
	mu     sync.Mutex
	latest []string
}

func (l *lines) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.latest = append(l.latest, strings.TrimSpace(string(line)))
	l.latest = l.latest[max(len(l.latest)-linesMax, 0):]
	return len(line), nil
}

func (l *lines) all() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.latest)
}

// outcomes counts the calls of one client.
type outcomes struct {
	mu     sync.Mutex
	counts map[quorate.Outcome]int
}

func (o *outcomes) observe(_ context.Context, observation quorate.Observation) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.counts[observation.Outcome]++
}

func (o *outcomes) json() object {
	o.mu.Lock()
	defer o.mu.Unlock()
	return object{
		"admitted": o.counts[quorate.OutcomeAdmitted], "denied": o.counts[quorate.OutcomeDenied],
		"openByClient": o.counts[quorate.OutcomeOpenByClient], "openByPolicy": o.counts[quorate.OutcomeOpenByPolicy],
		"failed": o.counts[quorate.OutcomeFailed],
	}
}
