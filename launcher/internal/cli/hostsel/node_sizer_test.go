package hostsel

import (
	"testing"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/hosts"
)

func TestNodeSizer(t *testing.T) {
	type result struct {
		each, np, least, most int
		enough                bool
	}
	for name, c := range map[string]struct {
		nodes platform.Nodes
		typed launcher.Options
		there int
		want  result
	}{
		"no flags":        {there: 4, want: result{8, 32, 1, 32, false}},
		"-np":             {typed: launcher.Options{NP: 6}, there: 4, want: result{2, 6, 1, 6, false}},
		"--max-np":        {typed: launcher.Options{MaxNP: 6}, there: 4, want: result{8, 6, 1, 6, false}},
		"--min-np":        {typed: launcher.Options{NP: 8, MinNP: 4}, there: 2, want: result{2, 4, 4, 8, true}},
		"below --min-np":  {typed: launcher.Options{NP: 8, MinNP: 5}, there: 2, want: result{2, 4, 5, 8, false}},
		"an elastic span": {nodes: platform.Nodes{Least: 2}, there: 3, want: result{8, 24, 16, 32, true}},
		"--scale-batch":   {typed: launcher.Options{ScaleBatch: true}, there: 4, want: result{8, 32, 32, 32, false}},
		"--gang":          {typed: launcher.Options{Gang: true}, there: 4, want: result{8, 32, 0, 0, false}},
	} {
		c.nodes.Count = 4
		s, there := nodeSizer{c.nodes, c.typed}, make([]hosts.Host, c.there)
		for i := range there {
			there[i].Slots = 8
		}
		got := result{each: s.slots(there)[0].Slots, enough: s.enough(there)}
		got.np, got.least, got.most = s.ranks(there)
		if got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
