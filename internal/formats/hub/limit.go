package hub

import (
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// ErrRateLimit means that the hub kept rejecting requests because of its rate limit. A later attempt may succeed.
var ErrRateLimit = errors.New("the hub's rate limit is reached")

// longestLimit is the maximum total time that a request waits for the hub's rate limit to reset. It covers two of
// the hub's five-minute windows. It is shorter than lockTimeout, so that ranks waiting for this rank's download
// don't give up first.
const longestLimit = 11 * time.Minute

// higherLimit returns advice on how to avoid the rate limit.
func (c *client) higherLimit() string {
	if c.token == "" {
		return "set HF_TOKEN for a higher limit"
	}
	return "let hosts share one HF_HOME, or download the model beforehand"
}

// windowEnd returns the time until all exhausted rate limit quotas are renewed. The response's RateLimit header
// lists quotas as "api";r=0;t=55, where r is the number of remaining requests and t the seconds until the window
// ends.
func windowEnd(h http.Header) (wait time.Duration) {
	for quota := range strings.SplitSeq(strings.Join(h.Values("RateLimit"), ","), ",") {
		fields := map[string]string{}
		for field := range strings.SplitSeq(quota, ";") {
			name, value, _ := strings.Cut(strings.TrimSpace(field), "=")
			fields[name] = value
		}
		if fields["r"] == "0" && fields["t"] != "" {
			seconds, _ := strconv.ParseUint(fields["t"], 10, 31)
			wait = max(wait, time.Duration(seconds+1)*time.Second) // t is rounded down
		}
	}
	return wait
}
