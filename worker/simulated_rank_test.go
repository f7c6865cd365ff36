package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/collective/transport/faulty"
	"github.com/gorun-ml/gorun/collective/transport/inproc"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
)

// simulatedRank is one incarnation of a rank in a simulated job. It holds the process, its connection to the
// launcher, and its status. The fields below p are guarded by the launcher's lock.
type simulatedRank struct {
	launcher *simulatedLauncher
	id       string
	slot     int
	number   uint64 // incarnation number, counted over all slots
	ctx      context.Context
	cancel   context.CancelCauseFunc
	fabric   *inproc.Fabric
	orders   chan control.Command
	model    *tally
	notes    *chronicle
	state    *State
	p        *process

	// The status as the launcher sees it.
	registered, gone, released bool
	since                      time.Time
	stranded, finished         uint64

	// The actual status.
	dead, cut, taken bool // cut: unreachable; taken: wrongly presumed dead
	ended            bool // the process has exited
	healed           chan struct{}
	mesh             transport.Mesh // the newest mesh
	hangs            time.Duration
	heard            rendezvous.Generation
	heardAt, toldAt  time.Time // when it received heard, and when it received a stop request
	applied          int       // steps in its state
	appliedIn        uint64    // the generation that applied the last of those steps
	spot             spot      // expected position, if the batch grows with the number of ranks
	drawn            map[string]uint64
}

var errKilledSeat = errors.New("killed")

func (d *simulatedLauncher) start(slot int) {
	d.started++
	d.left++
	s := &simulatedRank{
		launcher: d, id: fmt.Sprintf("%d.%d", slot, d.started), slot: slot, number: uint64(d.started),
		orders: make(chan control.Command, 1), notes: &chronicle{rate: new(float64)}, drawn: map[string]uint64{},
	}
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	s.model = newTally(d.started, s.compute)
	s.fabric = d.network.Fabric(s.id)
	delayed := faulty.Wrap(s.fabric, faulty.Plan{Seed: d.plan.seed<<8 + s.number, Delay: d.plan.frame, Window: d.plan.window})
	s.p = (&process{
		name: "simulated", job: line{s}, fabric: &noted{delayed, s}, elastic: true,
		self: rendezvous.Member{ID: s.id, Host: fmt.Sprintf("h%d", slot%d.plan.hosts), Addr: s.id, Slot: slot},
	}).start()
	d.slots[slot], d.incarnations[s.id] = s, s
	d.ranks.Go(func() {
		if s.number > uint64(d.plan.ranks) { // only replacements have a startup delay
			lapse(s.within("start", d.plan.startup), s.ctx.Done())
		}
		err := s.live()
		if e := s.p.close(context.Background()); err == nil {
			err = e
		}
		d.exited(s, err)
	})
}

// live runs the rank's training program.
func (s *simulatedRank) live() error {
	if s.launcher.plan.entry != viaTrain {
		return (&customLoop{simulatedRank: s}).run()
	}
	s.state = &State{
		Model: s.model, Optimizer: s.notes, Rate: Scaled(s.rate), Ramp: 3, BucketBytes: 8,
		Network: Network{Algorithm: s.launcher.plan.algorithm}, Split: s.launcher.plan.parts, SecondCopy: true,
		ShardOptimizer: s.launcher.plan.rule == mesh.ShardOptimizer, ShardParameters: s.launcher.plan.rule == mesh.ShardParameters,
	}
	return s.p.run(s.ctx, s.state, func(_ context.Context, session *Session) error {
		s.launcher.enters(s, session)
		sampler, read := s.launcher.plan.sampler, []Row{numbered{}.Row}
		if s.launcher.plan.reading > 0 {
			sampler.Data, sampler.Readers, read = numbered{s}, 3, nil
		}
		for step := range session.Steps(sampler) {
			if step.Again {
				continue
			}
			if session.ctx.Err() == nil { // otherwise Train rejects the step
				s.launcher.begins(s, session, step)
			}
			_, err := session.Train(step, read...)
			if session.StepsDone() > step.Number {
				s.launcher.applies(s, session, step)
			}
			if err != nil {
				return err
			}
		}
		return session.Err()
	})
}

// rate is the learning rate schedule. A rank calls it as it begins to apply a step.
func (s *simulatedRank) rate(step, _ int) float64 {
	if s.state.pending.summed && s.state.ShardOptimizer {
		s.launcher.commits(s, step)
	}
	return 1
}

