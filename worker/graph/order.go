package graph

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/worker/internal/autodiff"
	G "gorgonia.org/gorgonia"
)

// keepOrder makes a training schedule report completed gradients in a fixed order, and returns that order. The
// first schedule that is built for a set of parameters defines the order.
//
// All ranks must use the same order, but ranks with different batch sizes may have different graphs. For example,
// G.Auto omits the broadcast if there is only one row, and G.BatchNorm and G.GroupNorm use G.Auto.
func (s *source) keepOrder(train *schedule, params G.Nodes, order []int) []int {
	names := make([]string, len(params))
	for i, n := range params {
		names[i] = n.Name()
	}
	key := fmt.Sprintf("%q", names)
	first, known := s.orders[key]
	if !known {
		if s.orders == nil {
			s.orders = make(map[string][]int)
		}
		s.orders[key] = slices.Clone(order)
		return order
	}
	var entries []autodiff.Entry[*G.Node]
	waiting, rest := make(map[int]autodiff.Entry[*G.Node]), first
	for _, e := range train.Entries {
		if !e.Announce {
			entries = append(entries, e)
			continue
		}
		waiting[e.Param] = e
		for len(rest) > 0 && waiting[rest[0]].Announce {
			entries, rest = append(entries, waiting[rest[0]]), rest[1:]
		}
	}
	train.Entries = entries
	return slices.Clone(first)
}
