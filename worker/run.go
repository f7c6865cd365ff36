package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/awake"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/seat"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/device"
)

// Bounds on waiting for others.
const (
	meshTimeout   = 30 * time.Second // for the ranks of a committed generation to connect
	rejoinTimeout = 2 * time.Minute  // for the next generation, after a loss
	plannedLook   = time.Second      // between two looks at whether the step before a planned one can end
	deathNews     = time.Second      // for a death to be known that explains a loss
	hearsayNews   = deathNews / 2    // for who has seen the loss to speak first
	endNews       = 10 * time.Second // for the other ranks to finish, before this one begins a planned generation
)

// errSuperseded ends a session whose generation is no longer the current one.
var errSuperseded = errors.New("the next generation has begun")

// errPlanned ends a session after a step that all of its ranks have completed.
var errPlanned = fmt.Errorf("the job changes its size: %w", errSuperseded)

// ErrReleased means that the job has become smaller and goes on without this process: the
// training function should return it, and the process ends well.
var ErrReleased = errors.New("this rank is needed no more")

// ErrFenced means that the job went on without this process, which must not go on either.
var ErrFenced = errors.New("this rank was replaced while it did not answer")

// Run joins the job and calls train once a generation until it returns without error on
// every rank:
//
//	register → generation → mesh → newest state to all → train → finish
//	              ↑______________ a rank was lost ________|
//
// Where no launcher started this process, it is a job of one rank. A nil st is an empty
// State.
func Run(ctx context.Context, st *State, train func(ctx context.Context, s *Session) error) error {
	p, ok := ctx.Value(processKey{}).(*process)
	if ok {
		return p.run(ctx, st, train)
	}
	var err error
	if at, ok := seat.Of(ctx); ok {
		p = (&process{name: at.Name, mark: at.Name, job: at.Job, fabric: at.Fabric, self: at.Self, saves: at.Saves, elastic: true}).start()
	} else if p, err = fromEnvironment(ctx); err != nil {
		return err
	}
	err = p.run(ctx, st, train)
	return errors.Join(err, p.close(ctx))
}

// watchResult is what a watch for the next generation came back with.
type watchResult struct {
	gen rendezvous.Generation
	err error
}

func (p *process) run(ctx context.Context, st *State, train func(context.Context, *Session) error) (err error) {
	if st == nil {
		st = &State{}
	}
	if err := cmp.Or(p.checkForeign(st), st.prepare()); err != nil {
		return err
	}
	if err := p.connect(st.Network); err != nil {
		return err
	}
	if err := p.equip(st); err != nil {
		return err
	}
	p.buckets = &bucketPool{memory: p.fabric}
	defer func() {
		if e := errors.Join(p.unequip(st), p.buckets.close()); err == nil {
			err = e
		}
	}()
	defer p.prefault(st)()
	if err := p.job.Register(ctx, p.self); err != nil {
		return fmt.Errorf("joining the job: %w", err)
	}
	gen, err := p.await(ctx, 0)
	member, last := false, uint64(0) // the newest generation that this process was in
	for {
		if err != nil {
			return fmt.Errorf("waiting for generation %d: %w", gen.ID+1, err)
		}
		rank := slices.IndexFunc(gen.Members, func(m rendezvous.Member) bool { return m.ID == p.self.ID })
		switch {
		case rank < 0 && member && (gen.Planned || gen.Done && gen.ID == last+1): // or all finished before its first step
			return ErrReleased
		case rank < 0 && member:
			return ErrFenced
		case gen.Done && rank < 0:
			return ErrReleased // a spare: what follows Run is not for it
		case gen.Done:
			return nil
		case rank < 0:
			gen, err = p.await(ctx, gen.ID)
			continue
		}
		if !member && p.share {
			runtime.GOMAXPROCS(processors(p.cores, onHost(gen.Members, p.self.Host)))
		}
		member, last = true, gen.ID
		if gen, err = p.generation(ctx, gen, rank, st, train); err != nil {
			return err
		}
	}
}

// prefault gives a joining process the pages of its state and gradients while it waits for the
// others. What it returns ends that.
func (p *process) prefault(st *State) (end func()) {
	if st.Model == nil || st.placement != nil {
		return func() {}
	}
	var state [][]byte
	for _, t := range st.all {
		state = append(state, t.Data.Bytes)
	}
	over := make(chan struct{})
	p.buckets.reserve(bucketBytes(st), over)
	var there sync.WaitGroup
	there.Go(func() { prefault(state, over) })
	return func() {
		close(over)
		there.Wait()
	}
}

