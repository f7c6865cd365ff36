package job

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// TestNeverTwoWorlds runs random network partitions against the job, whose coordinators keep their majority. If a
// whole generation is on the other side, it keeps training until its leases expire. No generation may start without
// its state before then, and one must eventually start.
//
// Injected bugs make this many of the 400 schedules fail: 63 without fencing, 33 if only starts are fenced, and 12
// if new ranks count as holding the state.
func TestNeverTwoWorlds(t *testing.T) {
	for seed := range uint64(400) {
		d := newDivide(t, seed)
		d.run()
		if t.Failed() {
			t.Fatalf("seed %d:%s", seed, d.log)
		}
	}
}

// divide is a job whose network is partitioned in two.
type divide struct {
	*play
	r      *rand.Rand
	plans  []plan
	cut    []string            // hosts on the other side of the partition
	beyond []rendezvous.Member // the generation that may still be training there
	until  time.Time           // when that generation stops
	state  map[string]bool     // members that hold the state
	known  map[string]bool     // members whose start was seen
	seen   uint64              // last generation processed
	log    string
}

// plan is a scheduled event.
type plan struct {
	at time.Time
	do func()
}

func newDivide(t *testing.T, seed uint64) *divide {
	d := &divide{r: rand.New(rand.NewPCG(seed, 5)), state: map[string]bool{}, known: map[string]bool{}}
	np, spares := 1+d.r.IntN(4), d.r.IntN(3)
	placed := make([]int, np)
	for i := range placed {
		placed[i] = d.r.IntN(3)
	}
	slices.Sort(placed)
	elastic := d.r.IntN(3) == 0
	d.play = newPlay(t, func(r *Rules) {
		r.Host, r.NP, r.Spares, r.Restarts = "keepers", np, spares, 50
		r.Sites, r.Placed, r.Capacity = []string{"a", "b", "c"}, placed, []int{4, 4, 4}
		if elastic {
			r.MinNP, r.MaxNP, r.ElasticTimeout = 1, np, time.Hour
		}
	})
	d.note("%d ranks at %v, %d spares, elastic: %v", np, placed, spares, elastic)
	return d
}

func (d *divide) note(format string, args ...any) {
	d.log += fmt.Sprintf("\n  %7.3f s  ", d.now.Sub(time.Unix(1000, 0)).Seconds()) + fmt.Sprintf(format, args...)
}

// within schedules do after a random delay of less than most.
func (d *divide) within(most time.Duration, do func()) {
	d.plans = append(d.plans, plan{d.now.Add(time.Duration(d.r.Int64N(int64(most)))), do})
}

func (d *divide) isCut(m string) bool { return slices.Contains(d.cut, d.job.members[m].host) }

func (d *divide) run() {
	d.within(3*time.Second, d.death)
	d.plans = append(d.plans, plan{d.now.Add(4 * time.Second), d.divide}, plan{d.now.Add(2 * time.Minute), nil})
	for {
		for _, c := range d.job.candidates() {
			if m := c.member; !d.known[m] {
				d.known[m] = true
				d.within(2*time.Second, func() {
					if c := d.job.members[m]; c != nil && !c.exited && !d.isCut(m) {
						d.register(m)
					}
				})
			}
		}
		if g := d.job.gen; g.ID != d.seen {
			d.seen = g.ID
			d.trains(g)
		}
		i := 0
		for k := range d.plans {
			if d.plans[k].at.Before(d.plans[i].at) {
				i = k
			}
		}
		next := d.plans[i]
		if deadline := d.job.Deadline(); !deadline.IsZero() && deadline.Before(next.at) {
			d.wait(max(deadline.Sub(d.now), 0))
			continue
		}
		d.plans = slices.Delete(d.plans, i, i+1)
		d.now = next.at
		if next.do == nil {
			break
		}
		next.do()
	}
	for _, m := range d.job.gen.Members {
		if d.isCut(m.ID) || !d.state[m.ID] || d.job.phase != training {
			d.t.Errorf("two minutes later nobody trains: generation %d of %v", d.job.gen.ID, d.job.gen.Members)
			return
		}
	}
}

// trains starts training in a generation, unless one of its members is cut off.
func (d *divide) trains(g rendezvous.Generation) {
	anew := true
	d.note("generation %d of %v", g.ID, g.Members)
	for _, m := range g.Members {
		if d.isCut(m.ID) {
			return // the other members never connect
		}
		anew = anew && !d.state[m.ID]
	}
	if anew && d.now.Before(d.until) {
		d.t.Errorf("generation %d begins anew, and %v trains on for %v", g.ID, d.beyond, d.until.Sub(d.now))
	}
	for _, m := range g.Members {
		d.state[m.ID] = true
	}
	d.within(2*time.Second, func() { // the report may arrive after the next loss
		if d.job.gen.ID == g.ID && !d.isCut(g.Members[0].ID) {
			d.tell(Reported{control.Report{Member: g.Members[0].ID, Generation: g.ID, Size: len(g.Members), Step: int(g.ID)}})
		}
	})
}

// death kills a random process.
func (d *divide) death() {
	all := d.job.candidates()
	if c := all[d.r.IntN(len(all))]; c.registered && !c.exited && !d.isCut(c.member) {
		d.note("%s dies", c.member)
		d.exit(c.member, killed)
	}
}

// divide cuts off some hosts. Each host's loss is detected separately.
func (d *divide) divide() {
	d.cut = [][]string{{"a"}, {"b"}, {"c"}, {"a", "b"}, {"b", "c"}, {"a", "c"}}[d.r.IntN(6)]
	d.note("%v cut off", d.cut)
	for _, host := range d.cut {
		d.within(6*time.Second, func() {
			d.note("%s is lost", host)
			d.tell(HostLost{host, "it doesn't answer any more"})
		})
	}
	if d.r.IntN(2) == 0 {
		d.within(8*time.Second, d.death)
	}
	whole := d.job.gen.ID > 0
	for _, m := range d.job.gen.Members {
		whole = whole && d.isCut(m.ID) && d.state[m.ID] && !d.job.members[m.ID].exited
	}
	if whole {
		d.beyond, d.until = d.job.gen.Members, d.now.Add(time.Duration(d.r.Int64N(int64(control.LeaseWithin))))
	}
}
