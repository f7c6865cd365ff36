package worker

import (
	"errors"
	"maps"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// meshGroups holds a rank's process groups in one generation of a model-parallel job. In this example, horizontal
// lines join tensor-parallel groups, and vertical lines join pipeline groups:
//
//	          replica 0    replica 1
//	stage 0    0 ─── 1      4 ─── 5
//	           │     │      │     │
//	stage 1    2 ─── 3      6 ─── 7
//
// Ranks 0 and 4 are data-parallel peers, as are 1 and 5, and so on. A rank 8 would be a spare, which computes
// nothing and receives the summed gradients from rank 0.
type meshGroups struct {
	*roles
	role              Role
	replica, replicas int
	world             *collective.Comm
	dataParallel      *collective.Comm // active data-parallel peers; a spare is alone in it
	parts, stages     *collective.Comm // tensor-parallel and pipeline groups; nil if of size 1, and on a spare
	tied              *collective.Comm // the stages that have tied tensors; nil on others
	pipeline          *pipeline        // nil if stages is nil
	ties              []tie
	alike             []int // model tensors that are replicated in the tensor-parallel group
	counted           []int // parameters that this mesh coordinate contributes to the gradient norm

	pipe  *collective.Pipe // from active to passive peers; nil if there are none
	feeds bool             // this rank sends its summed gradients through pipe
	feed  int              // the mesh coordinate whose summed gradients this rank receives, or nobody

	doing   *steptime.Activity
	timings *steptime.Timer // during a pass, else nil
	meshStep
}

// A tie is a model tensor that several pipeline stages share, such as tied input and output embeddings.
type tie struct {
	index   int   // index among this mesh coordinate's tensors, or -1
	stages  []int // ranks in the tied group
	tensor  described
	trained bool
}

// newMeshGroups creates a rank's communicators. It is collective.
func newMeshGroups(c *collective.Comm, r *roles) (t *meshGroups, err error) {
	d := r.assignment
	p := d.byRank[c.Rank()]
	t = &meshGroups{roles: r, role: r.numbered(p.role), replica: p.replica, replicas: len(d.ranks), world: c}
	dataPeers := []int{c.Rank()}
	var parts, stages, tied []int
	if !t.spare() {
		dataPeers, parts = d.peers(p.role)[:t.replicas], d.ranks[p.replica][t.role.Stage*r.parts:][:r.parts]
		for stage := range r.stages {
			stages = append(stages, d.ranks[p.replica][stage*r.parts+t.role.Part])
		}
		for _, stage := range t.findTies(r.catalogue[p.role]) {
			tied = append(tied, stages[stage])
		}
	}
	if t.dataParallel, err = c.Sub(dataPeers); err != nil {
		return t, err
	}
	for _, g := range []struct {
		comm  **collective.Comm
		ranks []int
	}{{&t.parts, parts}, {&t.stages, stages}, {&t.tied, tied}} {
		if len(g.ranks) > 1 {
			if *g.comm, err = c.Sub(g.ranks); err != nil {
				return t, err
			}
		}
	}
	if t.stages != nil {
		if t.pipeline, err = newPipeline(t); err != nil {
			return t, err
		}
	}
	t.feed = slices.Index(d.passive, c.Rank())
	if slices.Max(d.passive) == nobody {
		return t, nil
	}
	to, from := topology.None, topology.None
	if t.feeds = p.replica == 0 && d.passive[p.role] != nobody; t.feeds {
		to = d.passive[p.role]
	}
	if t.feed != nobody {
		from = d.ranks[0][t.feed]
	}
	t.pipe, err = c.Pipe("sums for a passive replica", to, from, 2)
	return t, err
}

// spare reports whether this rank is a spare: one left over after forming complete model replicas, which computes
// no samples.
func (t *meshGroups) spare() bool { return t.replica == t.replicas }

// scores reports whether this rank computes the metrics for its replica. Without model parallelism, every rank
// does.
func (t *meshGroups) scores() bool {
	return t == nil || t.role.Part == 0 && t.role.Stage == t.role.Stages-1
}

// findTies finds this rank's tensors that other ranks of its model replica also hold: those that are tied across
// pipeline stages, and those that are replicated in the tensor-parallel group. If this stage has tied tensors, it
// returns all stages that have any. Otherwise it returns nil.
func (t *meshGroups) findTies(own roleTensors) (among []int) {
	stages := t.roles.ties(t.role.Part)
	for i, x := range own.Tensors[:own.Model] {
		if !x.IsCut {
			t.alike = append(t.alike, i)
		}
		if i < own.Params && (x.IsCut || t.role.Part == 0) && stages[x.Name][0] == t.role.Stage {
			t.counted = append(t.counted, i)
		}
	}
	maps.DeleteFunc(stages, func(_ string, in []int) bool { return len(in) == 1 })
	among = slices.Compact(slices.Sorted(slices.Values(slices.Concat(slices.Collect(maps.Values(stages))...))))
	if !slices.Contains(among, t.role.Stage) {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(stages)) {
		first := t.catalogue[stages[name][0]*t.role.Parts+t.role.Part]
		at := first.find(name)
		x := tie{index: own.find(name), tensor: first.Tensors[at], trained: at < first.Params}
		for _, stage := range stages[name] {
			x.stages = append(x.stages, slices.Index(among, stage))
		}
		t.ties = append(t.ties, x)
	}
	return among
}

// align synchronizes the initial values of tensors that several ranks of a replica share.
func (t *meshGroups) align(model []Tensor) error {
	if err := t.fromFirstPart(model); err != nil {
		return err
	}
	for _, x := range t.ties {
		v := kernels.Vector{Type: kernels.Type(x.tensor.Type)}
		if x.index >= 0 {
			v = model[x.index].Data
		} else {
			v.Bytes = aligned(x.tensor.Bytes)
		}
		if err := t.tied.Broadcast(v, x.stages[0]); err != nil {
			return err
		}
	}
	return nil
}

// fromFirstPart broadcasts, within the tensor-parallel group, those of the tensors that are replicated rather than
// sharded. The group's first rank is the source.
func (t *meshGroups) fromFirstPart(tensors []Tensor) error {
	for _, i := range t.alike {
		if t.parts != nil && i < len(tensors) {
			if err := t.parts.Broadcast(tensors[i].Data, 0); err != nil {
				return err
			}
		}
	}
	return nil
}

// sumParts all-reduces values over the tensor-parallel group.
func (t *meshGroups) sumParts(numbers []float32) error {
	if b := t.timings; b != nil {
		b.Record(steptime.Compute)
		defer b.Record(steptime.Comm)
	}
	t.doing.Set(steptime.Waits)
	defer t.doing.Set(steptime.Works)
	return t.parts.AllReduce(kernels.Of(numbers), kernels.Sum)
}

// closeGroups closes this generation's tensor-parallel, pipeline and data-parallel communicators. The session's
// connections (its transport.Mesh) must already be closed. It does nothing if r is nil.
func (r *roles) closeGroups() (err error) {
	if r == nil || r.groups == nil {
		return nil
	}
	t := r.groups
	r.groups = nil
	r.model.SumParts(nil)
	if t.pipe != nil {
		err = t.pipe.Close()
	}
	err = errors.Join(err, t.pipeline.close())
	for _, c := range []*collective.Comm{t.dataParallel, t.parts, t.stages, t.tied} {
		if c != nil {
			err = errors.Join(err, c.Close())
		}
	}
	return errors.Join(err, t.freeCopy())
}
