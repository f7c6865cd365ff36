package reach

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/sys/awake"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	lateNodeWait = 5 * time.Second // how long a job that has enough nodes waits for the rest
	maxNamed     = 8               // missing nodes to list in a message
)

// Idle returns the connected nodes that are free to start a job agent, in index order. Each is listed with one slot
// (capacity for one rank) per CPU core. The channel is closed when the result may have changed.
func (l *Lobby) Idle() (idle []hosts.Host, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, i := range slices.Sorted(maps.Keys(l.nodes)) {
		if g := l.nodes[i]; g.idle() {
			idle = append(idle, hosts.Host{Name: NodeName(i), Slots: g.cores})
		}
	}
	return idle, l.changed
}

func (g *connectedNode) idle() bool { return g != nil && g.agent == nil && !g.leaving }

// Gather waits until all nodes have connected, and returns those other than node 0. The callback reports whether
// the nodes connected so far are enough to start the job. Once they are, Gather waits only briefly for the rest,
// which can join later. It fails if too few nodes connect within the given timeout.
func (l *Lobby) Gather(ctx context.Context, within time.Duration, enough func(others []hosts.Host) bool) ([]hosts.Host, error) {
	late, cancel := awake.WithTimeoutCause(context.Background(), within, nil)
	defer cancel()
	say := time.NewTimer(sayFirst)
	defer say.Stop()
	var settled <-chan time.Time
	for last := false; ; {
		there, changed := l.Idle()
		switch suffice := enough(there); {
		case len(there) == l.Nodes.Count-1:
			return there, nil
		case suffice && (last || late.Err() != nil):
			l.Warn(fmt.Sprintf("starting without %s, which may join later", l.missing(there)))
			return there, nil
		case late.Err() != nil:
			return nil, &words.Refusal{Status: control.StatusTemporary, Text: fmt.Sprintf(
				"node-0 has waited %v for %s: check that the platform has started them and that they can reach %s; "+
					"--start-timeout allows more time, and --min-np allows fewer ranks",
				within, l.missing(there), l.first())}
		case !suffice:
			settled, last = nil, false
		case settled == nil:
			settled = time.After(lateNodeWait)
		}
		select {
		case <-changed:
		case <-late.Done():
		case <-settled:
			last = true
		case <-say.C:
			l.Say(fmt.Sprintf("node-0 is waiting for %s: %d of %d nodes have connected; timeout %v", l.missing(there), len(there)+1, l.Nodes.Count, within))
			say.Reset(sayEvery)
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// missing formats the names of the nodes that have not connected.
func (l *Lobby) missing(there []hosts.Host) string {
	lack := l.Nodes.Count - 1 - len(there)
	var names []string
	for i := 1; i < l.Nodes.Count && len(names) < maxNamed; i++ {
		if len(there) > 0 && there[0].Name == NodeName(i) {
			there = there[1:]
			continue
		}
		names = append(names, NodeName(i))
	}
	if lack > len(names) {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), lack-len(names))
	}
	return strings.Join(names, ", ")
}
