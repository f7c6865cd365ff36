package launcher

import (
	"context"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/launcher/job"
)

// askNodesEvery is the delay between two questions to Slurm about unreachable nodes.
const askNodesEvery = 3 * time.Second

// watchNodes ends the job's wait for an unreachable node as soon as Slurm has taken that node away. It runs until ctx
// is done, and returns at once outside Slurm.
func (s *slurmJob) watchNodes(ctx context.Context, e *engine) {
	for s != nil && retry.Sleep(ctx, askNodesEvery) == nil {
		var unreachable []string
		e.ask(func() { unreachable = e.job.UnreachableAgents() })
		for _, node := range s.downNodes(ctx, unreachable) {
			e.post(job.HostLost{Host: node, Why: "Slurm reports that it is down"})
		}
	}
}

// downNodes returns those of the nodes that are in Slurm's state DOWN. A node that is only not responding may return.
func (s *slurmJob) downNodes(ctx context.Context, nodes []string) (down []string) {
	if len(nodes) == 0 {
		return nil
	}
	for line := range strings.Lines(s.scontrol(ctx, "--oneliner", "show", "node", strings.Join(nodes, ","))) {
		if fields := strings.Fields(line); strings.HasPrefix(field(fields, "State"), "DOWN") {
			down = append(down, field(fields, "NodeName"))
		}
	}
	return down
}
