package server

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/serving/access"
)

// identify authenticates the caller, records its name and roles in q, and applies its rate limit. state is nil if
// the connection does not use TLS.
func (s *Server) identify(ctx context.Context, q *requestInfo, protocol, authorization string, state *tls.ConnectionState) *refusal {
	c := &s.config
	named := c.Roles != nil || c.Audit != nil || c.Log != nil || c.Rate != access.Rate{}
	caller, err := s.authenticate(ctx, authorization, named)
	if named {
		caller.Certificate = namesIn(state)
		q.who = caller.String()
	}
	// With roles configured, a client certificate is enough without a token, because the roles limit what it
	// allows.
	if certified := c.Roles != nil && authorization == "" && len(caller.Certificate) > 0; err != nil && !certified {
		return &refusal{error: err, status: http.StatusUnauthorized}
	}
	rate := c.Rate
	if c.Roles != nil {
		q.roles = c.Roles.Roles().Of(caller)
		if own := q.roles.Rate(); own != (access.Rate{}) {
			rate = own
		}
	}
	if rate == (access.Rate{}) {
		return nil
	}
	wait := s.limiter.Take(q.caller(), rate, time.Now())
	if wait == 0 {
		return nil
	}
	s.metrics.limited.WithLabelValues(protocol).Inc()
	r := &refusal{status: http.StatusTooManyRequests, wait: wait}
	r.error = fmt.Errorf("%s exceeded the rate limit of %v: try again in %s s", q.caller(), rate, r.retryAfter())
	return r
}

// namesIn returns the names in a verified client certificate, starting with the common name.
func namesIn(state *tls.ConnectionState) []string {
	if state == nil || len(state.VerifiedChains) == 0 {
		return nil
	}
	c := state.VerifiedChains[0][0]
	names := slices.Concat([]string{c.Subject.CommonName}, c.DNSNames, c.EmailAddresses)
	for _, uri := range c.URIs {
		names = append(names, uri.String())
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// caller returns the caller's name or, if it has none, its IP address. An IPv6 address is reduced to its /64
// prefix, because a single host may own the whole prefix.
func (q *requestInfo) caller() string {
	if q.who != "" {
		return q.who
	}
	address, err := netip.ParseAddr(q.from)
	if err != nil {
		withPort, err := netip.ParseAddrPort(q.from)
		if err != nil {
			return "an unknown address"
		}
		address = withPort.Addr()
	}
	if address = address.Unmap(); address.Is6() {
		return netip.PrefixFrom(address, 64).Masked().String()
	}
	return address.String()
}
