package launcher

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/launcher/internal/allocation"
	"github.com/gorun-ml/gorun/launcher/internal/envlist"
)

// scontrolWithin bounds each query to Slurm's controller, which may be busy or down.
const scontrolWithin = 2 * time.Second

// slurmJob is the Slurm job that gorun runs in.
type slurmJob struct {
	id       string
	scontrol func(ctx context.Context, args ...string) string // returns its output, or "" if it fails
	killWait time.Duration                                    // from SIGTERM to SIGKILL; 0 if unknown
	overTime time.Duration                                    // how long a job may run past its end time; negative for no limit
	end      time.Time                                        // end time from the environment; zero if unknown

	// tasksOnly reports whether a signal to a step reaches only its tasks, and not the ranks that they have started.
	tasksOnly bool
}

// newSlurmJob queries Slurm's settings for terminating jobs. If Slurm does not answer, gorun assumes no deadline.
func newSlurmJob(id string, environ []string) *slurmJob {
	s := &slurmJob{id: id, scontrol: func(ctx context.Context, args ...string) string {
		ctx, cancel := context.WithTimeout(ctx, scontrolWithin)
		defer cancel()
		return allocation.System(ctx, environ).Query("scontrol", args...)
	}}
	end, _ := envlist.Lookup(environ)("SLURM_JOB_END_TIME")
	s.end = slurmTime(end)
	s.configure(s.scontrol(context.Background(), "show", "config"))
	return s
}

// configure reads the output of scontrol show config, which has lines such as "KillWait = 30 sec".
func (s *slurmJob) configure(config string) {
	cgroups, children := false, false
	for line := range strings.Lines(config) {
		f := strings.Fields(line)
		if len(f) < 3 {
			continue
		}
		n, err := strconv.ParseUint(f[2], 10, 16)
		switch {
		case f[0] == "KillWait" && err == nil:
			s.killWait = time.Duration(n) * time.Second
		case f[0] == "OverTimeLimit" && err == nil:
			s.overTime = time.Duration(n) * time.Minute
		case f[0] == "OverTimeLimit":
			s.overTime = -1
		case f[0] == "ProctrackType":
			cgroups = f[2] == "proctrack/cgroup"
		case f[0] == "SignalChildrenProcesses":
			children = strings.EqualFold(f[2], "yes")
		}
	}
	s.tasksOnly = cgroups && !children
}

// slurmAdvice says how to get slots for np ranks, if the source of the host list is Slurm.
func slurmAdvice(source string, np int) string {
	if !strings.HasPrefix(source, "Slurm") {
		return ""
	}
	return ", or ask Slurm for --ntasks=" + strconv.Itoa(np)
}

// slurmEnding lists the job states in which Slurm kills processes after KillWait.
var slurmEnding = []string{"COMPLETING", "CANCELLED", "TIMEOUT", "PREEMPTED", "DEADLINE", "NODE_FAIL", "FAILED", "OUT_OF_MEMORY", "REQUEUED", "PENDING"}

// killsAt returns the time by which the ranks must have exited, given that gorun received a signal at the given
// time. If Slurm is already ending the job, its KillWait period counts from the signal. Otherwise the signal is
// only a warning, and the period counts from the job's time limit. killsAt returns the zero time if there is no
// deadline or it is unknown.
func (s *slurmJob) killsAt(ctx context.Context, signalled time.Time) time.Time {
	if s.killWait == 0 {
		return time.Time{}
	}
	state, end := "", s.end
	for line := range strings.Lines(s.scontrol(ctx, "--oneliner", "show", "job", s.id)) {
		// Arrays and heterogeneous jobs have a line for each member.
		if fields := strings.Fields(line); field(fields, "JobId") == s.id {
			state, end = field(fields, "JobState"), slurmTime(field(fields, "EndTime"))
		}
	}
	wait := lessMargin(s.killWait)
	switch limit := end.Add(s.overTime); {
	case slices.Contains(slurmEnding, state):
		return signalled.Add(wait)
	case s.overTime >= 0 && limit.After(signalled):
		return limit.Add(wait)
	}
	return time.Time{}
}

// field returns the value of the first NAME=VALUE with the given name.
func field(fields []string, name string) string {
	for _, f := range fields {
		if value, found := strings.CutPrefix(f, name+"="); found {
			return value
		}
	}
	return ""
}

// slurmTime parses Unix seconds or Slurm's default format. It returns the zero time for anything else.
func slurmTime(text string) time.Time {
	if seconds, err := strconv.ParseInt(text, 10, 64); err == nil {
		return time.Unix(seconds, 0)
	}
	t, _ := time.ParseInLocation("2006-01-02T15:04:05", text, time.Local) // "Unknown" where there is no limit
	return t
}
