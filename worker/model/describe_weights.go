package model

import (
	"slices"

	"github.com/gorun-ml/gorun/internal/cost/sizing"
)

// addWeights adds each weight, and the rows looked up in each row-sharded table, to the first of layers that reads
// it. It returns the parameters that several layers read.
func (s *sketch) addWeights(layers []sizing.Layer) (ties []sizing.Tie) {
	readers := s.readingLayers()
	for x, trained := range s.network.weights {
		if at := readers[x]; at != nil && !trained {
			layers[at[0]].Frozen += numbers(x)
		}
	}
	for _, x := range s.lookUps.rows {
		if at := readers[x]; at != nil {
			layers[at[0]].Lookups += numbers(x)
		}
	}
	for _, x := range s.params.nodes {
		at := readers[x]
		if at == nil {
			continue
		}
		l := &layers[at[0]]
		l.Params += numbers(x)
		if s.sparse[x] {
			l.Sparse += numbers(x)
			continue
		}
		l.Largest = max(l.Largest, numbers(x))
		replicated := s.role.Parts > 1 && s.cuts[x.name].Whole == nil
		if replicated {
			l.Replicated += numbers(x)
		}
		if len(at) > 1 {
			ties = append(ties, sizing.Tie{Params: numbers(x), Replicated: replicated, Layers: at})
		}
	}
	return ties
}

// readingLayers returns, for each leaf, the segments in which a training step reads it, in increasing order.
func (s *sketch) readingLayers() map[*node][]int {
	trains := map[*node]bool{}
	for _, e := range s.entries {
		trains[e.Node] = true
	}
	readers := map[*node][]int{}
	for i, segment := range s.network.segments {
		for _, n := range segment.ops {
			for _, x := range n.in {
				if trains[n] && x.op == nil && !slices.Contains(readers[x], i) {
					readers[x] = append(readers[x], i)
				}
			}
		}
	}
	return readers
}
