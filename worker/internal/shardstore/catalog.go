package shardstore

import (
	"encoding/json"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/cut"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// A Catalog records which ranks hold which parts of the full tensors, so that the ranks can save, load and gather
// them. It is built from the ranks' own reports, and is identical on all of them.
type Catalog struct {
	comm     *collective.Comm
	activity *steptime.Activity
	own      []checkpoint.Part // this rank's parts

	tensors []catalogEntry
	index   map[string]int // tensor name -> index in tensors
	groups  [][]int        // sorted sets of ranks that hold the same part
}

// A catalogEntry describes one tensor of a partitioned state: its full shape and type, without data, and which
// ranks hold each of its shards.
type catalogEntry struct {
	checkpoint.Tensor
	weight bool // the tensor belongs to the model
	cuts   []cut.Cut
	groups []int // the group that holds each shard
	odd    bool  // ranks disagree on the type or shape
}

// A claim is a rank's description of a tensor shard that it holds. Ranks exchange their claims to build the catalog
// of shards.
type claim struct {
	Name   string
	Type   int
	Shape  []int   // of the full tensor
	Cut    cut.Cut `json:",omitzero"`
	Weight bool    `json:",omitzero"`
}

// NewCatalog builds a [Catalog] by exchanging descriptions of the tensor shards that the ranks of c hold. own lists
// this rank's shards, with at most one per tensor. isWeight selects the tensors that Gather returns. It is
// collective.
func NewCatalog(c *collective.Comm, own []checkpoint.Part, isWeight func(name string) bool, a *steptime.Activity) (*Catalog, error) {
	claims := make([]claim, len(own))
	for i, p := range own {
		if err := p.Check(); err != nil {
			return nil, err
		}
		claims[i] = claim{p.Name, int(p.Data.Type), p.Whole().Shape, p.Cut, isWeight(p.Name)}
	}
	a.Set(steptime.Waits)
	defer a.Set(steptime.Works)
	kinds, kindOf, err := Exchange(c, claims)
	if err != nil {
		return nil, fmt.Errorf("exchanging the ranks' shard lists: %w", err)
	}
	catalog := newCatalog(kinds, kindOf)
	catalog.comm, catalog.activity = c, a
	// Ranks that hold the same parts divide their bytes among them, so they must have them in the same order.
	catalog.own = slices.SortedFunc(slices.Values(own), func(a, b checkpoint.Part) int { return catalog.index[a.Name] - catalog.index[b.Name] })
	return catalog, nil
}

// Exchange all-gathers a value of each rank, as JSON. Many ranks have identical values, so only the first rank with
// each value sends it. kinds holds the distinct values, and kinds[kindOf[r]] is that of rank r. It is collective.
func Exchange[T any](c *collective.Comm, value T) (kinds []T, kindOf []int, err error) {
	own, err := json.Marshal(value)
	if err != nil {
		return nil, nil, err
	}
	hash := fnv.New64a()
	hash.Write(own)
	said := make([]int64, 2*c.Size())
	if err := c.AllGather(kernels.Of(said), kernels.Of([]int64{int64(hash.Sum64()), int64(len(own))})); err != nil {
		return nil, nil, err
	}
	counts, known, total := make([]int, c.Size()), map[int64]int{}, 0
	for r := range counts {
		if _, ok := known[said[2*r]]; !ok {
			known[said[2*r]] = len(known)
			counts[r] = int(said[2*r+1])
			total += counts[r]
		}
		kindOf = append(kindOf, known[said[2*r]])
	}
	text := make([]byte, total)
	if err := c.AllGatherV(kernels.Of(text), counts, kernels.Of(own[:counts[c.Rank()]])); err != nil {
		return nil, nil, err
	}
	for _, n := range counts {
		if n == 0 {
			continue
		}
		var kind T
		if err := json.Unmarshal(text[:n], &kind); err != nil {
			return nil, nil, err
		}
		kinds, text = append(kinds, kind), text[n:]
	}
	return kinds, kindOf, nil
}

// newCatalog builds the catalog of which ranks hold which shards from the ranks' claims. It lists
// tensors in the order in which the ranks report them.
func newCatalog(kinds [][]claim, kindOf []int) *Catalog {
	c := &Catalog{index: map[string]int{}}
	var holders [][][]int // by tensor and shard: the kinds that hold it
	for kind, claims := range kinds {
		for _, h := range claims {
			i, known := c.index[h.Name]
			if !known {
				i, c.index[h.Name] = len(c.tensors), len(c.tensors)
				whole := checkpoint.Tensor{Name: h.Name, Shape: h.Shape, Data: kernels.Vector{Type: kernels.Type(h.Type)}}
				c.tensors, holders = append(c.tensors, catalogEntry{Tensor: whole, weight: h.Weight}), append(holders, nil)
			}
			t := &c.tensors[i]
			t.odd = t.odd || int(t.Data.Type) != h.Type || !slices.Equal(t.Shape, h.Shape)
			k := t.find(h.Cut)
			if k < 0 {
				k, t.cuts, holders[i] = len(t.cuts), append(t.cuts, h.Cut), append(holders[i], nil)
			}
			holders[i][k] = append(holders[i][k], kind)
		}
	}
	groups := map[string]int{}
	for i := range c.tensors {
		for _, kinds := range holders[i] {
			key := fmt.Sprint(kinds)
			if _, known := groups[key]; !known {
				groups[key] = len(c.groups)
				c.groups = append(c.groups, ranksOfKinds(kinds, kindOf))
			}
			c.tensors[i].groups = append(c.tensors[i].groups, groups[key])
		}
	}
	return c
}

func ranksOfKinds(kinds, kindOf []int) (ranks []int) {
	for r, kind := range kindOf {
		if _, ok := slices.BinarySearch(kinds, kind); ok {
			ranks = append(ranks, r)
		}
	}
	return ranks
}

// find returns the index of shard c among the tensor's shards, or -1. All Cuts that cover the full tensor are
// treated as equal.
func (t *catalogEntry) find(c cut.Cut) int {
	return slices.IndexFunc(t.cuts, func(o cut.Cut) bool { return o.Equal(c) || o.Full() && c.Full() })
}

// check returns an error if the ranks' shards do not add up to the full tensor.
func (t *catalogEntry) check() error {
	if t.odd {
		return fmt.Errorf("ranks have tensors named %s with different shapes or types: give each a unique name, or a Cut", t.Name)
	}
	cuts := slices.DeleteFunc(slices.Clone(t.cuts), func(c cut.Cut) bool { return !c.Full() && c.From == c.To })
	if err := cut.Cover(cuts); err != nil {
		return fmt.Errorf("the ranks' shards of %s do not form a full tensor: %w", t.Name, err)
	}
	return nil
}

// whole returns descriptions of all full tensors, without data.
func (c *Catalog) whole() ([]checkpoint.Tensor, error) {
	all := make([]checkpoint.Tensor, len(c.tensors))
	for i, t := range c.tensors {
		if err := t.check(); err != nil {
			return nil, err
		}
		all[i] = t.Tensor
	}
	return all, nil
}

// Checkpoint returns the data that this rank writes to a checkpoint. Ranks that hold the same part divide the writing
// among them.
func (c *Catalog) Checkpoint() (*checkpoint.Shard, error) {
	rank, ranks := c.comm.Rank(), c.comm.Size()
	if _, err := c.whole(); err != nil {
		return nil, err
	}
	bytes, shares := make([]int64, len(c.groups)), make([]int64, ranks)
	for _, t := range c.tensors {
		for k, part := range t.cuts {
			held := tensor.Tensor(t.Tensor)
			if !part.IsZero() {
				held.Shape = part.Shape()
			}
			bytes[t.groups[k]] += Size(held)
		}
	}
	groups := make([]checkpoint.Group, len(c.groups))
	for g, holders := range c.groups {
		groups[g].Holder, groups[g].Holders = slices.Index(holders, rank), len(holders)
		for _, r := range holders {
			shares[r] += bytes[g] / int64(len(holders))
		}
	}
	for _, p := range c.own {
		t := &c.tensors[c.index[p.Name]]
		k := t.find(p.Cut)
		if p.Cut.Full() { // all holders must use the same representation
			p.Cut = cut.Cut{}
		}
		groups[t.groups[k]].Parts = append(groups[t.groups[k]].Parts, p)
	}
	groups = slices.DeleteFunc(groups, func(g checkpoint.Group) bool { return g.Holder < 0 })
	return checkpoint.CutGroups(groups, slices.Max(shares), rank, ranks)
}