// updates reports whether this rank updates any parameter.
func (s *simulatedRank) updates() bool {
	return slices.ContainsFunc(heldTensors(s.state), func(t Tensor) bool { return strings.HasPrefix(t.Name, "optimizer.") })
}

// numbered is Data in which each sample's value is its index. If rank is set, reading a sample takes time.
type numbered struct{ rank *simulatedRank }

func (d numbered) Len() int { return d.rank.launcher.plan.sampler.Samples }

func (d numbered) Row(sample int, x ...[]float32) error {
	if s := d.rank; s != nil {
		lapse(s.within("read", s.launcher.plan.reading), s.ctx.Done())
	}
	x[0][0] = float32(sample)
	return nil
}

// unexpected returns why the rank must not exit with err, or "" if it may. The caller must hold the launcher's
// lock.
func (s *simulatedRank) unexpected(err error) string {
	d := s.launcher
	switch {
	case s.dead:
		return ""
	case errors.Is(err, ErrFenced) && (s.taken || s.released): // a released rank may learn of a later generation first
		d.seen.fenced++
		return ""
	case errors.Is(err, ErrStopped) && d.stopping:
		d.seen.stopped++
		return ""
	case errors.Is(err, errTorn):
		d.seen.torn++
		return ""
	case s.cut && err != nil && !errors.Is(err, ErrReleased):
		return ""
	case errors.Is(err, ErrReleased):
		if s.taken && !s.heard.Planned && s.p.rank.Load() >= 0 { // otherwise it never had a rank to lose
			return "which was replaced: it must be told so"
		}
		d.seen.released++
		return map[bool]string{false: "though it was needed"}[s.released || d.gen.Done || s.taken]
	case err == nil:
		d.finishes(s)
		return map[bool]string{false: "before all had"}[d.gen.Done]
	}
	return "for no reason"
}

// within returns a random duration below most, which is the same in each replay of the schedule.
func (s *simulatedRank) within(what string, most time.Duration) time.Duration {
	s.launcher.mu.Lock()
	n := s.drawn[what]
	s.drawn[what]++
	s.launcher.mu.Unlock()
	return s.launcher.plan.draw(most, what, s.number, n)
}

// compute simulates the time taken by one part of the backward pass.
func (s *simulatedRank) compute() {
	d := s.within("compute", s.launcher.plan.compute)
	s.launcher.mu.Lock()
	d, s.hangs = d+s.hangs, 0
	s.launcher.mu.Unlock()
	lapse(d, s.ctx.Done())
}

// kill kills the rank as kill -9 would. The caller must hold the launcher's lock, as for the next three methods.
func (s *simulatedRank) kill() {
	if s.dead || s.gone && !s.taken {
		return
	}
	s.dead = true
	s.fabric.Kill()
	s.cancel(errKilledSeat)
}

// unplug breaks the connections of a live rank.
func (s *simulatedRank) unplug() {
	if m := s.mesh; m != nil && !s.dead && !s.gone {
		m.Close(fmt.Errorf("%w: a cable was pulled", transport.ErrLost))
	}
}

// cutOff blocks all messages between the rank and the launcher for the given time. If that exceeds the launcher's
// patience, the launcher presumes the rank dead.
func (s *simulatedRank) cutOff(length time.Duration) {
	s.cut, s.healed = true, make(chan struct{})
	d := s.launcher
	d.ranks.Go(func() {
		patience := d.plan.patience
		lapse(min(length, patience), nil)
		d.mu.Lock()
		if length > patience && !s.gone && d.training() {
			s.gone, s.taken, s.since = true, true, time.Now()
			d.seen.lost++
			d.decide()
		}
		d.mu.Unlock()
		lapse(length-patience, nil)
		close(s.healed)
	})
}

// order sends a command to the rank asynchronously.
func (s *simulatedRank) order(c control.Command) {
	s.launcher.ranks.Go(func() {
		lapse(s.within("order", s.launcher.plan.letter), nil)
		s.passes(context.Background())
		s.launcher.mu.Lock()
		s.toldAt = time.Now()
		s.launcher.mu.Unlock()
		select {
		case s.orders <- c:
		default:
		}
	})
}

// passes waits until messages can reach the launcher again, or until ctx is done. The caller must not hold the
// launcher's lock.
func (s *simulatedRank) passes(ctx context.Context) {
	s.launcher.mu.Lock()
	healed := s.healed
	s.launcher.mu.Unlock()
	if healed != nil {
		select {
		case <-healed:
		case <-ctx.Done():
		}
	}
}

