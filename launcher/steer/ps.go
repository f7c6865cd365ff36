package steer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/words"
)

// RuntimeFolder returns the directory in which running jobs register themselves. lookup reads environment
// variables.
func RuntimeFolder(lookup func(string) (string, bool)) string {
	if dir, ok := lookup("XDG_RUNTIME_DIR"); ok && filepath.IsAbs(dir) {
		return filepath.Join(dir, "gorun")
	}
	return filepath.Join(os.TempDir(), fmt.Sprintf("gorun-%d", os.Getuid()))
}

// JobState is the state of a running job, as gorun ps shows it.
type JobState struct {
	Found
	Ranks   []job.RankState
	Keepers control.Keepers // the coordinator replicas of a detached job
	Outside bool            // the job is unreachable from this host
	Age     time.Duration   // by the job's own clock; 0 if unknown
}

// maxConcurrent is the number of launchers that are queried concurrently.
const maxConcurrent = 32

// Jobs returns the state of this user's running jobs on this host, as listed in the runtime directory dir. The
// error names any jobs that did not respond.
func Jobs(dir string) ([]JobState, error) {
	found, err := FindHere(dir)
	if err != nil {
		return nil, err
	}
	return States(context.Background(), found)
}

// States queries the state of the given jobs concurrently. It returns the states of the jobs that responded, and an
// error that names the rest.
func States(ctx context.Context, found []Found) ([]JobState, error) {
	all := make([]JobState, len(found))
	errs := make([]error, len(found))
	turn := make(chan struct{}, maxConcurrent)
	var asked sync.WaitGroup
	for i, f := range found {
		asked.Go(func() {
			turn <- struct{}{}
			defer func() { <-turn }()
			all[i] = JobState{Found: f, Outside: !f.Here && f.Local()}
			if !all[i].Outside {
				errs[i] = all[i].ask(ctx)
			}
		})
	}
	asked.Wait()
	var states []JobState
	for i := range all {
		if errs[i] == nil {
			states = append(states, all[i])
		}
	}
	return states, errors.Join(errs...)
}

// ask queries the job's launcher, and fills in j's ranks, coordinator replicas and age.
func (j *JobState) ask(ctx context.Context) error {
	v, err := j.Visit(ctx)
	if err != nil {
		return err
	}
	defer v.Close()
	data, err := v.PS(ctx)
	if err == nil {
		err = json.Unmarshal(data, &j.Ranks)
	}
	if err == nil && j.Keeper != "" {
		j.Keepers, err = v.Keepers(ctx)
	}
	if err == nil {
		var r control.EventsReply
		r, err = v.Events(ctx, control.EventsRequest{From: math.MaxUint64})
		j.Age = seconds(r.Age)
	}
	if err != nil {
		return j.unanswered(err)
	}
	return nil
}

// A RankLine describes one rank in the output of gorun ps --json.
type RankLine struct {
	Job        string `json:"job"`
	Rank       int    `json:"rank"`
	Host       string `json:"host"`
	Launcher   string `json:"launcher"` // the launcher's host
	PID        int    `json:"pid"`
	Generation uint64 `json:"generation"`
	Step       int    `json:"step"`
	User       string `json:"user,omitempty"` // the job's owner
}

// WriteJobs writes jobs as text, or as a JSON array with one RankLine per rank.
func WriteJobs(w io.Writer, jobs []JobState, asJSON bool, now time.Time) error {
	if asJSON {
		lines := []RankLine{}
		for _, j := range jobs {
			for _, r := range j.Ranks {
				lines = append(lines, RankLine{r.Job, r.Rank, r.Host, j.Found.Host, r.PID, r.Generation, r.Step, j.User})
			}
		}
		return json.NewEncoder(w).Encode(lines)
	}
	if len(jobs) == 0 {
		_, err := fmt.Fprintln(w, "no jobs are running")
		return err
	}
	for i, j := range jobs {
		if i > 0 {
			if _, err := fmt.Fprintln(w); err != nil {
				return err
			}
		}
		if _, err := fmt.Fprintf(w, "%s\n%s%s\n", j.heading(now), j.where(), j.remark()); err != nil {
			return err
		}
		if j.Outside || j.Keepers.End != nil {
			continue
		}
		if len(j.Ranks) == 0 {
			if _, err := fmt.Fprintln(w, "no rank is running"); err != nil {
				return err
			}
			continue
		}
		t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		_, _ = fmt.Fprintln(t, "rank\thost\tpid\tgeneration\tstep") // Flush returns the error
		for _, r := range j.Ranks {
			_, _ = fmt.Fprintf(t, "%d\t%s\t%d\t%d\t%d\n", r.Rank, r.Host, r.PID, r.Generation, r.Step)
		}
		if err := t.Flush(); err != nil {
			return err
		}
	}
	return nil
}

// heading returns the job's first line in gorun ps: its name, PID, age, user and command. It omits unknown values.
func (j JobState) heading(now time.Time) string {
	parts := []string{"job " + j.Job, fmt.Sprintf("pid %d", j.PID), words.Lasted(cmp.Or(j.Age, now.Sub(j.Started))), words.Line(j.User), words.Line(j.Command)}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" || part == "pid 0" }), " · ")
}

// where describes where the job's launcher or coordinators run.
func (j JobState) where() string {
	if j.Keeper == "" || j.Outside {
		return fmt.Sprintf("launcher on %s at %s", j.Found.Host, j.Broker)
	}
	if end := j.Keepers.End; end != nil {
		return "ended: " + cmp.Or(words.Line(end.Line), "every rank has finished")
	}
	hosts := slices.Clone(j.Keepers.Hosts)
	for i, h := range hosts {
		if h == j.Keepers.Leader {
			hosts[i] += " (leader)"
		}
	}
	return "coordinators on " + strings.Join(hosts, ", ")
}

// remark returns a note if the job is unreachable from this host.
func (j JobState) remark() string {
	if j.Outside {
		return ": reachable only from that host"
	}
	return ""
}
