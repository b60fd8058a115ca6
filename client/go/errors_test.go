package quorate

import (
	"context"
	"errors"
	"testing"
)

func TestOnlyAClientWithErrorCodesWrapsARefusal(t *testing.T) {
	node := startFakeNode(t)
	plain := newClient(t, Config{}, node.url)
	refuse := func(c *Client) error {
		result := startCheck(context.Background(), c, "alice")
		receive(t, node.requests).reply(403, `{"error":"no role","code":"forbidden"}`)
		return receive(t, result)
	}
	coded, released, want := refuse(plain.WithErrorCodes()), refuse(plain), RefusedError{403, "no role"}

	if refused, ok := released.(*RefusedError); !ok || *refused != want {
		t.Errorf("got %#v, want %#v", released, &want)
	}
	var refused *RefusedError
	if !errors.As(coded, &refused) || *refused != want || coded.Error() != released.Error() || ErrorCode(coded) != "forbidden" {
		t.Errorf("got %#v (%v), want %#v with the code forbidden", coded, coded, &want)
	}
}