// noted is a fabric that records its newest mesh.
type noted struct {
	transport.Fabric
	rank *simulatedRank
}

func (f *noted) Mesh(ctx context.Context, gen uint64, self int, peers []transport.Peer) (transport.Mesh, error) {
	m, err := f.Fabric.Mesh(ctx, gen, self, peers)
	if err != nil {
		return nil, err
	}
	f.rank.launcher.mu.Lock()
	defer f.rank.launcher.mu.Unlock()
	f.rank.mesh = m
	if w, ok := m.(transport.Window); ok {
		return calmWindow{w, calm{m}}, nil
	}
	return calm{m}, nil
}

// calm is a mesh that adds no delay to the quiet lane. That lane belongs to the monitor for mismatched collectives,
// which sends while holding a lock. Time does not advance in a synctest bubble while another goroutine waits for
// that lock, so a delayed frame would block forever.
type calm struct{ transport.Mesh }

func (m calm) Conn(peer, lane int) (transport.Conn, error) {
	c, err := m.Mesh.Conn(peer, lane)
	if held, ok := c.(interface{ Unwrap() transport.Conn }); ok && lane == transport.QuietLane {
		c = held.Unwrap()
	}
	return c, err
}

func (m calm) Done() <-chan struct{} { return m.Mesh.(interface{ Done() <-chan struct{} }).Done() }
func (m calm) Err() error            { return m.Mesh.(interface{ Err() error }).Err() }

// calmWindow is a calm mesh whose ranks can access each other's memory.
type calmWindow struct {
	transport.Window
	calm calm
}

func (m calmWindow) Conn(peer, lane int) (transport.Conn, error) { return m.calm.Conn(peer, lane) }
func (m calmWindow) Done() <-chan struct{}                       { return m.calm.Done() }
func (m calmWindow) Err() error                                  { return m.calm.Err() }

// line is a rank's connection to the launcher. Messages are delayed, may arrive twice, and arrive even if their
// sender has stopped waiting for the reply.
type line struct{ *simulatedRank }

func (l line) tell(ctx context.Context, handle func()) error {
	s, d := l.simulatedRank, l.launcher
	answered := make(chan struct{})
	arrive := sync.OnceFunc(func() { close(answered) })
	d.mu.Lock()
	sent := !s.dead
	d.mu.Unlock()
	if !sent {
		return errKilledSeat
	}
	copies := 1
	if s.within("copies", 10) == 0 {
		copies = 2
	}
	for range copies {
		d.ranks.Go(func() {
			lapse(s.within("letter", d.plan.letter), nil)
			s.passes(context.Background())
			d.mu.Lock()
			handle()
			d.mu.Unlock()
			lapse(s.within("answer", d.plan.letter), nil)
			arrive()
		})
	}
	select {
	case <-answered:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (l line) Register(ctx context.Context, _ rendezvous.Member) error {
	return l.tell(ctx, func() { l.launcher.register(l.simulatedRank) })
}

func (l line) Stranded(ctx context.Context, m control.Stranded) error {
	return l.tell(ctx, func() { l.launcher.strand(l.simulatedRank, m) })
}

func (l line) Finish(ctx context.Context, f control.Finish) error {
	return l.tell(ctx, func() { l.launcher.finish(l.simulatedRank, f) })
}

func (l line) Watch(ctx context.Context, after uint64) (rendezvous.Generation, error) {
	gen, err := l.launcher.store.Watch(ctx, after)
	if err != nil {
		return gen, err
	}
	lapse(l.within("watch", l.launcher.plan.letter), ctx.Done())
	l.passes(ctx)
	l.launcher.mu.Lock()
	defer l.launcher.mu.Unlock()
	if ctx.Err() != nil {
		return rendezvous.Generation{}, context.Cause(ctx)
	}
	if l.cut { // after being cut off, a rank reads the newest generation
		gen = l.launcher.store.Current()
	}
	l.heard, l.heardAt = gen, time.Now()
	return gen, nil
}

func (l line) Commands() <-chan control.Command            { return l.orders }
func (l line) Report(control.Report) error                 { return nil }
func (l line) Fail(context.Context, control.Failure) error { return nil }
func (l line) Saved(context.Context, control.Saved) error  { return nil }
func (l line) Say(context.Context, string) error           { return nil }
func (l line) Close() error                                { return nil }