// await is Watch for a process that is in no generation: a stop ends it at once.
func (p *process) await(ctx context.Context, after uint64) (rendezvous.Generation, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-p.stopped:
			cancel(ErrStopped)
		case <-ctx.Done():
		}
	}()
	return p.job.Watch(ctx, after)
}

// generation lives through one generation and returns the one that follows it. An error
// ends this rank.
func (p *process) generation(ctx context.Context, gen rendezvous.Generation, rank int, st *State, train func(context.Context, *Session) error) (rendezvous.Generation, error) {
	p.rank.Store(int64(rank))
	p.gen.Store(gen.ID)
	p.recorder.enter(p, gen, rank)
	session, end := context.WithCancelCause(ctx)
	next := make(chan watchResult, 1)
	planned, over := make(chan struct{}), make(chan struct{})
	var following rendezvous.Generation // once planned is closed
	go func() {
		g, err := p.job.Watch(session, gen.ID)
		if err == nil && g.Planned && g.ID == gen.ID+1 {
			following = g
			close(planned)
			p.unlessHeldUp(session, over)
		}
		next <- watchResult{g, err}
		if err == nil {
			err = errSuperseded
		}
		end(err)
	}()
	err := p.session(session, gen, rank, st, train, planned, &following)
	close(over)
	if err != nil && !(p.elastic && !p.fixed && lost(err)) {
		end(err)
		<-next
		return gen, err
	}
	// Finished or lost: what comes next is not this rank's to decide.
	if err == nil {
		w := <-next
		if following.Done { // the generation between never began
			w.gen = following
		}
		return w.gen, w.err
	}
	p.doing.stay(waits) // whoever is late for the next generation is waited for since now
	// Who has seen it speaks before who was told, and says more.
	peer, explained := broken(err, gen.Members), deathNews
	if peer == "" {
		explained += hearsayNews
	}
	var again restartError
	if errors.As(err, &again) {
		explained = 0 // it takes no death to explain this
	}
	unexplained := time.NewTimer(explained)
	defer unexplained.Stop()
	within := rejoinTimeout + p.patience
	tooLate := make(chan struct{})
	late := awake.AfterFunc(within, func() { close(tooLate) })
	defer late.Stop()
	stopped := p.stopped
	if errors.Is(err, errPlanned) {
		stopped = nil // the next generation is known, and stops with a checkpoint
	}
	for {
		select {
		case w := <-next:
			if w.err != nil {
				w.err = fmt.Errorf("%w, after: %w", w.err, err)
			}
			return w.gen, w.err
		case <-stopped:
			end(ErrStopped)
			<-next
			return gen, fmt.Errorf("%w, after: %w", ErrStopped, err)
		case <-unexplained.C:
			// Nobody has died: it takes this rank's word to connect anew.
			p.job.Stranded(session, control.Stranded{Member: p.self.ID, Generation: gen.ID, Detail: err.Error(), Why: again.why, Peer: peer, Damaged: damaged(err, p.self.ID, gen.Members)})
		case <-tooLate:
			end(err)
			<-next
			return gen, fmt.Errorf("no new generation within %v after: %w", within, err)
		}
	}
}

// unlessHeldUp returns when the step under way is over, after which a planned generation begins:
// it may take as long as it takes. A rank that it waits for may hang, and not be part of that
// generation, so that nobody else looks after it.
func (p *process) unlessHeldUp(ctx context.Context, over <-chan struct{}) {
	look := time.NewTicker(plannedLook)
	defer look.Stop()
	for {
		select {
		case <-over:
			return
		case <-ctx.Done():
			return
		case <-look.C:
			if what, since := p.doing.get(); p.stall > 0 && what == control.Waits && since >= control.StallWorks*p.stall {
				return
			}
		}
	}
}

