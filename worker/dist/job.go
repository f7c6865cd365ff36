// Package dist adds fault-tolerant data parallel training to a gorgonia program that keeps its own graph, VM,
// solver and training loop:
//
//	job := dist.Init()
//	defer job.Close()
//	solver := job.Solver(G.NewAdamSolver(), learnables)
//	for batch := range job.Batches(samples, 100, epochs) {
//		G.Let(x, images(batch))
//		G.Let(y, labels(batch))
//		vm.RunAll()
//		job.Loss(cost)
//		solver.Step(G.NodesToValueGrads(learnables))
//		vm.Reset()
//	}
//
// Start the program with gorun -np N. Without gorun it runs as a single rank, and computes the same results as the
// original program. See docs/guides/porting.md for a guide.
//
// A step is one pass through the loop's body on every rank, each with a different batch. After each step the
// job takes a snapshot of the weights and the solvers' state. When a rank is lost, all ranks return to the
// newest snapshot, the replacement receives it, and the interrupted step runs again.
//
// If the job cannot continue, or is stopped, the process exits with gorun's exit status for that cause, without
// running deferred functions. A Job must be used from a single goroutine.
package dist

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/gorun-ml/gorun/worker"
)

const useTheSolver = "call Step on the solver that job.Solver returns"

// A Job is this process's handle on a training job.
type Job struct {
	// SkipDataCheck disables the trial pass in which ranks compare their gradients for the same batch. Set it on
	// all ranks if they intentionally read different data for the same sample indices.
	SkipDataCheck bool

	link     *link
	state    state    // the program's live memory
	snapshot snapshot // the state after the last completed step

	rank, size int
	loops      int   // calls of Batches so far
	loop       *loop // nil outside a loop's body
	checked    check // the last check of the ranks' data
	untracked  untracked
	abandoned  error // set if this rank has left a loop that other ranks are still in
	notes      []string
	printed    int // number of notes already printed
	closed     bool
}

// Init returns the job that this process was started for. The process joins the other ranks in the first
// call of Batches, Rank or Size, so it can load its data before that.
func Init() *Job {
	j := start(worker.Background, os.Exit)
	j.registerForExport()
	return j
}

// start implements Init. It takes worker.Background and os.Exit as arguments, so that tests can replace them.
func start(background func(func(context.Context) error) int, exit func(status int)) *Job {
	j := &Job{}
	j.snapshot.live, j.snapshot.role = &j.state, noRole
	j.link = newLink(&j.snapshot, background, exit)
	return j
}

// Close waits until all ranks have finished. Call it with defer: if the program panics, Close then saves a
// checkpoint of the last step before the panic continues.
func (j *Job) Close() {
	if j.closed {
		return
	}
	defer func() { j.closed = true }()
	if value := recover(); value != nil {
		j.link.abort(fmt.Errorf("panic: %v", value))
		panic(value)
	}
	// In these cases the program is probably on its way to report its own error.
	switch {
	case j.loop != nil:
		j.link.abort(errors.New("job.Close was called inside a loop over job.Batches"))
		return
	case j.abandoned != nil:
		j.link.abort(j.abandoned)
		return
	}
	if j.Replaying() {
		j.refuse("the job has reached loop %d over job.Batches, but this program exits after loop %d: "+
			"resume with the same program and flags, or start without --resume", j.snapshotProgress().Loop, j.loops)
	}
	status := j.link.finish(j.meetToClose)
	if status != 0 && j.abandoned == nil {
		j.link.exit(status)
	}
}

// meetToClose waits until all ranks have called Close. It is collective.
func (j *Job) meetToClose(s session) error {
	if err := j.meetOutside(s, callClose); err != nil || j.abandoned != nil {
		return cmp.Or(err, j.abandoned)
	}
	if p := j.snapshot.progress; p.Step > 0 && p.Updates == 0 && p.Ranks > 1 {
		return worker.BadInput(errors.New("no gradients were averaged, so each rank has trained a different model: " + useTheSolver))
	}
	if j.snapshot.leaderLost {
		return errors.New("rank 0 was lost after the last loop and not replaced, so its final work, such as saving the model, " +
			"may be incomplete: run the job again, with --resume if it keeps checkpoints")
	}
	return nil
}

// Rank returns this process's rank, counted from 0. Inside a loop it can change between steps, when a rank is lost
// or the job is resized. Outside a loop it is stable, and a replacement process inherits the rank of the lost
// process. Code under "if job.Rank() == 0" therefore runs even if rank 0 is lost in the meantime.
func (j *Job) Rank() int {
	j.locate()
	return j.rank
}

// Size returns the world size. It changes when the job is resized.
func (j *Job) Size() int {
	j.locate()
	return j.size
}

// locate refreshes j.rank and j.size when the program is outside a loop over Batches. Inside such a loop, they keep
// the values of the current step.
func (j *Job) locate() {
	if j.loop == nil && !j.closed {
		j.link.read(func(s session) { j.rank, j.size = j.snapshot.role, s.Size() })
	}
}

// Replaying reports whether this process is catching up: the job has already started a later loop over Batches than
// this process has. A replacement rank or a resumed job runs the program from the top. Completed loops yield no
// batches, but the code between them runs again, with the newest weights. Use Replaying to skip evaluations and
// saves there.
func (j *Job) Replaying() bool {
	return j.loop == nil && !j.closed && j.link.joined && j.snapshotProgress().Loop > j.loops
}

func (j *Job) snapshotProgress() (p progress) {
	j.link.read(func(session) { p = j.snapshot.progress })
	return p
}

// refuse fails the job with exit status 64, for a mistake in the user's program. It does not return.
func (j *Job) refuse(format string, args ...any) {
	j.link.fail(worker.BadInput(fmt.Errorf(format, args...)))
}
