package quorate

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
)

func TestEventsWaitOnlyAfterAnEmptyBatchAndSkipUnknownTypes(t *testing.T) {
	fake := startFakeNode(t)
	c, results := newClient(t, Config{}, fake.url), make(chan string, 10)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		defer close(results)
		for batch, err := range c.Events(ctx, "shop", "c0") {
			summary, _ := json.Marshal([]any{batch.Cursor, len(batch.Events), errors.Is(err, context.Canceled)})
			results <- string(summary)
		}
	}()
	var got []string
	for _, page := range []string{
		`{"next":"c1","events":[{"type":"later","data":[2]},{"type":"dev.quorate.threshold.reached","data":{}}]}`,
		`{"next":"c2","events":[]}`,
	} {
		request := expectPath(t, fake, "/v1/events/shop")
		request.reply(200, page)
		got = append(got, request.URL.RawQuery, receive(t, results))
	}
	got = append(got, expectPath(t, fake, "/v1/events/shop").URL.RawQuery)
	cancel()
	got = append(got, receive(t, results), receive(t, results))
	want := `after=c0&wait=0h0m0s0ms ["c1",1,false] after=c1&wait=0h0m0s0ms ["c2",0,false] after=c2&wait=0h0m30s0ms ["",0,true] `
	if strings.Join(got, " ") != want {
		t.Errorf("got %s", got)
	}
}

func TestOverdrawnAndCutOffAreNilOnlyIfTheNodeOmitsThem(t *testing.T) {
	for _, test := range []struct{ fields, overdrawn, cutOff string }{
		{`,"overdrawn":7,"cutOff":true`, "7", "true"},
		{`,"overdrawn":0,"cutOff":false`, "0", "false"},
		{"", "null", "null"},
	} {
		fake, ctx := startFakeNode(t), context.Background()
		c, period := newClient(t, Config{}, fake.url), `{"name":"monthly","limit":5`+test.fields+`}`
		go func() {
			account := `{"adjustments":[],"periods":[` + period + `]}`
			events := `{"events":[{"type":"dev.quorate.threshold.reached","data":` + period + `}]}`
			for _, body := range []string{account, account, period, events} {
				(<-fake.requests).reply(200, body)
			}
		}()
		expect := func(what string, value any, want string) {
			if got, _ := json.Marshal(value); string(got) != want {
				t.Errorf("%s: got %s, want %s", what, got, want)
			}
		}
		if plain, err := c.Account(ctx, "shop/plan", nil); len(plain) != 1 || plain[0].PlanLimit != 5 {
			t.Fatalf("got %+v, %v", plain, err)
		}
		periods, err := c.DetailedAccount(ctx, "shop/plan", nil)
		if len(periods) != 1 {
			t.Fatalf("got %+v, %v", periods, err)
		}
		expect("period.Overdrawn", periods[0].Overdrawn, test.overdrawn)
		adjusted, err := c.Adjust(ctx, "shop/plan", Adjustment{})
		if err != nil {
			t.Fatal(err)
		}
		expect("adjusted.Overdrawn", adjusted.Overdrawn, test.overdrawn)
		for batch, err := range c.DetailedEvents(ctx, "shop", "") {
			if len(batch.Events) != 1 {
				t.Fatalf("got %+v, %v", batch, err)
			}
			expect("event.Overdrawn", batch.Events[0].Overdrawn, test.overdrawn)
			expect("event.CutOff", batch.Events[0].CutOff, test.cutOff)
			break
		}
	}
}

func TestPolicyOrNamespaceOfTheWrongFormIsRejected(t *testing.T) {
	c := newClient(t, Config{}, startFakeNode(t).url)
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // A request would end with another error.
	for _, policy := range []string{"plan", "", "/plan", "default/", "a/b/c"} {
		if _, err := c.Account(ctx, policy, nil); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "use namespace/name") {
			t.Errorf("policy %q: got %v", policy, err)
		}
	}
	for _, namespace := range []string{"", "default/plan"} {
		for _, err := range c.Events(ctx, namespace, "") {
			if !errors.Is(err, ErrInvalid) {
				t.Errorf("namespace %q: got %v", namespace, err)
			}
		}
	}
}

func TestAdjustmentIsEncodedWithoutLossOrRejected(t *testing.T) {
	correction := Adjustment{ID: "a", Customer: Descriptor{"team": "b"}, Name: "c", Used: new(int64)}
	if body, _ := correction.encode(); string(body) != `{"client":{"team":"b"},"id":"a","name":"c","used":0}` {
		t.Errorf("got %s", body)
	}
	for _, adjustment := range []Adjustment{{ID: "\xff"}, {Customer: Descriptor{"team": "\xff"}}, {Grant: 1, Used: new(int64)}} {
		if _, err := adjustment.encode(); !errors.Is(err, ErrInvalid) {
			t.Errorf("%+v: got %v", adjustment, err)
		}
	}
}