// session is the straight walk through one generation. Its mesh stays up, serving peers
// that are behind, until the generation ends.
func (p *process) session(ctx context.Context, gen rendezvous.Generation, rank int, st *State, train func(context.Context, *Session) error, planned <-chan struct{}, next *rendezvous.Generation) error {
	peers := make([]transport.Peer, len(gen.Members))
	for r, m := range gen.Members {
		peers[r] = transport.Peer{Rank: r, ID: m.ID, Host: m.Host, Addr: m.Addr}
	}
	// The mesh lives under its context; the bound is for connecting only.
	connected, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	bound := awake.AfterFunc(meshTimeout, func() {
		giveUp(fmt.Errorf("not all ranks connected within %v: %w", meshTimeout, transport.ErrLost))
	})
	p.doing.stay(waits)
	mesh, err := p.fabric.Mesh(connected, gen.ID, rank, peers)
	bound.Stop()
	if err != nil {
		return fmt.Errorf("connecting to the ranks of generation %d: %w", gen.ID, err)
	}
	if err := p.network.satisfied(mesh, gen.Members, rank); err != nil {
		mesh.Close(err)
		return err
	}
	w := world(gen)
	links, err := p.costs(mesh, w, gen, rank)
	if err != nil {
		mesh.Close(err)
		return err
	}
	comm := collective.New(mesh, w, rank, collective.Options{Lanes: lanes, Algorithm: p.network.Algorithm, Links: &links})
	s := &Session{p: p, ctx: ctx, planned: planned, next: next, gen: gen, rank: rank, size: len(peers), mesh: mesh, comm: comm, links: links, st: st}
	if r := apart(mesh, gen.Members, rank); r >= 0 && p.network.Transport == TransportAuto {
		s.Log("warning: ranks %d and %d can't share memory (%s): they use tcp", rank, r, whyApart(mesh))
	}
	if m, ok := st.Model.(Interruptible); ok {
		m.EndBy(s.superseded)
		defer m.EndBy(nil)
	}
	p.recorder.begin(comm)
	err = s.live(train)
	p.recorder.end()
	cause := err
	if agreed(err) {
		cause = nil
	}
	s.endSaving(err)
	if s.abreast {
		p.doing.set(waits)
		if s.handOver() == nil && comm.Barrier() == nil {
			cause = err // which overtakes nothing now: ranks that give up keep their connections
		}
	}
	mesh.Close(cause) // a peer that waits for this rank learns why it gave up
	// What lives on a device comes back, or this rank can't go on.
	closed := errors.Join(s.stepper.leave(), comm.Close(), s.stepper.free(), st.placement.back())
	if device.Gone(err) {
		return err // the rest is its echo
	}
	return errors.Join(err, closed)
}

// superseded is an error once another generation has ended this one, whose steps can't be summed any more.
func (s *Session) superseded() error {
	if s.size > 1 && s.ctx.Err() != nil && errors.Is(context.Cause(s.ctx), errSuperseded) {
		return errSuperseded
	}
	return nil
}

// live synchronises, trains and finishes.
func (s *Session) live(train func(context.Context, *Session) error) (err error) {
	err = errPanicked // until it returns
	defer func() { s.recordFailure(err) }()
	s.st.rollBack()
	if err := s.fit(); err != nil {
		return s.fail(err)
	}
	if err := s.watchLinks(); err != nil {
		return s.fail(err)
	}
	if err := synchronise(s.comm, s.st, s.st.layout()+s.p.common(), s.first); err != nil {
		return s.fail(err)
	}
	s.p.at.Store(int64(s.st.step))
	s.resumes, s.st.after.led = s.st.after.stage, s.rank == 0
	s.ownBill.open(&s.p.doing.past)
	if s.st.Foreign != nil {
		if err := s.beginSaving(); err != nil {
			return s.fail(err)
		}
	}
	s.p.doing.set(works)
	defer s.release() // also after a panic
	err = train(s.ctx, s)
	s.release()
	if s.err != nil {
		err = s.err // what train made of it may hide the cause
	}
	if err = cmp.Or(err, s.checkHeld()); err != nil {
		return s.fail(err)
	}
	return s.finish()
}

