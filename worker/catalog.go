package worker

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/cut"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// A catalog records which ranks hold which shards of a partitioned state. It is identical on all ranks. It is built
// from the ranks' own reports, so it does not depend on their mesh coordinates.
type catalog struct {
	tensors []catalogEntry
	index   map[string]int // tensor name -> index in tensors
	groups  [][]int        // sorted sets of ranks that hold the same shard
}

// A catalogEntry describes one tensor of a partitioned state: its full shape and type, without data, and which
// ranks hold each of its shards.
type catalogEntry struct {
	checkpoint.Tensor
	weight bool // the tensor belongs to the model
	cuts   []Cut
	groups []int // the group that holds each shard
	odd    bool  // ranks disagree on the type or shape
}

// A claim is a rank's description of a tensor shard that it holds. Ranks exchange their claims to build the catalog
// of shards.
type claim struct {
	Name   string
	Type   int
	Shape  []int // of the full tensor
	Cut    Cut   `json:",omitzero"`
	Weight bool  `json:",omitzero"`
}

// claims returns JSON descriptions of this rank's tensor shards, parts, for sending to the other ranks.
func (st *State) claims(parts []checkpoint.Part) ([]byte, error) {
	weights := map[string]bool{}
	for _, t := range st.model {
		weights[t.Name] = true
	}
	all := make([]claim, len(parts))
	for i, p := range parts {
		if err := p.Check(); err != nil {
			return nil, err
		}
		all[i] = claim{p.Name, int(p.Data.Type), p.Whole().Shape, p.Cut, weights[p.Name] || st.tables.has(p.Name)}
	}
	return json.Marshal(all)
}

// exchangeClaims all-gathers each rank's list of the tensor shards that it holds (see claim). own is this rank's
// list, as JSON. Many ranks have identical lists, so only the first rank with each list sends it. kinds holds the
// distinct lists, and kinds[kindOf[r]] is the list of rank r. It is collective.
func exchangeClaims(c *collective.Comm, own []byte) (kinds [][]claim, kindOf []int, err error) {
	said := make([]int64, 2*c.Size())
	if err := c.AllGather(kernels.Of(said), kernels.Of([]int64{int64(digest(string(own))), int64(len(own))})); err != nil {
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
		var claims []claim
		if err := json.Unmarshal(text[:n], &claims); err != nil {
			return nil, nil, err
		}
		kinds, text = append(kinds, claims), text[n:]
	}
	return kinds, kindOf, nil
}

// newCatalog builds the catalog of which ranks hold which shards from the results of exchangeClaims. It lists
// tensors in the order in which the ranks report them.
func newCatalog(kinds [][]claim, kindOf []int) *catalog {
	c := &catalog{index: map[string]int{}}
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
func (t *catalogEntry) find(c Cut) int {
	return slices.IndexFunc(t.cuts, func(o Cut) bool { return o.Equal(c) || o.Full() && c.Full() })
}

// check returns an error if the ranks' shards do not add up to the full tensor.
func (t *catalogEntry) check() error {
	if t.odd {
		return fmt.Errorf("ranks have tensors named %s with different shapes or types: give each a unique name, or a Cut", t.Name)
	}
	cuts := slices.DeleteFunc(slices.Clone(t.cuts), func(c Cut) bool { return !c.Full() && c.From == c.To })
	if err := cut.Cover(cuts); err != nil {
		return fmt.Errorf("the ranks' shards of %s do not form a full tensor: %w", t.Name, err)
	}
	return nil
}

// whole returns descriptions of all full tensors, without data.
func (c *catalog) whole() ([]checkpoint.Tensor, error) {
	all := make([]checkpoint.Tensor, len(c.tensors))
	for i, t := range c.tensors {
		if err := t.check(); err != nil {
			return nil, err
		}
		all[i] = t.Tensor
	}
	return all, nil
}

// shard returns the data that the given rank writes to a checkpoint, out of the tensor shards that it holds
// (parts). Ranks that hold the same shard divide the writing among them.
func (c *catalog) shard(parts []checkpoint.Part, rank, ranks int) (*checkpoint.Shard, error) {
	if _, err := c.whole(); err != nil {
		return nil, err
	}
	bytes, shares := make([]int64, len(c.groups)), make([]int64, ranks)
	for _, t := range c.tensors {
		for k, part := range t.cuts {
			held := Tensor(t.Tensor)
			if !part.IsZero() {
				held.Shape = part.Shape()
			}
			bytes[t.groups[k]] += size(held)
		}
	}
	groups := make([]checkpoint.Group, len(c.groups))
	for g, holders := range c.groups {
		groups[g].Holder, groups[g].Holders = slices.Index(holders, rank), len(holders)
		for _, r := range holders {
			shares[r] += bytes[g] / int64(len(holders))
		}
	}
	for _, p := range parts {
		t := &c.tensors[c.index[p.Name]]
		k := t.find(p.Cut)
		if p.Cut.Full() { // all holders must use the same representation
			p.Cut = Cut{}
		}
		groups[t.groups[k]].Parts = append(groups[t.groups[k]].Parts, p)
	}
	groups = slices.DeleteFunc(groups, func(g checkpoint.Group) bool { return g.Holder < 0 })
	return checkpoint.CutGroups(groups, slices.Max(shares), rank, ranks)
}

// shardCatalog returns this rank's tensor shards, and the catalog of which ranks hold which shards. The first call
// is collective.
func (s *Session) shardCatalog() ([]checkpoint.Part, *catalog, error) {
	parts, err := s.st.parts()
	if err != nil || s.catalog != nil {
		return parts, s.catalog, err
	}
	own, err := s.st.claims(parts)
	if err != nil {
		return nil, nil, err
	}
	s.p.doing.Set(steptime.Waits)
	defer s.p.doing.Set(steptime.Works)
	kinds, kindOf, err := exchangeClaims(s.comm, own)
	if err != nil {
		return nil, nil, fmt.Errorf("exchanging the ranks' shard lists: %w", err)
	}
	s.catalog = newCatalog(kinds, kindOf)
	return parts, s.catalog, nil
}

// shardOfParts returns the data that this rank writes to a checkpoint of a partitioned state. It is collective.
func (s *Session) shardOfParts() (*checkpoint.Shard, error) {
	parts, c, err := s.shardCatalog()
	if err != nil {
		return nil, err
	}
	owners := ownersOf(s.st.model)
	for _, p := range parts {
		if name, ok := strings.CutPrefix(p.Name, optimizerPrefix); ok && s.st.fsdp == nil &&
			p.Cut.IsZero() && p.Data.Len() > 1 && owners.of(Tensor(p.Tensor)) < 0 {
			return nil, BadInput(fmt.Errorf("cannot checkpoint a partitioned model: optimizer tensor %s matches no parameter: "+
				"give it the shape of its parameter, and a name that ends with the parameter's name", name))
		}
	}
	return c.shard(parts, s.rank, s.size)
}
