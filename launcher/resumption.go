package launcher

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/internal/build"
	"github.com/gorun-ml/gorun/launcher/internal/jobstore"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// mountWithin is how long a job waits for a missing checkpoint directory, which may not be mounted yet.
const mountWithin = 5 * time.Minute

// A resumption is an attempt to restart an interrupted job from a host's stored record.
type resumption struct {
	jobstore.Assessment
	spec  coordinatorSpec // spec of the attempt that this host has stored
	task  []byte
	files []string // files that the task needs
}

// stored returns a job's stored spec and the paths of its files.
func (r *Resumer) stored(id string) (s storedSpec, files []string, err error) {
	sealed, files, err := r.store().Spec(id)
	if err == nil {
		s, err = openSpec(sealed, r.StoreKey)
	}
	return s, files, err
}

// resume restarts a job under its old name, as gorun --detach would. since is when the job was first seen without a
// coordinator.
func (r *Resumer) resume(ctx context.Context, a jobstore.Assessment, since time.Time) error {
	stored, files, err := r.stored(a.ID)
	if err != nil {
		return err
	}
	spec := stored.Spec
	spec.Options.maskSecrets() // an older gorun may have stored the job
	l := &launch{
		Options: spec.Options, job: a.Job, host: spec.Options.Host, began: a.Started, bin: build.Binary{Source: spec.Source},
		resumed: &resumption{a, spec, stored.Task, files},
	}
	l.Version, l.Bind, l.BindSet, l.Reach = r.Version, r.Bind, true, r.Reach().On(l.On)
	census, err := l.Reach.Census(ctx, a.Job)
	if err != nil {
		return err
	}
	for host, p := range census {
		if p.Slots > 0 {
			return fmt.Errorf("its ranks on host %s are still running", host)
		}
	}
	if a.Saved != "" && !l.remoteCheckpoints() && time.Since(since) < mountWithin {
		if _, err := os.Stat(l.Checkpoint.Dir); err != nil {
			return err
		}
	}
	if l.Hosts, err = l.Reach.Look(ctx); err != nil {
		return err
	}
	if l.Reach.Hosts, err = l.Reach.Roster(ctx); err != nil {
		return err
	}
	if len(l.Hosts) == 0 {
		return errors.New("no host has a free slot")
	}
	l.resize(a.Ranks, l.Hosts)
	if err := errors.Join(l.settle(), r.chooseRun(ctx, l)); err != nil {
		return err
	}
	return l.detachQuietly(ctx)
}

// resize sets the number of ranks that a job resumes with. The ranks parameter is the size that the user requested
// with gorun resize, or 0 if there was no request. An elastic job starts with as many ranks as there are free
// slots, within its limits, and grows later.
func (o *Options) resize(ranks int, free []hosts.Host) {
	*o = *o.withRanks(ranks)
	if !o.elastic() {
		o.NP = cmp.Or(ranks, o.NP)
		return
	}
	o.MaxNP = cmp.Or(ranks, o.MaxNP, o.NP)
	o.MinNP = min(cmp.Or(o.MinNP, o.NP), o.MaxNP)
	slots := 0
	for _, h := range free {
		slots += h.Slots
	}
	o.NP = max(o.MinNP, min(slots, o.MaxNP))
}

// chooseRun makes a restarted job resume from the checkpoints that it wrote itself. Plain --resume would pick
// whichever run last saved to the checkpoint directory, which may be another job's. A job that has saved nothing
// starts as it did the first time.
func (r *Resumer) chooseRun(ctx context.Context, l *launch) error {
	run := l.resumed.Run
	if run == "" { // a checkpoint may be newer than the record
		task, err := control.ReadTask(bytes.NewReader(l.resumed.task))
		if err != nil {
			return err
		}
		if run, err = r.FindRun(ctx, l.Checkpoint.Dir, l.job, task.Env); err != nil {
			return err
		}
	}
	if run != "" || l.Gang { // a gang finds its own checkpoints
		l.Checkpoint.Resume, l.Checkpoint.Run = true, run
	}
	return nil
}

// detachQuietly starts a resumed job on coordinator replicas, as detach does, but discards the launcher's output.
// It stops when ctx is done.
func (l *launch) detachQuietly(ctx context.Context) error {
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer func() { _ = null.Close() }()
	if l.out, err = journal.NewOutput(journal.NewSink(null), journal.NewSink(null), journal.Manner{Job: l.job}); err != nil {
		return err
	}
	defer func() { _ = l.out.Close() }() // the output is discarded
	signals := make(chan os.Signal, 1)
	defer context.AfterFunc(ctx, func() { signals <- syscall.SIGTERM })()
	_, err = l.detach(signals)
	return err
}

// offer makes the job's stored task (the description of what its hosts run) and the files that it needs available
// for the new coordinator replicas to download.
func (r *resumption) offer(agents *control.Agents) error {
	agents.OfferBytes(r.task)
	for _, path := range r.files {
		if _, err := agents.Offer(path); err != nil {
			return err
		}
	}
	return nil
}

// carryOver copies into s what a resumed job keeps from its previous attempt: its owner, run description and stored
// record. voters lists the hosts of the new attempt's initial Raft voters.
func (r *resumption) carryOver(s *coordinatorSpec, voters []string) {
	s.UID, s.Wanted = r.spec.UID, max(s.Wanted, r.spec.Wanted)
	s.Run = r.spec.Run
	s.Run.Ranks, s.Run.Hosts, s.Run.Resumed = s.Options.NP, s.Names, s.Options.Checkpoint.Resume
	s.Record = r.Record
	s.Record.Attempt++
	s.Record.Term, s.Record.Index, s.Record.Next, s.Record.Orphaned = 0, 0, voters, false
	s.Record.Hosts = slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.Hosts, s.Names))))
}
