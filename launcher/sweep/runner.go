package sweep

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/internal/display"
	"github.com/gorun-ml/gorun/launcher/internal/subjob"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	pollEvery        = 500 * time.Millisecond // interval for polling free slots and trial metrics
	growAfter        = 5 * time.Second        // a job that has run for less is not worth restarting with more ranks
	tellAfter        = 5 * time.Second        // delay before reporting a wait for hosts, since a cluster frees slots with a lag
	maxInterruptions = 5                      // interruptions after which a trial counts as failed
)

// A runner is a sweep's event loop. It starts a job for each trial that the search algorithm (see study) selects,
// and records the results.
type runner struct {
	Config
	study   *study
	state   *state
	screen  *display.Screen
	program string // the compiled program

	hosts         []Host
	jobs          map[*trial]*trialJob // running jobs
	ended         chan *trialJob
	saved         map[*trial]bool    // trials that may have checkpoints
	backoffs      map[string]backoff // keyed by host
	interruptions map[*trial]int     // number of jobs that ended without a result

	stuck   time.Time // since when no trial has been able to run; zero if one can
	trouble string    // why no trial can run
	told    bool      // the wait has been reported
	err     error     // ends the sweep once its jobs have exited
}

func (r *runner) loop(ctx context.Context, signals <-chan os.Signal) error {
	ticks := time.NewTicker(pollEvery)
	defer ticks.Stop()
	defer r.screen.Draw(nil)
	for {
		done := r.err != nil || r.fill(ctx, time.Now())
		if len(r.jobs) == 0 && (done || r.err != nil) {
			return r.err
		}
		r.show()
		select {
		case l := <-r.ended:
			delete(r.jobs, l.trial)
			r.settle(l, time.Now())
			r.tidy(ctx, r.study.keeps())
		case s := <-signals:
			r.signalled(s)
		case <-ticks.C:
		}
	}
}

// end ends the sweep with an error, and asks all jobs to checkpoint and exit. Only the first call has an effect.
func (r *runner) end(status int, format string, args ...any) {
	if r.err != nil {
		return
	}
	r.err = &words.Refusal{Status: status, Text: fmt.Sprintf(format, args...)}
	for _, l := range r.jobs {
		if !l.stopped {
			l.stop()
		}
	}
}

func (r *runner) signalled(s os.Signal) {
	if r.err != nil {
		for _, l := range r.jobs {
			l.stop()
		}
		return
	}
	status := control.StatusTemporary
	if s == os.Interrupt {
		status = 128 + int(syscall.SIGINT)
	}
	r.screen.Say("%s: trials will save a checkpoint after their current step and exit", words.Signal(s))
	r.end(status, "the sweep was stopped by %s; run the same command to resume", words.Signal(s))
}

// record writes an event to disk and then applies it to the study.
func (r *runner) record(e event) bool {
	if err := r.state.append(e); err != nil {
		r.end(control.StatusCheckpoint, "%v; fix that and run the same command to resume", err)
		return false
	}
	if err := r.study.apply(e); err != nil {
		panic(err) // the study itself proposed this event
	}
	return true
}

// fill starts jobs for as many trials as the free slots allow. It reports whether no trial is left waiting for a
// slot.
func (r *runner) fill(ctx context.Context, now time.Time) (done bool) {
	var err error
	if r.hosts, err = r.Hosts(ctx); err != nil {
		r.trouble = err.Error()
	}
	taken := slots{}
	for _, l := range r.jobs {
		for name, n := range l.slots {
			taken[name] += n
		}
	}
	free := vacant(r.hosts, taken, r.backoffs, now)
	var winners []slots
	var begun []*trialJob
	for !done && r.err == nil && (free.total() >= r.NP || len(r.jobs) == 0) {
		t := r.work()
		if done = t == nil; done || free.total() < r.NP {
			break
		}
		l := &trialJob{trial: t, slots: free.take(r.NP), Job: subjob.Job{Dir: filepath.Join(r.Dir, trialName(t))}, began: now, curve: curve{metric: r.Metric}}
		r.jobs[t], begun = l, append(begun, l)
		if t.rung > 0 {
			winners = append(winners, l.slots)
		}
	}
	if done || free.total() < r.NP {
		free.share(winners, r.MaxNP)
	}
	r.start(begun)
	switch {
	case r.err != nil:
	case done:
		r.grow(free, now)
	case len(r.jobs) == 0:
		r.wait(now)
	}
	return done
}

