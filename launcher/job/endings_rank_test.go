package job

import (
	"container/heap"
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// modelRank is a process in TestEndings. It models the behavior of worker.Run that the job can observe.
type modelRank struct {
	actor
	host     string
	step     int              // step of the state that it holds
	covered  int              // last step that it saved or tried to save
	left     uint64           // newest generation whose session it has left
	stopping bool             // it has received a stop request
	failure  *control.Failure // reported on exit, after an emergency checkpoint
	errs     bool             // its program fails before the next step
	hangs    bool
	workDone bool // it completed its work after Run
}

var (
	stopFailure    = control.Failure{Kind: control.KindStopped, Detail: "was asked to stop", Status: control.StatusTemporary}
	programFailure = control.Failure{Kind: control.KindError, Detail: "a bug", Status: 1}
	diskFailure    = control.Failure{Kind: control.KindCheckpoint, Detail: "no space left", Status: control.StatusCheckpoint}
)

func (w *ending) start(a Start) {
	p := &modelRank{actor: actor{member: a.Member}, host: a.Place.Host}
	w.ranks[a.Member] = p
	if p.dead = w.hostGone && p.host == "b"; p.dead {
		return
	}
	w.send(p, Started{a.Member, 4711})
	w.after(1+w.r.IntN(int(w.startup.Milliseconds())), func() {
		if p.registered = !p.dead; p.registered {
			w.send(p, Registered{rendezvous.Member{ID: p.member, Host: p.host, Addr: "a:" + p.member}})
			if p.stopping = w.job.phase == stopping; p.stopping || len(w.gens) > 0 && w.current().Done {
				w.leave(p, stopFailure)
			}
		}
	})
}

// send delivers a rank's message after a random delay, preserving order.
func (w *ending) send(p *modelRank, e Event) {
	if at := w.now.Add(time.Duration(w.r.IntN(20)) * time.Millisecond); at.After(p.free) {
		p.free = at
	}
	w.seq++
	heap.Push(&w.queue, entry{p.free, w.seq, func() { w.tell(e) }})
}

func (w *ending) exit(p *modelRank, how Ending) {
	if !p.dead {
		p.dead = true
		w.note("%s exits with %d at step %d", p.member, how.Status, p.step)
		w.send(p, Exited{p.member, how})
		w.send(p, Drained{Member: p.member})
		w.wake()
	}
}

// watch sends heartbeats and checks for stalled ranks once per second.
func (w *ending) watch(stalls *Stalls) {
	for _, p := range w.live() {
		pulse := control.Pulse{Member: p.member, Generation: p.knows, Doing: control.Saves}
		if _, together := w.session(w.current()); !together {
			pulse.Doing, pulse.ForMS = control.Waits, float64(w.now.Sub(w.hungAt).Milliseconds())
		}
		if !p.hangs || w.now.Equal(w.hungAt) {
			stalls.Hear(pulse, w.now)
		}
	}
	for _, e := range stalls.Find(w.job, w.now) {
		w.tell(e)
	}
	w.after(1000, func() { w.watch(stalls) })
}

func (w *ending) current() rendezvous.Generation { return w.gens[len(w.gens)-1] }

// leave makes a rank exit with a failure, after an emergency checkpoint if it has unsaved steps.
func (w *ending) leave(p *modelRank, f control.Failure) {
	if p.dead || p.hangs {
		return
	}
	p.left = p.knows
	if p.failure == nil {
		p.failure = &f
	}
	if p.step != p.covered {
		w.send(p, Stranded{Stranded: control.Stranded{Member: p.member, Generation: p.knows, Unsaved: p.step}})
		w.wake()
		return
	}
	w.quit(p)
}

func (w *ending) quit(p *modelRank) {
	if w.lastHolder(p) {
		w.fail("%s has to exit, and alone holds step %d; step %d is saved", p.member, p.step, w.saved)
	}
	f := *p.failure
	f.Member, f.Step = p.member, p.step
	w.send(p, Failed{f})
	w.exit(p, Ending{Status: f.Status})
}

// hearStop makes a rank stop after its next step, or sooner if the step takes too long.
func (w *ending) hearStop(p *modelRank) {
	if p.dead || p.stopping || p.hangs {
		return
	}
	p.stopping = true
	if !p.registered || p.knows == 0 || p.left == p.knows && p.failure == nil || !has(w.gens[p.knows-1], p) {
		w.leave(p, stopFailure)
		return
	}
	if p.step != p.covered {
		w.send(p, Saved{control.Saved{Generation: p.knows, Step: p.step, Pending: p.member}})
	}
	w.interrupt(p)
}

func (w *ending) interrupt(p *modelRank) {
	w.after(2500, func() {
		switch g := w.gens[p.knows-1]; {
		case p.dead || p.failure != nil:
		case g.Emergency && p.left < g.ID, w.busy == p.knows && w.writing:
			w.interrupt(p)
		default:
			w.leave(p, stopFailure)
		}
	})
}

func (w *ending) learn(p *modelRank, g rendezvous.Generation) {
	if p.dead || p.hangs || !p.registered || g.ID <= p.knows {
		return
	}
	was := p.knows > 0 && has(w.gens[p.knows-1], p)
	p.knows = g.ID
	switch {
	case g.Done && has(g, p):
		w.after(w.r.IntN(2)*w.r.IntN(30*60*1000), func() {
			p.workDone = !p.dead
			w.exit(p, well)
		})
	case !has(g, p) && p.failure != nil:
		w.quit(p)
	case g.Done, was && !has(g, p):
		w.exit(p, well)
	case !has(g, p):
	case g.Emergency:
		w.proceed()
	case p.failure != nil:
		w.leave(p, *p.failure)
	default:
		w.proceed()
	}
}

// wake makes the ranks notice that a peer has left their session.
func (w *ending) wake() {
	if len(w.gens) == 0 {
		return
	}
	g := w.current()
	broken := slices.ContainsFunc(g.Members, func(m rendezvous.Member) bool { return w.ranks[m.ID].dead || w.ranks[m.ID].left == g.ID })
	for _, p := range w.live() {
		if broken && !g.Done && has(g, p) && p.knows == g.ID && p.left < g.ID {
			p.left = g.ID
			if p.stopping || p.failure != nil {
				w.after(w.r.IntN(20), func() {
					if p.knows == g.ID {
						w.leave(p, stopFailure)
					}
				})
			}
		}
	}
}

// session returns the ranks of g if all of them are in its session.
func (w *ending) session(g rendezvous.Generation) (all []*modelRank, ok bool) {
	for _, m := range g.Members {
		p := w.ranks[m.ID]
		if p.dead || p.hangs || p.knows != g.ID || p.left == g.ID {
			return nil, false
		}
		all = append(all, p)
	}
	return all, true
}

// proceed synchronizes the current generation's state and starts its next step or save.
func (w *ending) proceed() {
	g := w.current()
	all, ok := w.session(g)
	if !ok || w.busy == g.ID {
		return
	}
	step := slices.MaxFunc(all, func(a, b *modelRank) int { return a.step - b.step }).step
	for _, p := range all {
		p.step = step
		if step <= w.saved {
			p.step, p.covered = w.saved, w.saved
		}
	}
	w.steps, w.busy, w.writing = all[0].step, g.ID, false
	each := func(do func(p *modelRank)) {
		for _, p := range all {
			do(p)
		}
	}
	switch {
	case w.refused:
		each(func(p *modelRank) { w.leave(p, diskFailure) })
	case g.Emergency:
		w.save(g, func() {
			each(func(p *modelRank) {
				p.left = g.ID
				if p.failure != nil || p.stopping {
					w.leave(p, stopFailure)
				}
			})
		})
	case w.steps == w.target:
		w.save(g, func() {
			each(func(p *modelRank) {
				switch {
				case w.errFrom >= 0:
					w.leave(p, programFailure)
				case w.saved < w.target:
					w.leave(p, diskFailure)
				default:
					w.send(p, Finished{control.Finish{Member: p.member, Generation: g.ID, Step: w.steps}})
				}
			})
		})
	default:
		w.train(g)
	}
}

func (w *ending) train(g rendezvous.Generation) {
	took := 1 + w.r.IntN(50) + int(w.pause.Milliseconds())
	w.pause = 0
	w.after(took, func() {
		all, ok := w.session(g)
		for _, p := range all {
			if p.errs || w.errFrom >= 0 && w.steps >= w.errFrom {
				w.leave(p, programFailure)
				ok = false
			}
		}
		if !ok {
			return
		}
		w.steps++
		for _, p := range all {
			p.step = w.steps
			w.send(p, Reported{control.Report{Member: p.member, Generation: g.ID, Size: len(all), Step: w.steps}})
		}
		if !slices.ContainsFunc(all, func(p *modelRank) bool { return p.stopping }) {
			w.busy = 0
			w.proceed()
			return
		}
		w.save(g, func() {
			for _, p := range all {
				w.leave(p, stopFailure)
			}
		})
	})
}

// save writes a checkpoint that the ranks of g wait for, and calls then unless one of them is lost.
func (w *ending) save(g rendezvous.Generation, then func()) {
	w.writing = true
	var write func(files int)
	write = func(files int) {
		all, ok := w.session(g)
		if !ok || w.current().ID != g.ID {
			return
		}
		report := control.Saved{Generation: g.ID, Step: all[0].step}
		if files > 0 {
			report.Pending = all[0].member
			w.send(all[0], Saved{report})
			w.after(w.r.IntN(100)+min(w.files-1, 1)*60_000, func() { write(files - 1) })
			return
		}
		switch {
		case report.Step == w.saved:
		case w.full:
			report.Error = diskFailure.Detail
			w.tell(Saved{report}) // the rank waits for the response
		default:
			w.saved, report.Path = report.Step, fmt.Sprint("step-", report.Step)
			w.note("step %d is saved", w.saved)
			w.tell(Saved{report})
		}
		for _, p := range all {
			p.covered = p.step
		}
		w.writing = false
		then()
	}
	write(w.files)
}
