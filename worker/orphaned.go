package worker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/storage/marker"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/rollcall"
)

// Ranks that have lost the launcher for good are orphaned. They form an emergency generation by themselves, from the
// members of their last generation that are still alive, and save as in any other:
//
//	roll call → rendezvous.Survivors → connect → synchronize → save → exit
//	    ↑__________________ a rank was lost ____________________|
//
// The job may be continuing elsewhere, so the checkpoint is marked as unconfirmed. Package checkpoint never lets it
// replace or outrank a newer one.

// launcherLost reports whether this process has given up on its launcher.
func (p *process) launcherLost() bool {
	c, ok := p.job.(*control.Client)
	return ok && c.Lost()
}

// announceOrphaned makes resuming jobs wait for this process, from the loss of its launcher until it ends.
func (p *process) announceOrphaned(c *control.Client) {
	select {
	case <-c.Done():
	case <-p.ended:
		return
	}
	if !c.Lost() || !p.emergency.possible || p.saves.Dir == "" || p.at.Load() == 0 {
		return
	}
	if markers, err := marker.Open(p.saves.Dir, p.lookup); err == nil { // otherwise the save reports the error
		defer markers.Close()
		markers.HoldSaving(p.ended)
	}
}

// saveOrphaned saves the unsaved steps if the launcher is lost. This rank is about to exit with the error cause, and
// last is the last generation that it was a member of.
func (p *process) saveOrphaned(ctx context.Context, last rendezvous.Generation, st *State, cause error) {
	if !p.launcherLost() || !p.postpone(st, cause) {
		return
	}
	ctx = context.WithoutCancel(ctx)
	p.emergency.orphaned.Store(true)
	step := p.phases.steps() + st.step
	var err error
	for live := rollcall.Live(ctx, last.Members, p.self.ID); ; {
		gen := rendezvous.Survivors(last, live)
		rank, _ := gen.Rank(p.self.ID)
		err = p.session(ctx, gen, rank, st, nil, nil, nil)
		if errors.Is(err, errSuperseded) || !lost(err) || len(live) == 1 { // errEmergencyOver is one such error
			break
		}
		live = p.fewerSurvivors(ctx, live, rank)
		if p.hasCheckpoint(ctx, st.lineage, step) { // it was published before the failure, or without this rank
			p.emergency.covered.Store(int64(step))
			break
		}
	}
	switch saved := p.saved.Load(); {
	case saved != nil && saved.Step >= step:
		p.tellOrphaned(fmt.Sprintf("saved %s: continue with --resume=%s", saved.Path, saved.Run))
	case p.emergency.covered.Load() >= int64(step): // the rank that publishes reports the result
	case errors.Is(err, errEmergencyOver):
		p.tellOrphaned(fmt.Sprintf("step %d was not saved: the remaining ranks don't hold the whole state", step))
	default:
		p.tellOrphaned(fmt.Sprintf("step %d was not saved: %v", step, err))
	}
}

// aloneStagger is the delay between two ranks that each try to save alone.
const aloneStagger = 2 * time.Second

// fewerSurvivors returns the members for the next attempt, after the given ones have failed to save together. If all
// are alive, one is hung or in another generation, and this rank tries alone. Lower ranks try first.
func (p *process) fewerSurvivors(ctx context.Context, tried []rendezvous.Member, rank int) []rendezvous.Member {
	live := rollcall.Live(ctx, tried, p.self.ID)
	if len(live) == len(tried) {
		turn, cancel := context.WithTimeout(ctx, time.Duration(rank+1)*aloneStagger)
		defer cancel()
		rollcall.AwaitLoss(turn, tried, p.self.ID)
		live = rollcall.Live(ctx, tried, p.self.ID)
	}
	if len(live) == len(tried) {
		return tried[rank : rank+1]
	}
	return live
}

// watchSurvivors calls giveUp if a member of gen exits while orphaned ranks connect, which the launcher would
// otherwise announce. The returned function ends the watch.
func (p *process) watchSurvivors(ctx context.Context, gen rendezvous.Generation, giveUp func(error)) (end func()) {
	if !p.emergency.orphaned.Load() {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		rollcall.AwaitLoss(ctx, gen.Members, p.self.ID)
		if ctx.Err() == nil {
			giveUp(fmt.Errorf("a rank has exited: %w", transport.ErrLost))
		}
	})
	return func() {
		cancel()
		watching.Wait()
	}
}

// connectTimeout returns how long this rank waits for the other ranks of a generation to connect. An orphaned rank
// that can't save alone waits longer, because the others may be in the middle of a long step.
func (p *process) connectTimeout(st *State) time.Duration {
	if p.emergency.orphaned.Load() && (st.sharded() || p.self.KeepRanks) {
		return control.SavePatience / 2
	}
	return meshTimeout
}

// hasCheckpoint reports whether this job has a checkpoint of step or a later one in the given run.
func (p *process) hasCheckpoint(ctx context.Context, run string, step int) bool {
	if p.openArchive() != nil {
		return false
	}
	all, _ := p.archive.List(ctx, false) // on error, the step is saved again
	return slices.ContainsFunc(all, func(e checkpoint.Entry) bool {
		return e.Job == p.name && e.Run == run && e.Step >= step && e.Problem == ""
	})
}

// tellOrphaned prints a line that the launcher can no longer print. It does nothing unless this rank is orphaned.
func (p *process) tellOrphaned(line string) {
	if p.emergency.orphaned.Load() {
		fmt.Fprintf(os.Stderr, "gorun: rank %d of job %s has lost the launcher: %s\n", p.rank.Load(), p.name, line)
	}
}