// work returns a trial that needs training and is not running, creating or promoting one if necessary. It returns
// nil if there is none.
func (r *runner) work() *trial {
	if at := slices.IndexFunc(r.study.trials, func(t *trial) bool { return t.due() && r.jobs[t] == nil }); at >= 0 {
		return r.study.trials[at]
	}
	e, ok := r.study.next()
	if !ok || !r.record(e) {
		return nil
	}
	return r.study.trials[e.Trial-1]
}

func (r *runner) start(legs []*trialJob) {
	for _, l := range legs {
		delete(r.jobs, l.trial) // added back once its process has started
	}
	for _, l := range legs {
		if r.err != nil {
			return
		}
		cmd := exec.Command(r.Gorun, r.command(l)...)
		cmd.Env = r.Environ
		if err := l.Start(cmd, func() { r.ended <- l }); err != nil {
			r.end(control.StatusCheckpoint, "starting trial %d: %v; fix that and run the same command to resume", l.trial.number, err)
			return
		}
		r.jobs[l.trial], r.saved[l.trial] = l, true
	}
}

// grow gives more ranks to a running trial that ASHA has promoted, if the free slots would at least double its
// ranks. It only stops the trial's job. The trial later resumes from its checkpoint with the additional slots.
func (r *runner) grow(free slots, now time.Time) {
	ranking := r.study.ranking()
	if slices.ContainsFunc(ranking, func(t *trial) bool { return r.jobs[t] != nil && r.jobs[t].stopped }) {
		return // the free slots are reserved for the trial that is already stopping
	}
	for _, t := range ranking {
		if l := r.jobs[t]; l != nil && now.Sub(l.began) >= growAfter && free.doubles(l.slots, r.MaxNP) {
			r.screen.Say("trial %d gets more ranks, because slots are free", t.number)
			l.stop()
			return
		}
	}
}

// wait is called while a trial is ready but no job is running and no host has enough free slots. It reports the
// delay, and ends the sweep with an error if it lasts too long.
func (r *runner) wait(now time.Time) {
	why := "no host has " + words.Plural(r.NP, "free slot")
	if r.trouble != "" {
		why = r.trouble
	}
	if r.stuck.IsZero() {
		r.stuck, r.told = now, false
	}
	if !r.told && now.Sub(r.stuck) >= tellAfter {
		r.told = true
		r.screen.Say("waiting for hosts: %s", why)
	}
	// If no host has ever worked, the host names are probably mistyped.
	untried := slices.ContainsFunc(r.hosts, func(h Host) bool { return r.backoffs[h.Name].losses == 0 })
	if now.Sub(r.stuck) >= r.Patience || !r.Shared && !untried && len(r.interruptions) == 0 && !r.study.measured() {
		r.end(control.StatusNoHost, "no trial can run: %s; run the same command to resume", why)
	}
}

// settle handles the exit of a trial's job. Depending on how the job ended, it records the trial's result, leaves
// the trial to be resumed, or ends the sweep.
func (r *runner) settle(l *trialJob, now time.Time) {
	l.follow()
	t, v := l.trial, l.Verdict()
	fate, e := judge(v, &l.curve, r.study.rungs[t.rung])
	e.Trial, e.Seconds = t.number, now.Sub(l.began).Round(time.Millisecond).Seconds()
	trained := fate != hostFailed || v.Steps > 0
	if trained {
		r.stuck, r.trouble = time.Time{}, ""
		for name := range l.slots {
			delete(r.backoffs, name)
		}
	}
	if l.stopped && e.Event != reached {
		return // any failure may have been caused by the stop signal
	}
	if trained && fate != decided {
		r.interruptions[t]++
	}
	if fate == hostFailed {
		r.trouble = e.Cause
		for name := range l.slots {
			r.backoffs[name] = r.backoffs[name].longer(now)
		}
	}
	switch {
	case fate == fatal:
		r.end(v.Status, "trial %d: %s", t.number, e.Cause)
	case fate != decided && r.interruptions[t] < maxInterruptions:
		r.screen.Say("trial %d will be resumed: %s", t.number, e.Cause)
	case r.record(e):
		r.judged(t)
	}
}

// judged is called once a trial's result has been recorded. It prints the result, and ends the sweep if the program
// does not report the metric or all trials fail in the same way.
func (r *runner) judged(t *trial) {
	if t.kind == kindSilent && !r.study.measured() {
		r.end(control.StatusUsage, "%s: trial %d %s", r.goal(), t.number, t.cause)
		return
	}
	r.printResult(t)
	if first := r.study.hopeless(); first != nil {
		r.end(1, "all trials fail in the same way: %s; see %s", first.cause, filepath.Join(r.Dir, trialName(first), subjob.LogName))
	}
}
