package worker

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/internal/cut"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// catalog says which ranks hold which cuts of a divided state. All ranks have the same. It comes from
// what they tell each other, so it needs no knowledge of roles.
type catalog struct {
	tensors []listed
	index   map[string]int // of tensors, by name
	groups  [][]int        // sets of ranks that hold some cut alike, each in rising order
}

// listed is a whole tensor without bytes, and its cuts.
type listed struct {
	checkpoint.Tensor
	weight bool // one of the model's own
	cuts   []Cut
	groups []int // that hold each of them
	odd    bool  // ranks differ in its type or shape
}

// claim is what a rank says of one of its tensors.
type claim struct {
	Name   string
	Type   int
	Shape  []int // of the whole
	Cut    Cut   `json:",omitzero"`
	Weight bool  `json:",omitzero"`
}

// claims is a state's parts as a rank tells them.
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

// exchangeClaims tells all ranks what each holds: ranks of one kind hold the same, and only the first
// of them speaks. It is collective.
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

// newCatalog lists tensors in the order in which ranks name them.
func newCatalog(kinds [][]claim, kindOf []int) *catalog {
	c := &catalog{index: map[string]int{}}
	var holders [][][]int // the kinds that have each cut of each tensor
	for kind, claims := range kinds {
		for _, h := range claims {
			i, known := c.index[h.Name]
			if !known {
				i, c.index[h.Name] = len(c.tensors), len(c.tensors)
				whole := checkpoint.Tensor{Name: h.Name, Shape: h.Shape, Data: kernels.Vector{Type: kernels.Type(h.Type)}}
				c.tensors, holders = append(c.tensors, listed{Tensor: whole, weight: h.Weight}), append(holders, nil)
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

// find is the number of a cut, or -1. All ways to say the whole are the same.
func (t *listed) find(c Cut) int {
	return slices.IndexFunc(t.cuts, func(o Cut) bool { return o.Equal(c) || o.Full() && c.Full() })
}

// check says why the ranks' cuts don't make the tensor.
func (t *listed) check() error {
	if t.odd {
		return fmt.Errorf("ranks have tensors called %s of different shapes or types: give each a name of its own, or a Cut", t.Name)
	}
	cuts := slices.DeleteFunc(slices.Clone(t.cuts), func(c Cut) bool { return !c.Full() && c.From == c.To })
	if err := cut.Cover(cuts); err != nil {
		return fmt.Errorf("the ranks' cuts of %s make no whole: %w", t.Name, err)
	}
	return nil
}

// whole is all tensors, without bytes.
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

// shard is what a rank writes: of each of its parts a share, and the other holders the rest.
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
		if p.Cut.Full() { // its holders must say so in one way
			p.Cut = Cut{}
		}
		groups[t.groups[k]].Parts = append(groups[t.groups[k]].Parts, p)
	}
	groups = slices.DeleteFunc(groups, func(g checkpoint.Group) bool { return g.Holder < 0 })
	return checkpoint.CutGroups(groups, slices.Max(shares), rank, ranks)
}

// catalogued is this rank's parts, and what all ranks hold. It is collective when it is first called.
func (s *Session) catalogued() ([]checkpoint.Part, *catalog, error) {
	parts, err := s.st.parts()
	if err != nil || s.catalog != nil {
		return parts, s.catalog, err
	}
	own, err := s.st.claims(parts)
	if err != nil {
		return nil, nil, err
	}
	s.p.doing.set(waits)
	defer s.p.doing.set(works)
	kinds, kindOf, err := exchangeClaims(s.comm, own)
	if err != nil {
		return nil, nil, fmt.Errorf("telling which cuts ranks hold: %w", err)
	}
	s.catalog = newCatalog(kinds, kindOf)
	return parts, s.catalog, nil
}

// shardOfParts is what this rank writes of a divided state. It is collective.
func (s *Session) shardOfParts() (*checkpoint.Shard, error) {
	parts, c, err := s.catalogued()
	if err != nil {
		return nil, err
	}
	owners := ownersOf(s.st.model)
	for _, p := range parts {
		if name, ok := strings.CutPrefix(p.Name, optimizerPrefix); ok && s.st.scattered == nil && p.Cut.IsZero() && p.Data.Len() > 1 && owners.of(Tensor(p.Tensor)) < 0 {
			return nil, BadInput(fmt.Errorf("a checkpoint can't tell whose the optimizer's %s is in a divided model: give it the shape of its parameter, and a name that ends in that one's", name))
		}
	}
	return c.shard(parts, s.rank, s.size)
}
