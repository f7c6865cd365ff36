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
	lookEvery  = 500 * time.Millisecond // at the hosts' slots, and at what trials have measured
	growAfter  = 5 * time.Second        // a shorter leg isn't worth a new start with more ranks
	tellAfter  = 5 * time.Second        // of waiting for hosts: a cluster takes a moment to free a job's slots
	mostBreaks = 5                      // of a trial that trains, before it counts as failed
)

// runner is the loop that acts on what a study decides.
type runner struct {
	Config
	study   *study
	state   *state
	screen  *display.Screen
	program string // as built

	hosts  []Host
	legs   map[*trial]*leg // that run
	ended  chan *leg
	saved  map[*trial]bool // trials that may have checkpoints
	rests  map[string]rest // by host
	breaks map[*trial]int  // how often a leg has ended without a result

	stuck   time.Time // since when nothing could train; zero while something can
	trouble string    // why
	told    bool      // that it waits
	err     error     // that ends the sweep, once its legs have ended
}

func (r *runner) loop(ctx context.Context, signals <-chan os.Signal) error {
	ticks := time.NewTicker(lookEvery)
	defer ticks.Stop()
	defer r.screen.Draw(nil)
	for {
		done := r.err != nil || r.fill(ctx, time.Now())
		if len(r.legs) == 0 && (done || r.err != nil) {
			return r.err
		}
		r.show()
		select {
		case l := <-r.ended:
			delete(r.legs, l.trial)
			r.settle(l, time.Now())
			r.tidy(ctx, r.study.keeps())
		case s := <-signals:
			r.signalled(s)
		case <-ticks.C:
		}
	}
}

// end has all legs save and end. The first cause counts.
func (r *runner) end(status int, format string, args ...any) {
	if r.err != nil {
		return
	}
	r.err = &words.Refusal{Status: status, Text: fmt.Sprintf(format, args...)}
	for _, l := range r.legs {
		if !l.stopped {
			l.stop()
		}
	}
}

func (r *runner) signalled(s os.Signal) {
	if r.err != nil {
		for _, l := range r.legs {
			l.stop()
		}
		return
	}
	status := control.StatusTemporary
	if s == os.Interrupt {
		status = 128 + int(syscall.SIGINT)
	}
	r.screen.Say("%s: trials save a checkpoint after their step and end", words.Signal(s))
	r.end(status, "the sweep was stopped by %s: the same command goes on", words.Signal(s))
}

// record makes an event durable, and then part of the study.
func (r *runner) record(e event) bool {
	if err := r.state.append(e); err != nil {
		r.end(control.StatusCheckpoint, "%v: mend that, and the same command goes on", err)
		return false
	}
	if err := r.study.apply(e); err != nil {
		panic(err) // the study has asked for it
	}
	return true
}

// fill gives work to the free slots. It reports whether there is none left that isn't under way.
func (r *runner) fill(ctx context.Context, now time.Time) (done bool) {
	var err error
	if r.hosts, err = r.Hosts(ctx); err != nil {
		r.trouble = err.Error()
	}
	taken := slots{}
	for _, l := range r.legs {
		for name, n := range l.slots {
			taken[name] += n
		}
	}
	free := vacant(r.hosts, taken, r.rests, now)
	var winners []slots
	var begun []*leg
	for !done && r.err == nil && (free.total() >= r.NP || len(r.legs) == 0) {
		t := r.work()
		if done = t == nil; done || free.total() < r.NP {
			break
		}
		l := &leg{trial: t, slots: free.take(r.NP), Job: subjob.Job{Dir: filepath.Join(r.Dir, trialName(t))}, began: now, curve: curve{metric: r.Metric}}
		r.legs[t], begun = l, append(begun, l)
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
	case len(r.legs) == 0:
		r.wait(now)
	}
	return done
}

// work is a trial that has training to do and doesn't run; nil for none.
func (r *runner) work() *trial {
	if at := slices.IndexFunc(r.study.trials, func(t *trial) bool { return t.due() && r.legs[t] == nil }); at >= 0 {
		return r.study.trials[at]
	}
	e, ok := r.study.next()
	if !ok || !r.record(e) {
		return nil
	}
	return r.study.trials[e.Trial-1]
}

func (r *runner) start(legs []*leg) {
	for _, l := range legs {
		delete(r.legs, l.trial) // until it has a process
	}
	for _, l := range legs {
		if r.err != nil {
			return
		}
		cmd := exec.Command(r.Gorun, r.command(l)...)
		cmd.Env = r.Environ
		if err := l.Start(cmd, func() { r.ended <- l }); err != nil {
			r.end(control.StatusCheckpoint, "starting trial %d: %v: mend that, and the same command goes on", l.trial.number, err)
			return
		}
		r.legs[l.trial], r.saved[l.trial] = l, true
	}
}

// grow stops a promoted trial whose ranks can be doubled. It resumes from its checkpoint with the free slots.
func (r *runner) grow(free slots, now time.Time) {
	ranking := r.study.ranking()
	if slices.ContainsFunc(ranking, func(t *trial) bool { return r.legs[t] != nil && r.legs[t].stopped }) {
		return // the slots are meant for that one
	}
	for _, t := range ranking {
		if l := r.legs[t]; l != nil && now.Sub(l.began) >= growAfter && free.doubles(l.slots, r.MaxNP) {
			r.screen.Say("trial %d gets more ranks, because slots are free", t.number)
			l.stop()
			return
		}
	}
}

// wait bounds the time in which there is work, and no slot for it.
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
	// Hosts of which none has ever worked are likely to be mistyped.
	untried := slices.ContainsFunc(r.hosts, func(h Host) bool { return r.rests[h.Name].losses == 0 })
	if now.Sub(r.stuck) >= r.Patience || !r.Shared && !untried && len(r.breaks) == 0 && !r.study.measured() {
		r.end(control.StatusNoHost, "no trial can run: %s; the same command goes on", why)
	}
}

// settle takes in the end of a leg.
func (r *runner) settle(l *leg, now time.Time) {
	l.follow()
	t, v := l.trial, l.Verdict()
	fate, e := judge(v, &l.curve, r.study.rungs[t.rung])
	e.Trial, e.Seconds = t.number, now.Sub(l.began).Round(time.Millisecond).Seconds()
	trained := fate != homeless || v.Steps > 0
	if trained {
		r.stuck, r.trouble = time.Time{}, ""
		for name := range l.slots {
			delete(r.rests, name)
		}
	}
	if l.stopped && e.Event != reached {
		return // whatever it has ended with may be the signal's doing
	}
	if trained && fate != decided {
		r.breaks[t]++
	}
	if fate == homeless {
		r.trouble = e.Cause
		for name := range l.slots {
			r.rests[name] = r.rests[name].longer(now)
		}
	}
	switch {
	case fate == fatal:
		r.end(v.Status, "trial %d: %s", t.number, e.Cause)
	case fate != decided && r.breaks[t] < mostBreaks:
		r.screen.Say("trial %d will go on: %s", t.number, e.Cause)
	case r.record(e):
		r.judged(t)
	}
}

// judged tells of a trial's result, and ends a sweep that can't come to any.
func (r *runner) judged(t *trial) {
	if t.kind == kindSilent && !r.study.measured() {
		r.end(control.StatusUsage, "%s: trial %d %s", r.goal(), t.number, t.cause)
		return
	}
	r.tell(t)
	if first := r.study.hopeless(); first != nil {
		r.end(1, "all trials fail alike: %s; see %s", first.cause, filepath.Join(r.Dir, trialName(first), subjob.LogName))
	}
}
