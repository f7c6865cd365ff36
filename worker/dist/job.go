// Package dist adds fault-tolerant data parallel training to a gorgonia program that keeps its own graph,
// solver and training loop:
//
//	job := dist.Init()
//	defer job.Close()
//	vm := job.Machine(g, G.BindDualValues(learnables...))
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
// original program, up to rounding. See docs/guides/porting.md for a guide.
//
// A step is one pass through the loop's body on every rank, each with a different batch. After each step the
// job takes a snapshot of the weights and the solvers' state. When a rank is lost, the others wait
// in their next call until its replacement has received the snapshot and caught up.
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
	"sync/atomic"

	"github.com/gorun-ml/gorun/internal/control/currentjob"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/blas"
	"github.com/gorun-ml/gorun/worker/internal/rankgpu"
)

const useTheSolver = "call Step on the solver that job.Solver returns"

var errRank0Lost = errors.New("rank 0 was lost after a loop and not replaced, so its work there, such as saving the model, " +
	"may be incomplete: run the job again, with --resume if it keeps checkpoints")

// A Job is this process's handle on a training job.
type Job struct {
	// SkipDataCheck disables the trial pass in which ranks compare their gradients for the same batch. Set it on
	// all ranks if they intentionally read different data for the same sample indices.
	SkipDataCheck bool

	link     *link
	state    state    // the program's live memory
	snapshot snapshot // the state after the last completed step
	overlap  overlap
	gpu      jobGPU

	joined            bool
	rank, size        int
	fixedSize         int   // the world size that the program's shards depend on, or 0
	loops             int   // loops so far
	loop              *loop // nil outside a loop's body
	validating        bool  // in a loop over Validation
	cursor            int   // the index in the journal of the next collective call
	implicitVariables int   // if the last loop was an implicit one: the number of variables that it had

	behind          atomic.Bool // the job has started a later loop than this process
	guardsReplay    bool        // the program has called Replaying
	replayedAsRank0 bool        // Rank has returned 0 between completed loops
	recorded        []result    // while replaying: the results that the program has not asked for yet
	scalars         scalars     // while replaying: the values at the end of the last loop

	checks    map[dataset]check
	untracked untracked
	abandoned error    // set if this rank has left a loop that other ranks are still in
	metrics   []metric // for forwardMetrics
	export    exportCache
	notes     []string
	printed   int // number of notes already printed
	closed    bool
}

// Init returns the job that this process was started for. The process joins the other ranks in the first
// call that needs them, such as Batches or Rank, so it can load its data before that.
//
// Init makes gorgonia use gorun's matrix multiplications, unless the program has chosen a BLAS with G.Use.
func Init() *Job {
	blas.Install()
	j := start(worker.Background, os.Exit)
	currentjob.Register(j.exportStatus)
	return j
}

// start implements Init. It takes worker.Background and os.Exit as arguments, so that tests can replace them.
func start(background func(func(context.Context) error) int, exit func(status int)) *Job {
	j := &Job{scalars: scalars{}, checks: map[dataset]check{}}
	j.snapshot.live, j.snapshot.roster.rank = &j.state, noRank
	j.gpu.known = make(chan struct{})
	j.link = newLink(&j.snapshot, func(run func(context.Context) error) int {
		return background(func(ctx context.Context) error {
			j.gpu.access = rankgpu.From(ctx)
			close(j.gpu.known)
			return run(ctx)
		})
	}, exit)
	j.overlap.link, j.overlap.minBytes = j.link, minBucketBytes
	return j
}

// Close waits until all ranks have finished. Call it with defer: if the program panics, Close then saves a
// checkpoint of the last step before the panic continues.
func (j *Job) Close() {
	if j.closed {
		return
	}
	defer func() { j.closed = true }()
	defer j.overlap.stop()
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
	if j.replaying() {
		const advice = "pass the values that early stopping depends on through job.Mean, and resume with the same program and flags"
		p := j.snapshotProgress()
		if p.Implicit {
			j.refuse("the job has reached step %d, but this program exits %d calls of solver.Step earlier: %s", p.Step, p.Loop-j.loops, advice)
		}
		j.refuse("the job has reached loop %d over job.Batches, but this program exits after loop %d: %s", p.Loop, j.loops, advice)
	}
	j.exportStatus() // for models that are saved after Close
	status := j.link.finish(j.meetToClose)
	if status != 0 && j.abandoned == nil {
		j.link.exit(status)
	}
}

