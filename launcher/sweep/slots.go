package sweep

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/launcher/hosts"
)

// A Host is a machine that can run trials.
type Host struct {
	Name  string // "" if the sweep runs only on this host
	Slots int
	Free  int // currently free slots, as reported by the host
}

// slots maps each host name to a number of slots on that host. A slot is the capacity to run one rank.
type slots map[string]int

func (s slots) total() (n int) {
	for _, some := range s {
		n += some
	}
	return n
}

// names returns the host names in order of decreasing slot count.
func (s slots) names() []string {
	names := slices.Sorted(maps.Keys(s))
	slices.SortStableFunc(names, func(a, b string) int { return s[b] - s[a] })
	return names
}

// String formats the slots in the syntax of -H.
func (s slots) String() string {
	var list []string
	for _, name := range s.names() {
		list = append(list, hosts.Host{Name: name, Slots: s[name]}.String())
	}
	return strings.Join(list, ",")
}

// take removes n slots from s, using as few hosts as possible, and returns them. s must have at least n slots.
func (s slots) take(n int) slots {
	taken := slots{}
	for _, name := range s.names() {
		if some := min(n, s[name]); some > 0 {
			taken[name], s[name], n = some, s[name]-some, n-some
		}
	}
	return taken
}

// share moves the free slots in s to running or starting trials, round-robin. Each element of among holds one
// trial's slots, and is updated in place. A trial gains slots only on the hosts that it already uses, and only
// until it has the number given by the parameter most.
func (s slots) share(among []slots, most int) {
	for dealt := true; dealt; {
		dealt = false
		for _, own := range among {
			for _, name := range own.names() {
				if s[name] > 0 && own.total() < most {
					s[name], own[name], dealt = s[name]-1, own[name]+1, true
				}
			}
		}
	}
}

// doubles reports whether the free slots in s would let a trial grow to twice its own slots. The trial must stay on
// the same hosts and within the given maximum.
func (s slots) doubles(own slots, most int) bool {
	grown := maps.Clone(own)
	maps.Clone(s).share([]slots{grown}, most)
	return grown.total() >= 2*own.total()
}

// backoff is the period during which a host is avoided after trials were lost on it.
type backoff struct {
	losses int // consecutive losses
	until  time.Time
}

// longer returns the backoff after one more loss. It starts at 1 s and doubles each time, up to about a minute.
func (r backoff) longer(now time.Time) backoff {
	return backoff{r.losses + 1, now.Add(retry.Backoff{First: time.Second, Max: 64 * time.Second}.Delay(r.losses + 1))}
}

// vacant returns the slots that are currently available to trials, skipping hosts that are in a backoff period.
// taken holds the slots of the running trials, which a host may not yet have subtracted from its free count.
func vacant(all []Host, taken slots, rests map[string]backoff, now time.Time) slots {
	free := slots{}
	for _, h := range all {
		if n := min(h.Free, h.Slots-taken[h.Name]); n > 0 && !now.Before(rests[h.Name].until) {
			free[h.Name] = n
		}
	}
	return free
}
