package quorate

import (
	"net/http"
	"net/netip"
	"testing"
)

func TestAddressIsCountedByItsNetworkAndBehindTrustedProxies(t *testing.T) {
	proxies := []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}
	for _, c := range []struct {
		peer, forwardedFor string
		bits               int
		want, warning      string
	}{
		{peer: "192.0.2.1:5", want: "192.0.2.1"},
		{peer: "[::ffff:192.0.2.1]:5", want: "192.0.2.1"},
		{peer: "[2001:DB8:1:2:3:4:5:6]:5", want: "2001:db8:1:2::"},
		{peer: "2001:db8:1:2::9", bits: 128, want: "2001:db8:1:2::9"},
		{peer: "2001:db8:1:2::9", bits: 48, want: "2001:db8:1::"},
		{peer: "[fe80::1%eth0]:5", want: "fe80::"},
		{peer: "10.0.0.1:5", want: "10.0.0.1"},
		{peer: "10.0.0.1:5", forwardedFor: "forged, 192.0.2.9, 192.0.2.1:7, 10.0.0.2", want: "192.0.2.1"},
		{peer: "[::ffff:10.0.0.1]:5", forwardedFor: "2001:db8::1", want: "2001:db8::"},
		{peer: "192.0.2.1", forwardedFor: "192.0.2.1", want: "192.0.2.1"}, // after chi's RealIP
		{peer: "10.0.0.1:5", forwardedFor: "unknown", want: "10.0.0.1", warning: "address of a proxy"},
		{peer: "192.0.2.1:5", forwardedFor: "192.0.2.9", want: "192.0.2.1", warning: "address of a proxy"},
		{peer: "@", want: "", warning: "no IP address"},
	} {
		log, request := &testLog{}, &http.Request{RemoteAddr: c.peer, Header: http.Header{}}
		if c.forwardedFor != "" {
			request.Header.Set("X-Forwarded-For", c.forwardedFor)
		}
		countBy := ByAddress(AddressOptions{TrustedProxies: proxies, IPv6Bits: c.bits, Logger: log.logger()})
		if got := countBy(request).ClientID; got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
		if c.warning != "" {
			log.expect(t, c.warning)
		} else if log.count("WARN") > 0 {
			t.Errorf("%+v: got a warning", c)
		}
	}
}
