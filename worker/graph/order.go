package graph

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/autodiff"
	G "gorgonia.org/gorgonia"
)

// keepOrder makes the schedule train signal completed gradients in the same order as the first schedule for the
// same parameters, and returns that order. Ranks with different batch sizes must agree on it, but their graphs may
// differ: G.Auto, and with it G.BatchNorm and G.GroupNorm, leaves out the broadcast along a single row.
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
