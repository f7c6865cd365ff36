package sizing

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/topology"
)

// An Option is one candidate parallelism layout, with its estimated memory per rank and step time.
type Option struct {
	Replicas int `json:"replicas"`
	Division
	Spares int    `json:"spares"` // ranks that are left over
	Rows   int    `json:"rows"`   // of a micro-batch
	Fits   bool   `json:"fits"`
	Memory Memory `json:"memory_bytes"`
	Step   Step   `json:"step_ms"`
}

// A Plan is the result of gorun plan: the candidate parallelism layouts of a model on a cluster, and the
// recommended one.
type Plan struct {
	Ranks      int                   `json:"ranks"`
	Hosts      int                   `json:"hosts"`
	Crowd      float64               `json:"ranks_per_core"`
	Room       int64                 `json:"room_bytes"` // per rank
	Parameters int64                 `json:"parameters"`
	Layers     int                   `json:"layers"`
	Batch      int                   `json:"batch"`
	Schedule   topology.PipelineKind `json:"schedule"`
	Limit      string                `json:"limit,omitempty"`    // why a larger Split is not possible
	Unpriced   string                `json:"unpriced,omitempty"` // a feature in use that the options do not model

	Recommended *Option  `json:"recommended"` // nil where nothing fits
	Program     *Option  `json:"program"`     // the program's own settings; nil if impossible on these ranks
	Options     []Option `json:"options"`     // options that fit, by time, then the others, by memory
}

// margin is the speedup that a parallelism layout needs in order to be recommended over a simpler one, so that
// prediction error does not decide.
const margin = 1.1

// Decide estimates the memory and step time of each way to parallelize the model d on cluster c, each with its best
// number of micro-batches. It recommends the simplest layout that fits in memory and is nearly as fast as the
// fastest.
func Decide(d *Description, c Cluster) (Plan, error) {
	s, err := settle(d, c)
	if err != nil {
		return Plan{}, err
	}
	p := Plan{
		Ranks: s.Ranks, Hosts: s.hosts, Crowd: s.crowd, Room: s.room, Limit: d.Limit,
		Parameters: d.parameters(), Layers: len(d.Variants[0].Samples[0].Layers), Batch: d.Batch, Schedule: d.Schedule,
	}
	if p.Unpriced = d.Unpriced; p.Unpriced == "" {
		p.Program = s.price(d, s.own(d))
	}
	for _, parts := range s.Splits(d.Own.Split) {
		for _, stages := range s.Stages(parts, d.Own.Stages) {
			for _, both := range [][2]bool{{false, false}, {true, false}, {false, true}, {true, true}} {
				division := Division{Split: parts, Stages: stages, Recompute: both[0], ShardOptimizer: both[1]}
				if o := s.best(d, division); o != nil {
					p.Options = append(p.Options, *o)
				}
			}
		}
	}
	slices.SortStableFunc(p.Options, better)
	for i := range p.Options {
		o := &p.Options[i]
		if o.Fits && o.Step.Total <= margin*p.Options[0].Step.Total && (p.Recommended == nil || o.intricacy() < p.Recommended.intricacy()) {
			p.Recommended = o
		}
	}
	return p, nil
}

// settle validates a model description and a cluster, and returns the cluster's properties for the estimates.
func settle(d *Description, c Cluster) (*site, error) {
	if len(c.Hosts) == 0 || slices.ContainsFunc(c.Hosts, func(h Host) bool { return h.Ranks < 1 || h.Cores < 1 || h.Memory < 1 }) {
		return nil, fmt.Errorf("hosts %+v: want ranks, cores and memory on each", c.Hosts)
	}
	return newSite(c, d), d.check()
}

// own returns the parallelism layout that the training program configures, with its effective number of
// micro-batches.
func (s *site) own(d *Description) Division {
	own := d.Own
	own.Accumulate = MicroBatches(own.Accumulate, own.Stages, d.share(s.Ranks/own.ranks()))
	return own
}

