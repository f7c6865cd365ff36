package main

import (
	"cmp"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/hosts"
)

// shares decides how many ranks the nodes of a platform get.
type shares struct {
	nodes   platform.Nodes
	options launcher.Options // as typed
}

// slots turns what nodes offer into their slots, in place. With -np all get the same, so that a node
// that returns takes only what was its own.
func (s shares) slots(nodes []hosts.Host) []hosts.Host {
	o, each := s.options, 0
	if o.NP > 0 {
		each = (max(o.NP, o.MaxNP) + o.Spares + s.nodes.Count - 1) / s.nodes.Count
	}
	for i := range nodes {
		nodes[i].Slots = cmp.Or(each, nodes[i].Slots)
	}
	return nodes
}

func slotsOf(nodes []hosts.Host) (n int) {
	for _, h := range nodes {
		n += h.Slots
	}
	return n
}

// enough says whether a job may begin with some of its nodes: only one that was asked to.
func (s shares) enough(there []hosts.Host) bool {
	o := s.options
	return !o.Gang && (o.MinNP > 0 || s.nodes.Least > 0) && slotsOf(there) >= o.MinNP && len(there) >= s.nodes.Least
}

// ranks is how many a job begins with on the nodes that are there, and between how many it goes on. It
// outlives all nodes but the first by default, because the global batch stays the same. Where that
// follows the ranks, it waits for them instead.
func (s shares) ranks(there []hosts.Host) (np, least, most int) {
	o, slots := s.options, slotsOf(there)
	np = min(cmp.Or(o.NP, o.MaxNP, slots), slots)
	if o.Gang {
		return np, o.MinNP, o.MaxNP
	}
	least = 1
	switch {
	case s.nodes.Least > 0:
		least = min(np, s.nodes.Least*there[0].Slots)
	case o.ScaleBatch:
		least = np
	}
	return np, cmp.Or(o.MinNP, least), cmp.Or(o.MaxNP, o.NP, slots+(s.nodes.Count-len(there))*there[0].Slots)
}
