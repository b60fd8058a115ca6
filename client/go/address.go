package quorate

import (
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

const ipv6BitsDefault = 64

// AddressOptions are the optional settings of [ByAddress].
type AddressOptions struct {
	// TrustedProxies are the networks of the proxies in front of the service. Only they are
	// believed about X-Forwarded-For, because any visitor can send that header.
	TrustedProxies []netip.Prefix

	// IPv6Bits is the length of the networks that share a quota, as for [AddressKey].
	IPv6Bits int

	// Logger gets a warning if visitors share a quota by mistake. The default is [slog.Default].
	Logger *slog.Logger

	_ struct{} // Literals must name their fields, so that more can be added.
}

// ByAddress counts requests by the [AddressKey] of their sender. That is the peer of the connection
// or, behind trusted proxies, the last address in X-Forwarded-For that is not one of theirs.
func ByAddress(options AddressOptions) func(*http.Request) Request {
	warnings := &warnings{logger: options.Logger}
	return func(r *http.Request) Request {
		peer, ok := parseAddress(r.RemoteAddr)
		if !ok {
			warnings.warn(missingAddress)
			return Request{}
		}
		sender, isProxy := options.sender(peer, r)
		if isProxy {
			warnings.warn(untrustedProxy)
		}
		return Request{ClientID: AddressKey(sender, options.IPv6Bits)}
	}
}

// AddressKey returns what to count an address by. That is an IPv4 address itself, even if it is
// mapped to IPv6. For an IPv6 address it is the network, such as 2001:db8:1:2::, because one visitor
// has all its addresses. The network has ipv6Bits, or 64 if that is not between 1 and 128.
func AddressKey(address netip.Addr, ipv6Bits int) string {
	address = address.Unmap()
	if !address.Is6() {
		return address.String()
	}
	if ipv6Bits < 1 || ipv6Bits > address.BitLen() {
		ipv6Bits = ipv6BitsDefault
	}
	return netip.PrefixFrom(address, ipv6Bits).Masked().Addr().String()
}

// sender returns the address to count a request by, and whether that seems to be a proxy's.
func (o *AddressOptions) sender(peer netip.Addr, r *http.Request) (sender netip.Addr, isProxy bool) {
	forwardedFor := r.Header.Values("X-Forwarded-For")
	if !o.trusts(peer) || len(forwardedFor) == 0 {
		isForwarded := len(forwardedFor) > 0 || r.Header.Get("Forwarded") != "" || r.Header.Get("X-Real-Ip") != ""
		// net/http includes the port. Without one, other middleware has already applied the headers.
		_, err := netip.ParseAddrPort(r.RemoteAddr)
		return peer, isForwarded && err == nil
	}
	// Each proxy appends its peer, so only the end of the list is reliable.
	sender = peer
	for _, hop := range slices.Backward(strings.Split(strings.Join(forwardedFor, ","), ",")) {
		previous, ok := parseAddress(strings.TrimSpace(hop))
		if !ok {
			return sender, true
		}
		sender = previous
		if !o.trusts(sender) {
			break
		}
	}
	return sender, false
}

func (o *AddressOptions) trusts(address netip.Addr) bool {
	return slices.ContainsFunc(o.TrustedProxies, func(network netip.Prefix) bool { return network.Contains(address) })
}

// parseAddress reads an IP address with or without a port.
func parseAddress(text string) (netip.Addr, bool) {
	withPort, err := netip.ParseAddrPort(text)
	address := withPort.Addr()
	if err != nil {
		address, err = netip.ParseAddr(strings.Trim(text, "[]"))
	}
	return address.Unmap().WithZone(""), err == nil
}
