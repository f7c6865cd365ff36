package hostsel

import (
	"cmp"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/hosts"
)

// A nodeSizer computes the number of ranks per node, and the job's elastic bounds, for a job on a platform such as
// Kubernetes.
type nodeSizer struct {
	nodes   platform.Nodes
	options launcher.Options // as given on the command line
}

// slots sets each node's slot count, in place. With -np, the slots are divided evenly among the nodes, so that a
// node that rejoins after a failure takes back only its own share of the ranks.
func (s nodeSizer) slots(nodes []hosts.Host) []hosts.Host {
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

// enough reports whether the job may start on the nodes that have arrived so far, without waiting for the rest.
// That requires an explicit minimum size, from --min-np or the platform.
func (s nodeSizer) enough(there []hosts.Host) bool {
	o := s.options
	return !o.Gang && (o.MinNP > 0 || s.nodes.Least > 0) && slotsOf(there) >= o.MinNP && len(there) >= s.nodes.Least
}

// ranks returns the job's initial number of ranks on the given nodes, and its minimum and maximum. By default the
// minimum is 1: the global batch size is fixed, so training can continue even if only node 0 is left. If the batch
// size scales with the ranks, the minimum is the initial number, so the job waits for lost nodes instead.
func (s nodeSizer) ranks(there []hosts.Host) (np, least, most int) {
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
