package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/topology"
)

// mostPassesDrawn bounds the pipelines that are laid out for people.
const mostPassesDrawn = 1 << 16

// pipeline is the schedule that gorun topology is asked to show.
type pipeline struct {
	kind          string
	chunks, micro int
	forward       time.Duration
}

func (p *pipeline) flags(f *pflag.FlagSet) {
	f.StringVar(&p.kind, "pipeline", "", "show a `SCHEDULE` of -np stages instead: 1f1b, gpipe, interleaved or zero-bubble")
	f.IntVar(&p.micro, "micro-batches", 0, "`N` of them in its step (default: two a stage)")
	f.IntVar(&p.chunks, "chunks", 0, "`N` runs of layers a stage, where it is interleaved (default 2)")
	durationVar(f, &p.forward, "forward", 10*time.Millisecond, "`TIME` of a stage's forward pass; backward takes twice that")
}

// check refuses flags that belong to the other kind of picture.
func (p *pipeline) check(f *pflag.FlagSet) error {
	others, why := []string{"micro-batches", "chunks", "forward"}, "is for a pipeline: add --pipeline 1f1b"
	if f.Changed("pipeline") {
		others, why = []string{"operation", "algorithm", "root"}, "is for a collective operation: leave it or --pipeline out"
	}
	if i := slices.IndexFunc(others, f.Changed); i >= 0 {
		return fmt.Errorf("--%s %s", others[i], why)
	}
	return nil
}

// priced verifies the schedule of a stage a rank, and predicts its course with messages of so many bytes.
func (p *pipeline) priced(w topology.World, bytes int64, l topology.Links) (none topology.Priced, err error) {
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
	if s.Stages*s.Chunks*s.MicroBatches > mostPassesDrawn {
		return none, fmt.Errorf("%v: more than %d forward passes can't be shown: take fewer --micro-batches", s, mostPassesDrawn)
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
