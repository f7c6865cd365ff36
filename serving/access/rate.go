package access

import (
	"container/list"
	"crypto/sha256"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// A Rate is a rate limit: a number of requests per period, all of which may arrive in one burst. The zero Rate
// means unset.
type Rate struct {
	requests int
	period   time.Duration
}

var (
	unlimited = Rate{requests: math.MaxInt}
	periods   = map[string]time.Duration{"s": time.Second, "m": time.Minute, "h": time.Hour}
)

// ParseRate parses a rate such as 50/s, 600/m, 1000/h or unlimited. A bare number means requests per second.
func ParseRate(text string) (Rate, error) {
	if text == "unlimited" {
		return unlimited, nil
	}
	number, unit, given := strings.Cut(text, "/")
	if !given {
		unit = "s"
	}
	n, err := strconv.ParseInt(number, 10, 32)
	if err != nil || n < 1 || periods[unit] == 0 {
		return Rate{}, fmt.Errorf("%.40q is not a rate: want a positive number of requests, such as 50/s, 600/m or 1000/h, or unlimited", text)
	}
	return Rate{int(n), periods[unit]}, nil
}

// String returns the rate in the format that ParseRate accepts.
func (r Rate) String() string {
	for unit, period := range periods {
		if period == r.period {
			return strconv.Itoa(r.requests) + "/" + unit
		}
	}
	return "unlimited"
}

func (r Rate) perSecond() float64 {
	if r.requests == 0 {
		return 0
	}
	return float64(r.requests) / r.period.Seconds() // infinite if unlimited
}

// maxCallers is the number of callers that a Limiter tracks. Beyond that, it evicts the least recently seen.
const maxCallers = 1 << 16

// A Limiter enforces per-caller rate limits with a token bucket for each caller. The zero value is ready to use. It
// is safe for concurrent use.
type Limiter struct {
	mu      sync.Mutex
	callers map[key]*list.Element
	recent  list.List // of *bucket, most recently used first
}

// A key identifies one caller's token bucket in a Limiter. It includes the rate, so that a caller cannot refill its
// buckets by alternating between bearer tokens with different roles.
type key struct {
	caller [sha256.Size]byte // hash of the caller's name, which may be long
	rate   Rate
}

type bucket struct {
	key    key
	tokens *rate.Limiter
}

// Take counts a request against the caller's rate limit r and returns 0 if it is allowed. Otherwise it returns how
// long the caller must wait. Refused requests do not count against the limit.
func (l *Limiter) Take(caller string, r Rate, now time.Time) time.Duration {
	if r.period == 0 {
		return 0
	}
	k := key{sha256.Sum256([]byte(caller)), r}
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.bucket(k)
	if b.tokens.AllowN(now, 1) {
		return 0
	}
	return max(time.Duration((1-b.tokens.TokensAt(now))/r.perSecond()*float64(time.Second)), 1)
}

func (l *Limiter) bucket(k key) *bucket {
	if e := l.callers[k]; e != nil {
		l.recent.MoveToFront(e)
		return e.Value.(*bucket)
	}
	if l.callers == nil {
		l.callers = make(map[key]*list.Element)
	}
	if len(l.callers) == maxCallers {
		delete(l.callers, l.recent.Remove(l.recent.Back()).(*bucket).key)
	}
	b := &bucket{k, rate.NewLimiter(rate.Limit(k.rate.perSecond()), k.rate.requests)}
	l.callers[k] = l.recent.PushFront(b)
	return b
}
