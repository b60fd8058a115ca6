package quorate

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
)

const (
	dialTimeoutMax     = time.Second
	idleConnectionsMax = 128
	// Connections are replaced at an age between these, so that they spread over the nodes behind
	// one address, and clients that have started together do not reconnect together.
	connectionAgeMin = 50 * time.Second
	connectionAgeMax = 70 * time.Second
)

// A lane has its own connections to a node, so that its calls never queue behind those of other lanes.
type lane int

const (
	mainLane   lane = iota // calls that have no other lane, such as reservations and reports
	checkLane              // these must not wait behind the main lane, because their policies may fail open
	slowLane               // checks that are likely to wait for a leader
	upkeepLane             // renewals and settlements
	waitLane               // calls that a node may keep waiting, and probes; each has a connection
	laneCount
)

// connectionsMax bounds the requests in flight to one node, because HTTP/1.1 has one on each connection.
var connectionsMax = [laneCount]int{mainLane: 128, checkLane: 128, slowLane: 2048, upkeepLane: 128, waitLane: 0}

// An endpoint is one of Config.URLs with its connections.
type endpoint struct {
	url         *url.URL
	timeout     time.Duration // of a call
	lookUp      func(ctx context.Context, network, host string) ([]net.IP, error)
	tls         *tls.Config
	credentials *credentials
	tracing     *tracing
	pools       atomic.Pointer[pools]
}

// pools are one generation of an endpoint's connections. net/http has no maximum age for a
// connection, so the endpoint replaces its transports instead.
type pools struct {
	lanes    [laneCount]*http.Transport
	retireAt time.Time
}

func newEndpoint(rawURL string, config Config, credentials *credentials, tracing *tracing) (*endpoint, error) {
	const advice = "use http://HOST:PORT or https://HOST:PORT"
	if strings.ContainsAny(rawURL, "@?#") { // It may contain a secret, so the error does not quote it.
		return nil, invalid("URLs: one has a user, password, query or fragment; %s, and set Token to authenticate", advice)
	}
	u, err := url.Parse(rawURL)
	if err != nil || !isOrigin(u, rawURL) {
		return nil, invalid("URLs: %q is not the URL of a node; %s", rawURL, advice)
	}

	secure := cmp.Or(config.TLS, &tls.Config{}).Clone()
	// Certificates are for the name, also when a request goes to one of its addresses.
	secure.ServerName = cmp.Or(secure.ServerName, u.Hostname())
	secure.NextProtos = nil // The lanes rely on HTTP/1.1.

	e := &endpoint{url: u, timeout: config.Timeout, tls: secure, credentials: credentials, tracing: tracing}
	e.lookUp = net.DefaultResolver.LookupIP
	e.pools.Store(e.newPools())
	return e, nil
}

// isOrigin reports whether a URL has only a scheme of HTTP, a host, and perhaps a port.
func isOrigin(u *url.URL, rawURL string) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	return isHTTP && u.Hostname() != "" && u.Scheme+"://"+u.Host == strings.TrimSuffix(rawURL, "/")
}

func (e *endpoint) newPools() *pools {
	p := &pools{retireAt: time.Now().Add(connectionAgeMin + rand.N(connectionAgeMax-connectionAgeMin))}
	for lane, connections := range connectionsMax {
		p.lanes[lane] = &http.Transport{
			DialContext:         e.dial,
			DialTLSContext:      e.dialTLS,
			MaxConnsPerHost:     connections,
			MaxIdleConnsPerHost: idleConnectionsMax,
			IdleConnTimeout:     time.Minute, // Nodes close theirs after 10 minutes.
			DisableCompression:  true,
		}
	}
	return p
}

// transport returns the connections of a lane, after retiring those that are too old.
func (e *endpoint) transport(lane lane, now time.Time) *http.Transport {
	if old := e.pools.Load(); now.After(old.retireAt) && e.pools.CompareAndSwap(old, e.newPools()) {
		go old.closeIdle() // Closing a TLS connection writes to it, which can block.
	}
	return e.pools.Load().lanes[lane]
}

// closeIdle closes the idle connections now, and the others once their requests have ended.
func (p *pools) closeIdle() {
	for _, transport := range p.lanes {
		transport.CloseIdleConnections()
	}
}

func (e *endpoint) dial(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: min(dialTimeoutMax, e.timeout/2)}
	return dialer.DialContext(ctx, network, address)
}

// dialTLS verifies the node with the CAs that are current now.
func (e *endpoint) dialTLS(ctx context.Context, network, address string) (net.Conn, error) {
	plain, err := e.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	config := e.tls
	if rootCAs := e.credentials.rootCAs.Load(); rootCAs != nil {
		config = config.Clone()
		config.RootCAs = rootCAs
	}
	ctx, cancel := context.WithTimeout(ctx, e.timeout/2)
	defer cancel()
	secure := tls.Client(plain, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		plain.Close()
		if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
			e.credentials.warnings.warn(untrustedNode, slog.Any("error", err), slog.String("node", address))
		}
		return nil, err
	}
	return secure, nil
}
