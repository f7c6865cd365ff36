package checkpoint

import (
	"context"
	"errors"
	"sync"
	"time"
)

// Saver writes one rank's part of checkpoints while training goes on. Save copies the shard;
// one goroutine puts it. Once all ranks have, rank 0's goroutine publishes:
//
//	every rank   Save ─copy─► put ─► Taken
//	rank 0                             └─► Publish ─► check the generation ─► manifest ─► Retain
//
// There is room for one shard: who wants to save while Busy does so later. So a slow disk
// costs checkpoints, never memory or time in the step.
type Saver struct {
	archive   *Archive
	retention Retention

	mu     sync.Mutex
	change sync.Cond
	job    func(ctx context.Context) // waits for the goroutine; nil for none
	busy   bool                      // a job waits or runs
	ctx    context.Context           // of the job
	cancel context.CancelCauseFunc
	closed bool
	ended  bool // the goroutine has returned

	memory []byte   // of the copy
	data   [][]byte // the copy, as a shard's data
	shard  *Shard   // that is being saved
	try    Try
	sums   []Sum
	err    error
	write  func(ctx context.Context) // saves it
}

var (
	errClosed  = errors.New("checkpoint saver: used after Close")
	errBusy    = errors.New("checkpoint saver: busy")
	errDropped = errors.New("a newer one takes its place")
)

// NewSaver starts a Saver. The owner calls Close, which closes the archive too. Until then,
// other jobs leave the checkpoints alone that are published through the archive.
func NewSaver(a *Archive, r Retention) *Saver {
	a.mu.Lock()
	a.ofJob = true
	a.mu.Unlock()
	s := &Saver{archive: a, retention: r}
	s.change.L = &s.mu
	s.write = func(ctx context.Context) { s.sums, s.err = s.archive.put(ctx, s.try, s.shard, s.data) }
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	go s.run()
	return s
}

// Busy says whether a shard is being written, or a checkpoint published.
func (s *Saver) Busy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.busy
}

// Save begins to write a shard. It returns when the tensors are copied and may be changed; it
// never waits for the disk. The Saver must not be Busy.
func (s *Saver) Save(t Try, shard *Shard) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.free(); err != nil {
		return err
	}
	s.copy(shard)
	s.try, s.shard = t, shard
	s.start(s.write)
	return nil
}

// SaveNow is Save for a state that does not change any more: it waits, and copies nothing.
func (s *Saver) SaveNow(ctx context.Context, t Try, shard *Shard) ([]Sum, error) {
	return s.archive.put(ctx, t, shard, shard.live())
}

// Taken is what has become of the last shard; the Saver must not be Busy.
func (s *Saver) Taken() ([]Sum, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sums, s.err
}

// Withdraw begins to remove what the last Save has put, where it will never be published: else
// a disk that is full would become ever fuller. The Saver must not be Busy.
func (s *Saver) Withdraw() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.free(); err != nil {
		return err
	}
	try, shard, sums := s.try, s.shard, s.sums
	s.start(func(ctx context.Context) {
		for i, sum := range sums {
			name := sum.name(shard.parts[i].number, shard.of, try.Run, try.Generation)
			_ = s.archive.store.remove(ctx, objectName(try.Step, name)) // or the next that is published does it
		}
	})
	return nil
}

// Publish begins to publish a checkpoint, as Archive.Publish does, and then removes what is
// not to be kept. It calls done, from its goroutine, with the path of a durable checkpoint or
// an error, and a second time, without a path, where only removing old ones has failed. The
// Saver must not be Busy.
func (s *Saver) Publish(m Meta, sums []Sum, current func(ctx context.Context) error, done func(path string, err error)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.free(); err != nil {
		return err
	}
	s.start(func(ctx context.Context) {
		path, err := s.archive.Publish(ctx, m, sums, current)
		done(path, err)
		if err != nil {
			return
		}
		if err := s.Retain(ctx, Try{m.Run, m.Generation, m.Step}); err != nil && ctx.Err() == nil {
			done("", err)
		}
	})
	return nil
}

// Retain removes what is not to be kept beside a try that is over.
func (s *Saver) Retain(ctx context.Context, last Try) error {
	return s.archive.Retain(ctx, s.retention, last, time.Now())
}

func (s *Saver) free() error {
	switch {
	case s.closed:
		return errClosed
	case s.busy:
		return errBusy
	}
	return nil
}

func (s *Saver) start(job func(ctx context.Context)) {
	s.job, s.busy = job, true
	s.change.Broadcast()
}

func (s *Saver) run() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		for s.job == nil && !s.closed {
			s.change.Wait()
		}
		if s.job == nil {
			s.ended = true
			s.change.Broadcast()
			return
		}
		job, ctx := s.job, s.ctx
		s.job = nil
		s.mu.Unlock()
		job(ctx)
		s.mu.Lock()
		s.busy = false
		if ctx.Err() != nil && !s.closed {
			s.ctx, s.cancel = context.WithCancelCause(context.Background())
		}
		s.change.Broadcast()
	}
}

// Drop gives up what is under way: nothing of it is published from now on. It does not wait.
func (s *Saver) Drop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.busy {
		s.cancel(errDropped)
	}
}

// Wait returns when nothing is under way.
func (s *Saver) Wait(ctx context.Context) error {
	return s.await(ctx, func() bool { return !s.busy })
}

// Close refuses further requests and ends what is under way. When ctx ends first it gives up
// and returns the cause at once; a write that hangs in the disk ends when the disk lets go.
func (s *Saver) Close(ctx context.Context) error {
	s.mu.Lock()
	s.closed = true
	s.change.Broadcast()
	s.mu.Unlock()
	err := s.await(ctx, func() bool { return s.ended })
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancel(err)
	if s.ended {
		s.archive.Close()
	}
	return err
}

func (s *Saver) await(ctx context.Context, reached func() bool) error {
	stop := context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.change.Broadcast()
	})
	defer stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	for !reached() {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		s.change.Wait()
	}
	return nil
}

// copy takes the shard's bytes. After the first time for a model it allocates nothing.
func (s *Saver) copy(shard *Shard) {
	if int64(cap(s.memory)) < shard.bytes {
		s.memory = make([]byte, 0, shard.bytes)
	}
	s.memory, s.data = s.memory[:0], s.data[:0]
	for _, p := range shard.parts {
		for _, d := range p.data {
			at := len(s.memory)
			s.memory = append(s.memory, d...)
			s.data = append(s.data, s.memory[at:])
		}
	}
}
