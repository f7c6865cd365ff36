package plancmd

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/topology"
)

// maxPassesDrawn is the largest number of forward passes that gorun topology displays.
const maxPassesDrawn = 1 << 16

// pipeline holds the pipeline flags of gorun topology.
type pipeline struct {
	kind          string
	chunks, micro int
	forward       time.Duration
}

func (p *pipeline) flags(f *pflag.FlagSet) {
	f.StringVar(&p.kind, "pipeline", "", "show a pipeline `SCHEDULE` with -np stages: 1f1b, gpipe, interleaved or zero-bubble")
	f.IntVar(&p.micro, "micro-batches", 0, "`N` micro-batches per pipeline step (default: two per stage)")
	f.IntVar(&p.chunks, "chunks", 0, "`N` chunks of layers per stage, for the interleaved schedule (default 2)")
	cmdline.DurationVar(f, &p.forward, "forward", 10*time.Millisecond, "`TIME` of a stage's forward pass; backward takes twice as long")
}

// check returns an error if a pipeline flag such as --chunks is given without --pipeline, or if a collective's flag
// such as --algorithm is given with it.
func (p *pipeline) check(f *pflag.FlagSet) error {
	others, why := []string{"micro-batches", "chunks", "forward"}, "applies only to pipelines; add --pipeline 1f1b"
	if f.Changed("pipeline") {
		others, why = []string{"operation", "algorithm", "root"}, "cannot be combined with --pipeline"
	}
	if i := slices.IndexFunc(others, f.Changed); i >= 0 {
		return fmt.Errorf("--%s %s", others[i], why)
	}
	return nil
}

// price builds and verifies a pipeline-parallel schedule with one stage per rank, and predicts its timing. bytes
// is the size of each message between stages; 0 makes communication free.
func (p *pipeline) price(w topology.World, bytes int64, l topology.Links) (none topology.Priced, err error) {
	var kind topology.PipelineKind
	if err := kind.UnmarshalText([]byte(p.kind)); err != nil {
		return none, fmt.Errorf("--pipeline: %w", err)
	}
	if p.forward < time.Microsecond || p.forward > time.Hour {
		return none, fmt.Errorf("--forward %v: want 1µs to 1h", p.forward)
	}
	if p.micro == 0 {
		p.micro = 2 * w.Size()
	}
	s, err := topology.Pipeline(kind, w.Size(), p.chunks, p.micro)
	if err != nil {
		return none, err
	}
	if s.Stages*s.Chunks*s.MicroBatches > maxPassesDrawn {
		return none, fmt.Errorf("%v: more than %d forward passes can't be shown; use fewer --micro-batches", s, maxPassesDrawn)
	}
	if err := s.Verify(); err != nil {
		return none, err
	}
	work, pass := make([]topology.Work, s.Stages*s.Chunks), p.forward/time.Duration(s.Chunks)
	for run := range work {
		work[run] = topology.Work{Forward: pass, BackwardInput: pass, BackwardWeights: pass}
		if bytes > 0 {
			work[run].Message = l.Message(w.Hosts[run%s.Stages], w.Hosts[(run+1)%s.Stages], bytes)
		}
	}
	return s.Price(work)
}