// first begins the trajectory: from the newest good checkpoint where the job resumes, from the
// newest of its own where all ranks were lost, else from the values that the model was built
// with.
func (s *Session) first() error {
	c := s.p.saves
	if c.Dir == "" {
		return nil
	}
	if err := s.p.openArchive(); err != nil {
		return err
	}
	s.st.lineage = s.p.mark
	s.p.archive.Sweep(s.ctx) // nobody writes yet, unless others have begun before
	if !c.Resume && s.gen.ID == 1 {
		return s.p.archive.Check(s.ctx)
	}
	found, err := s.p.newest(s.ctx, s.gen.ID == 1)
	for _, why := range found.Skipped {
		s.Log("warning: skipped a checkpoint: %v", why)
	}
	if errors.Is(err, checkpoint.ErrNone) {
		if s.gen.ID == 1 { // a mistyped folder must not pass for a resumed job
			s.Log("no checkpoint in %s yet: starting from the beginning", c.Dir)
		}
		return nil
	}
	if err != nil {
		return err
	}
	meta, tensors, path := found.Meta, found.Tensors, found.Path
	if err := s.st.checkBase(meta); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if s.st.kept, tensors, err = keptIn(meta, tensors); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if err := s.st.restore(tensors); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	s.st.step, s.st.torn = meta.Step, false
	if err := s.st.restoreAftermath(meta); err != nil {
		return fmt.Errorf("%s: what followed its step: %w", path, err)
	}
	if meta.Step > 0 && s.st.Model != nil {
		b := Sampler{Seed: meta.Seed}
		b.Samples, _ = strconv.Atoi(meta.Extra["samples"])
		b.Batch, _ = strconv.Atoi(meta.Extra["batch"])
		b.ScaleBatch = meta.Extra["scale_batch"] == "true"
		s.st.batches = &b
		s.st.world, _ = strconv.Atoi(meta.Extra["world"])
		if s.st.position, err = positionOf(meta, s.st.world); err != nil {
			return fmt.Errorf("%s: where in its epoch it was saved: %w", path, err)
		}
	}
	if s.st.Wire == kernels.Float16 {
		if s.st.scaling, err = scalingOf(meta); err != nil {
			return fmt.Errorf("%s: what its gradients were multiplied by: %w", path, err)
		}
	}
	s.st.lineage = cmp.Or(meta.Lineage, meta.Run)
	among, run := "", s.p.shared(s.st.lineage)
	if run != "" {
		among = ", of run " + run + "; there are others, which gorun checkpoints lists"
	}
	s.Log("resumed from %s: %d steps done%s", path, meta.Step, among)
	s.p.job.Saved(s.ctx, control.Saved{Generation: s.gen.ID, Step: meta.Step, Path: path, Resumed: true, Run: s.st.lineage}) // a lost word costs a hint in the verdict
	return nil
}

// finish makes the end durable, tells the job, and keeps serving until every rank's finish
// is committed or a new generation needs this rank's state.
func (s *Session) finish() error {
	s.p.doing.set(saves)
	if err := s.saveEnd(); err != nil {
		return s.fail(err)
	}
	s.p.doing.set(waits)
	odd := s.comm.Leave()
	f := control.Finish{Member: s.p.self.ID, Rank: s.rank, Generation: s.gen.ID, Step: s.st.step}
	if s.rank == 0 {
		f.Summary, f.Values, f.Bundle = s.summary, s.finalValues(), s.bundle
	}
	// The end of the job may overtake the answer.
	if err := s.p.job.Finish(s.ctx, f); err != nil && !errors.Is(context.Cause(s.ctx), errSuperseded) {
		return s.fail(fmt.Errorf("saying that this rank has finished: %w", err))
	}
	select {
	case <-s.ctx.Done(): // the watch of generation ends it; its own wait is bounded by the launcher's life
	case <-odd:
		return s.fail(s.comm.Err())
	case <-s.planned:
		if s.over() {
			return nil
		}
		return s.fail(errPlanned)
	case <-s.p.stopped:
		return s.fail(ErrStopped)
	}
	if cause := context.Cause(s.ctx); !errors.Is(cause, errSuperseded) {
		return cause
	}
	return nil
}

// over waits for the job's word on a planned generation that was to begin after a step that
// never comes. Where all ranks finish, it says that the job is done.
func (s *Session) over() bool {
	ctx, cancel := context.WithTimeout(s.ctx, endNews)
	defer cancel()
	if s.p.fixed { // it can't begin that generation, however long the others take
		ctx = s.ctx
	}
	g, err := s.p.job.Watch(ctx, s.next.ID)
	if err != nil || !g.Done {
		return false
	}
	*s.next = g
	return true
}

// world numbers the hosts of a generation in order of their first rank.
func world(gen rendezvous.Generation) topology.World {
	var w topology.World
	var hosts []string
	for _, m := range gen.Members {
		h := slices.Index(hosts, m.Host)
		if h < 0 {
			h = len(hosts)
			hosts = append(hosts, m.Host)
		}
		w.Hosts = append(w.Hosts, h)
	}
	return w
}
