package worker

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
)

// roleTensors describes the tensors of one role (mesh coordinate) to the ranks that have other roles.
type roleTensors struct {
	Tensors       []described // all but State.Extra: parameters first, then buffers
	Params, Model int         // number of parameters, and number of parameters plus buffers
	Order         []int       // gradient order of the backward pass
	Base          string      // the digest of frozen weights
}

// described holds a tensor's metadata, without its data.
type described struct {
	Name  string
	Shape []int
	Type  int
	Bytes int
	IsCut bool // sharded across the tensor-parallel group
}

// describe returns the metadata of the tensors that this rank's model has in its current role (mesh coordinate).
func (r *roles) describe(st *State) roleTensors {
	d, cuts := roleTensors{Params: len(r.model.Params()), Model: len(st.model), Order: r.model.BackwardOrder()}, r.model.Cuts()
	_, d.Base = st.base()
	for i, t := range st.without(extra(st.Extra)) {
		d.Tensors = append(d.Tensors, described{t.Name, t.Shape, int(t.Data.Type), len(t.Data.Bytes), i < len(cuts) && !cuts[i].IsZero()})
	}
	return d
}

// find returns the index of the model tensor with the given name, or -1.
func (d roleTensors) find(name string) int {
	return slices.IndexFunc(d.Tensors[:d.Model], func(t described) bool { return t.Name == name })
}

// list all-gathers the tensor descriptions of all roles, and fails if data-parallel peers disagree on them. It is
// collective.
func (r *roles) list(c *collective.Comm, st *State) error {
	own, err := json.Marshal(r.describe(st))
	if err != nil {
		return err
	}
	all := make([]int64, 2*c.Size())
	if err := c.AllGather(kernels.Of(all), kernels.Of([]int64{int64(len(own)), int64(digest(string(own)))})); err != nil {
		return err
	}
	counts, total := make([]int, c.Size()), 0
	for rank, p := range r.assignment.byRank {
		first := r.assignment.ranks[0][p.role]
		if all[2*rank+1] != all[2*first+1] {
			return disagreement{rank, fmt.Errorf("ranks %d and %d have different tensors for %v: start all ranks with the same program and flags",
				rank, first, r.numbered(p.role))}
		}
		if rank == first {
			counts[rank] = int(all[2*rank])
			total += counts[rank]
		}
	}
	joined := make([]byte, total)
	if err := c.AllGatherV(kernels.Of(joined), counts, kernels.Of(own[:counts[c.Rank()]])); err != nil {
		return err
	}
	r.catalogue = make([]roleTensors, r.count())
	texts := json.NewDecoder(bytes.NewReader(joined))
	for _, p := range r.assignment.byRank {
		if p.replica == 0 {
			if err := texts.Decode(&r.catalogue[p.role]); err != nil {
				return fmt.Errorf("the tensors of %v: %w", r.numbered(p.role), err)
			}
		}
	}
	for role, d := range r.catalogue {
		first := r.assignment.ranks[0]
		if d.Base != r.catalogue[0].Base {
			return disagreement{first[role], fmt.Errorf("ranks %d and %d have different frozen weights: start all ranks with the same model and revision",
				first[role], first[0])}
		}
	}
	return nil
}

// ties maps each model tensor's name to the stages in which the given tensor-parallel shard has it.
func (r *roles) ties(part int) map[string][]int {
	stages := map[string][]int{}
	for stage := range r.stages {
		d := r.catalogue[stage*r.parts+part]
		for _, t := range d.Tensors[:d.Model] {
			stages[t.Name] = append(stages[t.Name], stage)
		}
	}
	return stages
}

// A backupModel holds the tensors of a role (mesh coordinate) that this rank backs up but does not compute.
type backupModel struct {
	Observer        // always nil; embedded only to satisfy the interface
	params, buffers []Tensor
}

func (m backupModel) Params() []Tensor  { return m.params }
func (m backupModel) Buffers() []Tensor { return m.buffers }

// newBackup allocates a State in which this rank can keep a backup of another role (mesh coordinate).
func (r *roles) newBackup(st *State, role int) (*State, error) {
	d := r.catalogue[role]
	var tensors []Tensor
	for _, t := range d.Tensors[:d.Model] {
		tensors = append(tensors, Tensor{Name: t.Name, Shape: t.Shape, Data: kernels.Vector{Type: kernels.Type(t.Type), Bytes: aligned(t.Bytes)}})
	}
	second := &State{
		Model: backupModel{params: tensors[:d.Params], buffers: tensors[d.Params:]}, Optimizer: r.settings.Another(),
		Average: st.Average, Validation: Validation{KeepBest: st.Validation.KeepBest}, step: st.step,
	}
	return second, second.initTensors()
}
