package sweep

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/launcher/hosts"
)

// Host is a place for trials.
type Host struct {
	Name  string // "" for this host, where there is no other
	Slots int
	Free  int // of them now, as far as the host knows
}

// slots are a number of them on each host, by its name.
type slots map[string]int

func (s slots) total() (n int) {
	for _, some := range s {
		n += some
	}
	return n
}

// names are the hosts, those with more slots first.
func (s slots) names() []string {
	names := slices.Sorted(maps.Keys(s))
	slices.SortStableFunc(names, func(a, b string) int { return s[b] - s[a] })
	return names
}

// String is the slots as -H takes them.
func (s slots) String() string {
	var list []string
	for _, name := range s.names() {
		list = append(list, hosts.Host{Name: name, Slots: s[name]}.String())
	}
	return strings.Join(list, ",")
}

// take moves n slots out of s, which has as many, from as few hosts as possible.
func (s slots) take(n int) slots {
	taken := slots{}
	for _, name := range s.names() {
		if some := min(n, s[name]); some > 0 {
			taken[name], s[name], n = some, s[name]-some, n-some
		}
	}
	return taken
}

// share deals the slots of s to trials on the same hosts, one at a time, until each has most.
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

// doubles reports whether s has the slots to give a trial twice as many ranks on its hosts.
func (s slots) doubles(own slots, most int) bool {
	grown := maps.Clone(own)
	maps.Clone(s).share([]slots{grown}, most)
	return grown.total() >= 2*own.total()
}

// rest is the time for which a host is left alone, after trials were lost there.
type rest struct {
	losses int // in a row
	until  time.Time
}

// longer is the rest after one more loss: 1 s, twice as long each time, and about a minute at most.
func (r rest) longer(now time.Time) rest {
	return rest{r.losses + 1, now.Add(time.Second << min(r.losses, 6))}
}

// vacant is the slots that trials can be given now. A host may not yet know of those that were just taken.
func vacant(all []Host, taken slots, rests map[string]rest, now time.Time) slots {
	free := slots{}
	for _, h := range all {
		if n := min(h.Free, h.Slots-taken[h.Name]); n > 0 && !now.Before(rests[h.Name].until) {
			free[h.Name] = n
		}
	}
	return free
}
