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
	resumeLook = time.Second // between two looks at the host's store
	// The pause between two questions to the cluster about one job doubles up to these.
	resumePauseWaiting = 4 * time.Second
	resumePauseRunning = 30 * time.Second
	// resumeTurn is how long each host leaves an interrupted job to the one before it in the order of names.
	resumeTurn = 20 * time.Second
)

// A Resumer is the part of a host's agent that looks after detached jobs whose keepers are all gone, as after a
// power cycle. It starts a job with checkpoints again, and gives any other a verdict.
type Resumer struct {
	Host     string // the agent's name
	Bind     string // its IP address
	Stores   string // folder in which the cluster's hosts store detached jobs; "" for none
	StoreKey []byte // 32 bytes that encrypt the secrets there
	State    string // folder that gorun explain looks into
	Version  string // of this gorun

	Reach func() Reach // returns a new way to the cluster's hosts
	// Ask returns what Answer returns on each host that answers, by name.
	Ask func(ctx context.Context, query []byte) map[string][]byte
	// FindRun returns the run of which a job has written checkpoints to dir, or "" if it has written none.
	// environ has the variables that the job's ranks get.
	FindRun func(ctx context.Context, dir, job string, environ []string) (string, error)
	Log     func(line string)
}

// followed is what a Resumer remembers of one job between two looks.
type followed struct {
	next  time.Time // when the cluster is asked again
	pause time.Duration
	since time.Time // when it was first found without keepers; zero if it has some
	said  string    // the last line of the log about it
}

func (r *Resumer) store() jobstore.Store { return jobstore.Open(r.Stores, r.Host) }

// Answer answers another host's Ask.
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
	text, _ := json.Marshal(report) // else this host counts as silent
	return text
}

// Run looks after the jobs in the host's store until ctx ends.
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
				f.pause = min(2*f.pause+resumeLook/2, most)
				f.next = time.Now().Add(f.pause)
			}
		}
	}
}

// look asks the cluster about a job, and does what is due. It returns the longest pause until the next look.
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
		r.say(f, "job "+a.Job+" "+a.String())
	case !a.Begun:
		r.conclude(own.Record, nil)
	case end != nil:
		r.conclude(a.Record, end)
	case time.Since(f.since) < time.Duration(turn)*resumeTurn:
	case a.Absent && time.Since(f.since) < control.LeaseWithin: // ranks that are only cut off end by then
	default:
		if err := r.resume(ctx, a, f.since); err != nil {
			r.say(f, fmt.Sprintf("job %s can't resume yet: %v", a.Job, err))
		} else {
			r.say(f, fmt.Sprintf("job %s was interrupted at step %d, and has resumed", a.Job, a.Steps))
		}
	}
	return resumePauseWaiting
}

// say logs a line about a job, unless it repeats the last.
func (r *Resumer) say(f *followed, line string) {
	if line != f.said {
		r.Log(line)
	}
	f.said = line
}

// dismiss ends this host's keeper if it waits for a leader that won't come. It would wait for an hour.
func (r *Resumer) dismiss(own jobstore.Copy, a jobstore.Assessment) {
	if a.State != jobstore.Ended && a.State != jobstore.Interrupted && a.Attempt == own.Attempt {
		return
	}
	// The record is read again, because only its lock proves that the process ID is still the keeper's.
	if slices.ContainsFunc(r.store().Report().Copies, func(c jobstore.Copy) bool { return c.ID == own.ID && c.Live && c.Orphaned && c.PID == own.PID }) && own.PID > 1 {
		_ = syscall.Kill(own.PID, syscall.SIGTERM) // it may have ended just now
	}
}