// meetToClose waits until all ranks have called Close. It is collective.
func (j *Job) meetToClose(s session) error {
	all, err := j.meet(s, signal{call: call{Kind: callClose}, hash: j.snapshot.hashWeights()})
	if err != nil || j.abandoned != nil {
		return cmp.Or(err, j.abandoned)
	}
	if p := j.snapshot.progress; p.Step > 0 && p.Updates == 0 && p.Ranks > 1 {
		return worker.BadInput(errors.New("no gradients were averaged, so each rank has trained a different model: " + useTheSolver))
	}
	if !all.sameHash && s.Verifies() { // the steps compare only a slice each
		return disagreement{errors.New("the ranks have ended with different weights: change weights and solver options in the same way on every rank")}
	}
	if j.snapshot.roster.present[0] != 0 {
		return errRank0Lost
	}
	if j.snapshot.progress.Implicit {
		return s.SaveHeld()
	}
	return nil
}

// Rank returns this process's rank, counted from 0. It changes only between steps, and only if the job shrinks. A
// replacement process inherits the rank of the lost process and repeats its unfinished work, so code under
// "if job.Rank() == 0" runs even if rank 0 is lost in the meantime.
func (j *Job) Rank() int {
	j.join()
	if j.rank == 0 && j.loops > 0 && j.loop == nil && j.behind.Load() && j.fixedSize == 0 { // with shards, the rank selects the data
		j.replayedAsRank0 = true
	}
	return j.rank
}

// Size returns the world size. It changes between steps when the job is resized.
//
// While a process that joins a running job is Replaying, it gets the size that the others got at the same point,
// even if its own rank is not below that. A batch size or a learning rate that is derived from Size is therefore the same
// on all ranks. That does not apply if SkipDataCheck is set.
func (j *Job) Size() int {
	j.join()
	return j.size
}

// join joins the other ranks, if this process has not done so yet.
func (j *Job) join() {
	if j.joined || j.closed {
		return
	}
	j.joined = true
	j.link.read(func(s session) {
		if j.snapshot.progress.Loop > 0 {
			j.behind.Store(true)
			j.recorded = j.replayFrom(s, 0).Results
		} else {
			j.attach(s)
		}
	})
}

// replayFrom sets the rank and the world size for the code after a completed loop, and returns that loop's record.
func (j *Job) replayFrom(s session, loop int) loopRecord {
	sn := &j.snapshot
	j.rank, j.size = sn.roster.rank, sn.roster.sizeAfter(loop)
	if sn.progress.OwnData {
		j.size = s.Size()
	}
	return sn.history.records[loop]
}

// Replaying reports whether this process is repeating code that the job has already run. A replacement rank or a
// resumed job runs the program from the top. Completed loops yield at most one discarded batch, but the code between
// them runs again, with the newest weights. Use Replaying to skip saves and expensive evaluations there. It is also
// true in a trial pass, and false until the process has joined the job.
func (j *Job) Replaying() bool {
	j.guardsReplay = true
	return j.replaying()
}

func (j *Job) replaying() bool {
	return !j.closed && (j.behind.Load() || j.loop != nil && j.loop.pass.repeated)
}

// checkCollective fails the job if the program may not make the named collective call here.
func (j *Job) checkCollective(name string) {
	switch {
	case j.closed:
		panic("dist: " + name + " was called after job.Close")
	case j.abandoned != nil:
		j.link.fail(j.abandoned)
	case j.validating:
		j.refuse("%s was called inside a loop over job.Validation, whose length differs between ranks: "+
			"sum the values in the loop, and call job.Mean after it", name)
	}
}

func (j *Job) snapshotProgress() (p progress) {
	j.link.read(func(session) { p = j.snapshot.progress })
	return p
}

// refuse fails the job with exit status 64, for a mistake in the user's program. It does not return.
func (j *Job) refuse(format string, args ...any) {
	j.link.fail(worker.BadInput(fmt.Errorf(format, args...)))
}
