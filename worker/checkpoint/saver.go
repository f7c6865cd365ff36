package checkpoint

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// A Saver writes one rank's share of each checkpoint asynchronously, while training continues. Save copies the
// shard, and a background goroutine writes it. When all ranks have finished, rank 0's goroutine publishes the
// checkpoint:
//
//	every rank   Save ─copy─► write the files ─► Taken returns their checksums
//	rank 0                                         └─► Publish ─► check for ErrFenced ─► write the manifest ─► Retain
//
// A Saver buffers only one shard, so the caller must postpone a save while it is Busy. A slow disk therefore
// reduces the checkpoint frequency, but never increases memory use or step time.
type Saver struct {
	archive   *Archive
	retention Retention

	mu     sync.Mutex
	change sync.Cond
	job    func(ctx context.Context) // the next job for the goroutine, or nil
	busy   bool                      // a job is queued or running
	ctx    context.Context           // context of the job
	cancel context.CancelCauseFunc
	closed bool
	ended  bool // the goroutine has returned

	memory []byte   // backing array of data
	data   [][]byte // copy of the shard's data
	shard  *Shard   // the shard being saved
	try    Try
	sums   []Sum
	err    error
	write  func(ctx context.Context) // the job that writes the shard
}

var (
	errClosed  = errors.New("checkpoint saver: used after Close")
	errBusy    = errors.New("checkpoint saver: busy")
	errDropped = errors.New("superseded by a newer checkpoint")
)

// NewSaver starts a Saver. The caller must call Close, which also closes the archive. Until then, other jobs will
// not remove the checkpoints published through the archive.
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

// Busy reports whether a background operation, such as writing a shard or publishing a checkpoint, is in progress.
func (s *Saver) Busy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.busy
}

// Save starts writing a shard in the background. It returns as soon as the tensors are copied, after which the
// caller may modify them. It never waits for the disk. The Saver must not be Busy.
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

// SaveNow writes a shard synchronously, without copying it. The state must not change during the call.
func (s *Saver) SaveNow(ctx context.Context, t Try, shard *Shard) ([]Sum, error) {
	return s.archive.put(ctx, t, shard, shard.live())
}

// Taken returns the result of the last Save: the sizes and checksums of the files that it wrote, and its error. The
// Saver must not be Busy.
func (s *Saver) Taken() ([]Sum, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sums, s.err
}

// Matches reports whether the last Save copied the data that shard has now.
func (s *Saver) Matches(shard *Shard) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.EqualFunc(s.data, shard.live(), bytes.Equal)
}

// Withdraw starts removing the files of the last Save. Call it if they will never be published, so that failed
// attempts don't keep filling the disk. The Saver must not be Busy.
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
			_ = s.archive.store.remove(ctx, objectName(try.Step, name)) // on failure, the next published checkpoint cleans it up
		}
	})
	return nil
}

// Publish starts publishing a checkpoint, as Archive.Publish does, and then applies the retention policy. It calls
// done from the Saver's goroutine with the path of the durable checkpoint, or with an error. If only the removal of
// old checkpoints fails, it calls done a second time, with an empty path and that error. The Saver must not be
// Busy.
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

// Retain removes the old checkpoints that the Saver's retention policy does not keep (see Archive.Retain). last is
// the newest finished attempt to write a checkpoint.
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

// Drop cancels the write or publication in progress, so that its checkpoint is not published. It does not wait.
func (s *Saver) Drop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.busy {
		s.cancel(errDropped)
	}
}

// Wait blocks until no operation is in progress.
func (s *Saver) Wait(ctx context.Context) error {
	return s.await(ctx, func() bool { return !s.busy })
}

// Close rejects further requests and waits for the operation in progress to finish. If ctx is done first, Close
// cancels the operation and returns the cause immediately. A write that is stuck in the disk continues until the
// disk responds.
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

// copy copies the shard's data into the Saver's buffer. It allocates only on the first call for a model.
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