// better is a comparison function for sorting layouts. Layouts that fit in memory come first, fastest first. The
// rest follow, smallest first.
func better(a, b Option) int {
	switch {
	case a.Fits && b.Fits:
		return cmp.Compare(a.Step.Total, b.Step.Total)
	case a.Fits:
		return -1
	case b.Fits:
		return 1
	}
	return cmp.Compare(a.Memory.Total, b.Memory.Total)
}

// intricacy scores how complex a layout is, so that simpler layouts can be preferred. It grows with the ranks per
// replica, and with the use of Recompute and ShardOptimizer.
func (o Option) intricacy() int {
	n := 4 * o.ranks()
	for _, set := range []bool{o.Recompute, o.ShardOptimizer} {
		if set {
			n++
		}
	}
	return n
}

// best tries a parallelism layout with different numbers of micro-batches, and returns the best estimate. It
// returns nil if the layout is impossible for the model or the ranks.
func (s *site) best(d *Description, division Division) (best *Option) {
	if division.ShardOptimizer && (!d.Divisible || division.ranks() > 1 || s.Ranks < LeastSharded) {
		return nil
	}
	share := d.share(s.Ranks / division.ranks())
	for n := 1; n < 2*share; n *= 2 {
		division.Accumulate = min(n, share)
		o := s.price(d, division)
		if o == nil || best == nil || better(*o, *best) < 0 {
			best = o
		}
		if best == nil || best.Fits && division.Stages == 1 { // smaller micro-batches only pay in a pipeline
			break
		}
	}
	return best
}

// share returns the batch size per replica.
func (d *Description) share(replicas int) int {
	if d.ScaleBatch || replicas < 1 {
		return d.Batch
	}
	return (d.Batch + replicas - 1) / replicas
}

// price estimates the memory and step time of a parallelism layout. It returns nil if the layout is impossible for
// the model or the ranks.
func (s *site) price(d *Description, division Division) *Option {
	j := s.job(d, division)
	if j == nil {
		return nil
	}
	step, err := j.step()
	if err != nil {
		return nil
	}
	o := &Option{Replicas: j.replicas, Division: division, Spares: s.Ranks % division.ranks(), Rows: j.rows, Memory: j.memory(), Step: step}
	o.Fits = o.Memory.Total <= s.room
	return o
}

// job assigns the model's layers to pipeline stages according to a parallelism layout. It returns nil if the layout
// is impossible for the model or the ranks.
func (s *site) job(d *Description, division Division) *job {
	i := slices.IndexFunc(d.Variants, func(v Variant) bool { return v.Parts == division.Split })
	if i < 0 || division.Stages < 1 || division.Accumulate < 1 || division.Stages > s.Ranks/division.Split {
		return nil
	}
	// Three micro-batches per stage fill any pipeline. More would only repeat the steady state.
	schedule, err := topology.Pipeline(d.Schedule, division.Stages, 0, min(division.Accumulate, 3*division.Stages))
	if division.Stages == 1 {
		schedule, err = topology.Pipeline(topology.OneForwardOneBackward, 1, 1, 1)
	}
	starts := d.Variants[i].Starts[schedule.Stages*schedule.Chunks]
	if err != nil || starts == nil {
		return nil
	}
	j := &job{Division: division, site: s, model: d, replicas: s.Ranks / division.ranks(), schedule: schedule}
	j.rows = (d.share(j.replicas) + division.Accumulate - 1) / division.Accumulate
	layers := d.Variants[i].at(j.rows)
	for run, from := range starts {
		to := len(layers)
		if run+1 < len(starts) {
			to = starts[run+1]
		}
		if from == to {
			return nil
		}
		j.runs = append(j.runs, layers[from:to])
	}
	return j
}

// Needs returns the per-rank memory that the program needs with its own settings, and the memory available per
// rank. known is false if that cannot be determined.
func Needs(d *Description, c Cluster) (m Memory, room int64, known bool) {
	s, err := settle(d, c)
	if err != nil {
		return m, 0, false
	}
	j := s.job(d, s.own(d))
	if j == nil {
		return m, 0, false
	}
	return j.memory(), s.room, true
}
