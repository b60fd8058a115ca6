package integration

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	quorate "example.com/quorate.git/client/go"
)

func TestSecuredNodeNeedsItsCAAndAToken(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	must(exec.Command(program, "certs", "--dir", dir+"/certs").Output())
	token, line := createToken("decide")
	tokens := writeFile(t, dir, "tokens", line)
	url := "https://" + startNode(t, "SERVER_TLS_DIR="+dir+"/certs/node", "TOKENS_FILE="+tokens).data
	trusting := &tls.Config{RootCAs: x509.NewCertPool()}
	trusting.RootCAs.AppendCertsFromPEM(must(os.ReadFile(dir + "/certs/ca.crt")))

	client := newClient(t, quorate.Config{Token: token + "\n", TLS: trusting}, strings.Replace(url, "127.0.0.1", "localhost", 1))
	for range 2 { // The name is resolved meanwhile.
		if !must(client.Check(context.Background(), quorate.Request{ClientID: "a"})).Admitted {
			t.Error("the check was denied")
		}
	}

	withoutToken := newClient(t, quorate.Config{TLS: trusting, OnUnavailable: quorate.Allow}, url)
	if response, body := serve(t, withoutToken.Middleware(quorate.ByHeader("X-Key"))(hello))("/", "a"); response.StatusCode != 500 {
		t.Errorf("without a token: got %d %s", response.StatusCode, body)
	}

	var verification *tls.CertificateVerificationError
	withoutCA := newClient(t, quorate.Config{Token: token, Timeout: 3 * time.Second}, url)
	_, err := withoutCA.Check(context.Background(), quorate.Request{})
	if unavailable := new(quorate.UnavailableError); !errors.As(err, &unavailable) || unavailable.MayHaveHappened || !errors.As(err, &verification) {
		t.Errorf("without the CA: got %v", err)
	}
}

func TestReservationIsRenewedAfterItsContextHasEnded(t *testing.T) {
	t.Parallel()
	var renewals atomic.Int64
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: startPlainNode(t, "DEFAULT_LIMIT=10/1h").data})
	proxy.ModifyResponse = func(response *http.Response) error {
		if strings.HasSuffix(response.Request.URL.Path, "/renew") && response.StatusCode == http.StatusOK {
			renewals.Add(1)
		}
		return nil
	}
	listener, server := listen(), &http.Server{Handler: proxy}
	go server.Serve(listener)
	defer server.Close()

	client := newClient(t, quorate.Config{}, "http://"+listener.Addr().String())
	ctx, cancel := context.WithCancel(context.Background())
	reservation := must(client.Reserve(ctx, quorate.Request{Hits: 5}, quorate.ReserveOptions{TTL: 4 * time.Second}))
	cancel()
	await(t, "it has outlasted its TTL", func() bool { return renewals.Load() >= 4 })
	reservation.Add(1)
	reservation.Add(1)
	if settlement := must(reservation.Settle()); settlement.Charged != 2 || settlement.Refunded != 3 {
		t.Errorf("got %+v", settlement)
	}
}

func TestReservationWaitsForSlots(t *testing.T) {
	t.Parallel()
	n := startPlainNode(t)
	const policy = `{"apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaPolicy", "metadata": {"name": "jobs"}, "spec": {"domain": "jobs",
		"countBy": ["client_id"], "limits": [{"name": "slots", "algorithm": "Concurrency", "limit": 2, "holdTimeout": "1m"}]}}`
	if status, body := send("PUT", "http://"+n.admin+"/v1/policies/default/jobs", policy); status != http.StatusOK {
		t.Fatal(body)
	}
	ctx, client, job := context.Background(), newClient(t, quorate.Config{}, "http://"+n.data), quorate.Request{Domain: "jobs"}
	both := must(client.Reserve(ctx, job, quorate.ReserveOptions{Slots: 2}))
	var denied *quorate.DeniedError
	if _, err := client.Reserve(ctx, job, quorate.ReserveOptions{}); !errors.As(err, &denied) {
		t.Fatalf("got %v", err)
	}
	go both.Settle()
	must(must(client.Reserve(ctx, job, quorate.ReserveOptions{Wait: patience})).Settle())
}

func TestAdjustmentGrantsAndCorrectsOnce(t *testing.T) {
	t.Parallel()
	n := startPlainNode(t)
	const policy = `{"apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaPolicy", "metadata": {"name": "plan"}, "spec": {"domain": "plan",
		"countBy": ["team"], "limits": [{"name": "credit", "algorithm": "Balance", "limit": 10}], "accounts": {}}}`
	if status, body := send("PUT", "http://"+n.admin+"/v1/policies/default/plan", policy); status != http.StatusOK {
		t.Fatal(body)
	}
	ctx, admin, team := context.Background(), newClient(t, quorate.Config{}, "http://"+n.admin), quorate.Descriptor{"team": "a"}
	for _, isRepeated := range []bool{false, true} {
		got := must(admin.Adjust(ctx, "default/plan", quorate.Adjustment{ID: "1", Customer: team, Name: "credit", Grant: 5, Note: "paid"}))
		if got.Repeated != isRepeated || got.Period.Remaining() != 15 || got.Before.Limit != 10 || got.Before.Granted != 0 {
			t.Errorf("got %+v with %+v after %+v", got, got.Period, got.Before)
		}
	}
	if got := must(admin.Adjust(ctx, "default/plan", quorate.Adjustment{ID: "2", Customer: team, Name: "credit", Used: new(int64(4))})); got.Period.Remaining() != 11 {
		t.Errorf("got %+v", got.Period)
	}
}
