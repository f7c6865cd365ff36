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

// Rate is so many requests in a period, which may all come at once. The zero Rate is not stated.
type Rate struct {
	requests int
	period   time.Duration
}

var (
	unlimited = Rate{requests: math.MaxInt}
	periods   = map[string]time.Duration{"s": time.Second, "m": time.Minute, "h": time.Hour}
)

// ParseRate reads 50/s, 600/m, 1000/h or unlimited. A bare number is for a second.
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
		return Rate{}, fmt.Errorf("%.40q is no rate: want requests above 0, as 50/s, 600/m or 1000/h, or unlimited", text)
	}
	return Rate{int(n), periods[unit]}, nil
}

// String is as ParseRate reads it.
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

// mostCallers is how many a Limiter remembers. It forgets the one that was silent for longest.
const mostCallers = 1 << 16

// Limiter has a token bucket for each caller. Its zero value is ready, and it is safe for concurrent use.
type Limiter struct {
	mu      sync.Mutex
	callers map[key]*list.Element
	recent  list.List // of *bucket, the latest first
}

// key has the rate, so that a caller who changes between tokens of two roles refills neither bucket.
type key struct {
	caller [sha256.Size]byte // the digest of a name, which may be long
	rate   Rate
}

type bucket struct {
	key    key
	tokens *rate.Limiter
}

// Take counts a request and returns 0, or returns how long the caller must wait. A refusal costs nothing.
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
	if len(l.callers) == mostCallers {
		delete(l.callers, l.recent.Remove(l.recent.Back()).(*bucket).key)
	}
	b := &bucket{k, rate.NewLimiter(rate.Limit(k.rate.perSecond()), k.rate.requests)}
	l.callers[k] = l.recent.PushFront(b)
	return b
}
