package launcher

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/internal/jobstore"
)

const (
	resumeLook = time.Second // interval between scans of the host's store
	// The interval between cluster queries about one job doubles up to these limits.
	resumePauseWaiting = 4 * time.Second
	resumePauseRunning = 30 * time.Second
	// resumeTurn staggers the hosts' attempts to resume a job. Hosts are ordered by name, and each waits resumeTurn
	// longer than the previous one.
	resumeTurn = 20 * time.Second
)

// A Resumer runs in a host's cluster agent and handles detached jobs that have lost all coordinator replicas, as
// after a power cycle. It restarts jobs that have checkpoints, and writes a verdict for the others.
type Resumer struct {
	Host     string // the agent's name
	Bind     string // its IP address
	Stores   string // directory in which cluster hosts store detached jobs; "" for none
	StoreKey []byte // 32-byte key that encrypts the job descriptions in Stores
	State    string // directory that gorun explain reads
	Version  string // gorun's version

	Reach func() Reach // returns a new Reach for the cluster's hosts
	// Ask calls Answer on every reachable host, and returns the responses by host name.
	Ask func(ctx context.Context, query []byte) map[string][]byte
	// FindRun returns the ID of the run whose checkpoints the job has written to dir, or "" if there are none.
	// environ holds the environment variables of the job's ranks.
	FindRun func(ctx context.Context, dir, job string, environ []string) (string, error)
	Log     func(line string)
}

// followed is a Resumer's polling state for one stored job that has no working coordinator replica on this host.
type followed struct {
	next     time.Time // when to query the cluster again
	pause    time.Duration
	since    time.Time // when it was first seen without a coordinator; zero if it has one
	lastLine string    // the last line logged about it
}

func (r *Resumer) store() jobstore.Store { return jobstore.Open(r.Stores, r.Host) }

// Answer handles a query that another host sent with [Resumer.Ask]. It returns this host's stored records of
// detached jobs, as JSON. If the query asks to stop a job that has no live coordinator replica here, Answer first
// ends that job.
func (r *Resumer) Answer(query []byte) []byte {
	var q jobstore.Query
	if json.Unmarshal(query, &q) != nil {
		return nil
	}
	report := r.store().Report()
	if i := slices.IndexFunc(report.Copies, func(c jobstore.Copy) bool { return c.ID == q.Stop && !c.Live }); i >= 0 {
		record := report.Copies[i].Record
		record.StoppedBy = q.By
		r.conclude(record, ending(jobstore.Assessment{Record: record}, time.Now()))
		report = r.store().Report()
	}
	for i := range report.Copies {
		if c := &report.Copies[i]; q.Events == "" || !strings.HasPrefix(c.Job, q.Events) {
			c.Events = nil
		}
	}
	text, _ := json.Marshal(report) // on failure, this host counts as unreachable
	return text
}

// Run monitors the jobs in the host's store until ctx is done.
func (r *Resumer) Run(ctx context.Context) {
	r.store().Sweep()
	tick := time.NewTicker(resumeLook)
	defer tick.Stop()
	jobs := map[string]*followed{}
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		copies := slices.DeleteFunc(r.store().Report().Copies, func(c jobstore.Copy) bool { return c.Live && !c.Orphaned })
		slices.SortFunc(copies, func(a, b jobstore.Copy) int { return a.Started.Compare(b.Started) })
		was := jobs
		jobs = map[string]*followed{}
		for _, c := range copies {
			f := was[c.ID]
			if f == nil {
				f = new(followed)
			}
			jobs[c.ID] = f
			if ctx.Err() == nil && !time.Now().Before(f.next) {
				most := r.look(ctx, c, f)
				// This is a polling interval, not a retry.Backoff: it counts no failures, and grows again from its
				// current value when the limit rises. The half tick puts f.next between two ticks.
				f.pause = min(2*f.pause+resumeLook/2, most)
				f.next = time.Now().Add(f.pause)
			}
		}
	}
}

// look asks all hosts for their records of a job, and then resumes the job, ends it or keeps waiting. own is this
// host's record. It returns the maximum delay before the next query.
func (r *Resumer) look(ctx context.Context, own jobstore.Copy, f *followed) time.Duration {
	reports := jobstore.Collect(jobstore.Query{Events: own.Job}, func(query []byte) map[string][]byte { return r.Ask(ctx, query) })
	a := jobstore.Assess(own.ID, reports)
	turn := slices.Index(a.Holders, r.Host)
	if turn < 0 {
		return resumePauseWaiting // this host's own answer is missing
	}
	if a.Busy || a.State == jobstore.Running || a.State == jobstore.Unknown {
		f.since = time.Time{}
	} else if f.since.IsZero() {
		f.since = time.Now()
	}
	switch end := ending(a, time.Now()); {
	case own.Live:
		r.dismiss(own, a)
	case a.State == jobstore.Ended:
		r.conclude(own.Record, nil)
	case a.State == jobstore.Running:
		return resumePauseRunning
	case a.Busy:
	case a.State == jobstore.Unknown && time.Since(a.Written) < resumeWithin:
		r.log(f, "job "+a.Job+" "+a.String())
	case !a.Begun:
		r.conclude(own.Record, nil)
	case end != nil:
		r.conclude(a.Record, end)
	case time.Since(f.since) < time.Duration(turn)*resumeTurn:
	case a.Absent && time.Since(f.since) < control.LeaseWithin: // partitioned ranks exit when their leases expire
	default:
		if err := r.resume(ctx, a, f.since); err != nil {
			r.log(f, fmt.Sprintf("job %s can't resume yet: %v", a.Job, err))
		} else {
			r.log(f, fmt.Sprintf("job %s was interrupted at step %d, and has resumed", a.Job, a.Steps))
		}
	}
	return resumePauseWaiting
}

// log logs a line about a job, unless it repeats the previous line.
func (r *Resumer) log(f *followed, line string) {
	if line != f.lastLine {
		r.Log(line)
	}
	f.lastLine = line
}

// dismiss stops this host's coordinator replica of a job if it is waiting for a Raft leader that will never appear.
// The replica would otherwise wait for an hour. own is this host's record of the job, and the parameter a is the
// job's state according to all hosts.
func (r *Resumer) dismiss(own jobstore.Copy, a jobstore.Assessment) {
	if a.State != jobstore.Ended && a.State != jobstore.Interrupted && a.Attempt == own.Attempt {
		return
	}
	// Read the record again, because only its lock proves that the PID still belongs to the replica.
	orphan := func(c jobstore.Copy) bool { return c.ID == own.ID && c.Live && c.Orphaned && c.PID == own.PID }
	if slices.ContainsFunc(r.store().Report().Copies, orphan) && own.PID > 1 {
		_ = syscall.Kill(own.PID, syscall.SIGTERM) // it may have just exited
	}
}
