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
	Tables     int64                 `json:"table_parameters"` // in row-sharded tables, and not included in Parameters
	Layers     int                   `json:"layers"`
	Batch      int                   `json:"batch"`
	Schedule   topology.PipelineKind `json:"schedule"`
	Limit      string                `json:"limit,omitempty"` // why a larger Split is not possible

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
	parameters, _ := d.Variants[0].parameters()
	p := Plan{
		Ranks: s.Ranks, Hosts: len(s.hosts), Crowd: s.crowd, Room: s.room, Limit: d.Limit,
		Parameters: int64(parameters), Tables: int64(d.Tables), Layers: len(d.Variants[0].Samples[0].Layers), Batch: d.Batch, Schedule: d.Schedule,
		Program: s.price(d, s.own(d)),
	}
	for _, parts := range s.Splits(d.Own.Split) {
		for _, stages := range s.Stages(parts, d.Own.Stages) {
			for _, division := range s.candidates(parts, stages) {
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

// candidates returns the layouts to consider for a tensor-parallel degree (parts) and a number of pipeline stages:
// with and without Recompute, and with each sharding that has enough ranks to save memory.
func (s *site) candidates(parts, stages int) (all []Division) {
	shardings := []sharding{unsharded}
	if s.OnHost > 1 {
		shardings = append(shardings, shareState)
	}
	if s.Ranks/(parts*stages) > shardCopies {
		shardings = append(shardings, shardOptimizer, shardParameters)
	}
	for _, mode := range shardings {
		for _, recompute := range []bool{false, true} {
			all = append(all, Division{Split: parts, Stages: stages, Recompute: recompute}.withSharding(mode))
		}
	}
	return all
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
	own.ShardOptimizer = own.ShardOptimizer && !own.ShardParameters // which shards the optimizer state too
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

// intricacy scores how complex a layout is, so that simpler layouts can be preferred. The ranks per replica count
// most, then the sharding and Recompute.
func (o Option) intricacy() int {
	n := 8*o.ranks() + int(o.sharding())
	if o.Recompute {
		n++
	}
	return n
}

// best tries a parallelism layout with different numbers of micro-batches, and returns the best estimate. It
// returns nil if the layout is impossible for the model or the ranks.
func (s *site) best(d *Description, division Division) (best *Option) {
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
	o := &Option{Replicas: j.replicas, Division: division, Spares: s.Ranks % division.ranks(), Rows: j.rows, Step: step}
	o.Memory, o.Fits = j.memory()
	return o
}
