package queue

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// world simulates a cluster in one-minute steps.
type world struct {
	t     *testing.T
	rng   *rand.Rand
	hosts []Host
	runs  []run
	lines []Ticket
	takes map[string]time.Duration // job duration by ticket
	used  map[string]time.Duration // slot-time by user
	uses  []Use
	next  int
}

type run struct {
	Hold
	left time.Duration
}

func (w *world) ask(user string, slots int, takes time.Duration, on ...string) {
	w.next++
	id := fmt.Sprintf("%06d", w.next)
	w.lines = append(w.lines, Ticket{ID: id, Job: id, User: user, Slots: slots, On: on})
	w.takes[id] = takes
}

func (w *world) holds() (all []Hold) {
	for _, r := range w.runs {
		all = append(all, r.Hold)
	}
	return all
}

// begin starts a ticket's job if all of its reserved slots are still free.
func (w *world) begin(t Turn) {
	for i := range w.hosts {
		if w.hosts[i].Free < t.Kept[w.hosts[i].Name] {
			return // the host refuses
		}
	}
	for i := range w.hosts {
		h := &w.hosts[i]
		if n := t.Kept[h.Name]; n > 0 {
			if !Has(h.Labels, t.On) {
				w.t.Fatalf("ticket %s on %v gets slots of %s", t.ID, t.On, h.Name)
			}
			h.Free -= n
			w.runs = append(w.runs, run{Hold{User: t.User, Job: t.Job, Slots: n, Host: h.Name}, w.takes[t.ID]})
		}
	}
	w.lines = slices.DeleteFunc(w.lines, func(o Ticket) bool { return o.ID == t.ID })
}

// minute advances the time by one minute. Each waiting job acts on the queue state of this minute or the previous
// one.
func (w *world) minute(before []Turn) []Turn {
	for i := 0; i < len(w.runs); {
		r := &w.runs[i]
		r.For += time.Minute
		w.used[r.User] += time.Duration(r.Slots) * time.Minute
		r.left -= time.Minute
		if r.left > 0 {
			i++
			continue
		}
		at := slices.IndexFunc(w.hosts, func(h Host) bool { return h.Name == r.Host })
		w.hosts[at].Free += r.Slots
		w.uses = append(w.uses, r.Use())
		w.runs = slices.Delete(w.runs, i, i+1)
	}
	ended := map[Use]time.Duration{}
	for _, u := range w.uses {
		ended[Use{User: u.User, Host: u.Host}] += u.Fade(time.Minute).Time
	}
	w.uses = w.uses[:0]
	for u, used := range ended {
		w.uses = append(w.uses, Use{User: u.User, Host: u.Host, Time: used})
	}
	for i := range w.lines {
		w.lines[i].Waited += time.Minute
	}
	turns, open := Line(w.hosts, w.holds(), w.uses, w.lines)
	w.whole(turns, open)
	for _, i := range w.rng.Perm(len(w.lines)) {
		decided := turns
		if w.rng.IntN(8) == 0 {
			decided = before
		}
		if i >= len(decided) || !decided[i].Now {
			continue
		}
		if slices.ContainsFunc(w.lines, func(t Ticket) bool { return t.ID == decided[i].ID }) { // otherwise it has already started
			w.begin(decided[i])
		}
	}
	return turns
}

// whole checks that each free slot is either reserved for exactly one ticket or open.
func (w *world) whole(turns []Turn, open []Host) {
	for _, h := range w.hosts {
		sum := 0
		for _, t := range turns {
			sum += t.Kept[h.Name]
		}
		for _, o := range open {
			if o.Name == h.Name {
				sum += o.Free
			}
		}
		if h.Free < 0 || h.Free > h.Slots || sum != h.Free {
			w.t.Fatalf("host %s: %d of %d slots are free, and %d are kept or open", h.Name, h.Free, h.Slots, sum)
		}
	}
	for _, t := range turns {
		kept := 0
		for _, n := range t.Kept {
			kept += n
		}
		if t.Now != (kept == t.Slots) || kept > t.Slots {
			w.t.Fatalf("%s, and %d are kept; it may start: %v", t, kept, t.Now)
		}
	}
}

func newWorld(t *testing.T, seed uint64, sizes ...int) *world {
	w := &world{t: t, rng: rand.New(rand.NewPCG(seed, 1)), takes: map[string]time.Duration{}, used: map[string]time.Duration{}}
	for i, n := range sizes {
		w.hosts = append(w.hosts, Host{Name: fmt.Sprint("h", i+1), Slots: n, Free: n, Labels: map[string]string{"rack": fmt.Sprint(i % 2)}})
	}
	return w
}

// waiting enqueues jobs for a user until n of that user's jobs are waiting.
func (w *world) waiting(user string, n, least, most int, takes time.Duration, on ...string) {
	for _, l := range w.lines {
		if l.User == user {
			n--
		}
	}
	for ; n > 0; n-- {
		w.ask(user, least+w.rng.IntN(1+most-least), time.Duration(1+w.rng.IntN(int(takes/time.Minute)))*time.Minute, on...)
	}
}

// Users with unlimited demand get equal shares over time, regardless of the size, duration and number of their
// jobs.
func TestSharesAreEven(t *testing.T) {
	testsize.Long(t)
	const days, slots = 5, 24
	users := []string{"ann", "bob", "cleo", "dan"}
	for _, c := range []struct {
		name           string
		least, largest [4]int
	}{
		{"small jobs", [4]int{1, 1, 1, 1}, [4]int{1, 1, 1, 1}},
		{"some larger ones", [4]int{1, 1, 1, 1}, [4]int{1, 2, 4, 12}},
		{"jobs that take all slots", [4]int{slots, slots, slots, slots}, [4]int{slots, slots, slots, slots}},
	} {
		w := newWorld(t, 3, 8, 4, 4, 8)
		var before []Turn
		for range days * 24 * 60 {
			for i, user := range users {
				w.waiting(user, 1+2*i, c.least[i], c.largest[i], time.Hour<<i)
			}
			before = w.minute(before)
		}
		for _, user := range users {
			if share := w.used[user].Hours() / (days * 24); share < slots/6 || share > slots/3 {
				t.Errorf("%s: %s has %.1f of %d slots on average, want a quarter, give or take a third of that", c.name, user, share, slots)
			}
		}
	}
}

// No job starves. It starts at the latest when its user's past usage has decayed.
func TestNobodyWaitsForEver(t *testing.T) {
	testsize.Long(t)
	const each, longest, most = 3, 2 * time.Hour, 3 * decayTime
	w := newWorld(t, 7, 4, 2, 4, 2)
	var before []Turn
	for range 4 * most / time.Minute {
		w.waiting("large", each, 1, 12, longest) // up to the whole cluster
		w.waiting("small", each, 1, 1, longest)
		w.waiting("short", each, 1, 2, 5*time.Minute)
		w.waiting("rack", each, 1, 8, longest, "rack=0")
		w.waiting("both", each, 1, 1, longest, []string{"rack=0", "rack=1"}[w.rng.IntN(2)])
		before = w.minute(before)
		for _, l := range w.lines {
			if l.Waited > most {
				t.Fatalf("%s has waited %v for %d slots, want %v at most", l.User, l.Waited, l.Slots, most)
			}
		}
	}
}
