package hub

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRateLimitIsWaitedFor(t *testing.T) {
	for _, c := range []struct {
		header, value string
		refusals      int
		want          time.Duration
		succeeds      bool
	}{
		{"RateLimit", `"api";r=0;t=280`, 1, 281 * time.Second, true},
		{"RateLimit", `"pages";r=7;t=200, "resolvers";r=0;t=9`, 1, 10 * time.Second, true},
		{"Retry-After", "120", 1, 2 * time.Minute, true},
		{"Retry-After", "Sat, 01 Jan 2000 00:01:30 GMT", 1, 90 * time.Second, true}, // synctest's clock starts at midnight
		{"RateLimit", `"api";r=0;t=299`, 9, 10 * time.Minute, false},
		{"Retry-After", "86400", 1, 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var said strings.Builder
			client := newClient(settings{endpoint: &url.URL{Host: "hub"}, attempts: 5}, func(format string, args ...any) { fmt.Fprintf(&said, format, args...) })
			answer := &http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{}}
			answer.Header.Set(c.header, c.value)
			began, attempts := time.Now(), 0
			err := client.retry(t.Context(), func() error {
				attempts++
				if attempts > c.refusals {
					return nil
				}
				return client.statusError(answer)
			})
			if waited := time.Since(began); waited != c.want || (err == nil) != c.succeeds || err != nil && !errors.Is(err, ErrRateLimit) {
				t.Errorf("%s: waited %v with error %v, want %v", c.value, waited, err, c.want)
			}
			if !strings.Contains(fmt.Sprint(said.String(), err), "HF_TOKEN") {
				t.Errorf("%s: neither %q nor %v names HF_TOKEN", c.value, &said, err)
			}
		})
	}
}
