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

// identify notes who asks and with which roles, and counts the request against their rate. The state of
// TLS is nil without it.
func (s *Server) identify(ctx context.Context, q *inquiry, protocol, authorization string, state *tls.ConnectionState) *refusal {
	c := &s.config
	named := c.Roles != nil || c.Audit != nil || c.Log != nil || c.Rate != access.Rate{}
	caller, err := s.bears(ctx, authorization, named)
	if named {
		caller.Certificate = namesIn(state)
		q.who = caller.String()
	}
	// Roles say what a certificate is good for, so it needs no token beside it.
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
	r.error = fmt.Errorf("%s asks more often than %v: try again in %s s", q.caller(), rate, r.retryAfter())
	return r
}

// namesIn is those of a client's certificate, if an authority vouches for it. The common name comes first.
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

// caller is who asks, or else from where. In IPv6 that is the /64, because one host may have all of it.
func (q *inquiry) caller() string {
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
