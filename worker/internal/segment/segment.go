package segment

import (
	"context"
	"os"
	"time"
)

// A Segment is an anonymous file in memory (memfd). Only processes of the same user can open it, through a process
// that already has it open. It is freed when the last such process exits, even by crashing. A Segment is not safe
// for concurrent use.
type Segment struct {
	fd         int
	bytes      int // size of the data, a multiple of the page size
	ledger     *ledger
	generation uint64 // generation in which this process writes
	process    int
}

// An Offer lets other processes on the host open a segment. It is valid while the offering process keeps the
// segment open.
type Offer [5]int64

const (
	offerProcess = iota
	offerDescriptor
	offerBytes
	offerNonce // two elements
)

// Offer returns the value that other processes pass to [Open].
func (s *Segment) Offer() Offer {
	return Offer{int64(s.process), int64(s.fd), int64(s.bytes), s.ledger.nonce[0], s.ledger.nonce[1]}
}

// Is reports whether s is the segment that o offers. It returns false if s is nil.
func (s *Segment) Is(o Offer) bool { return s != nil && s.ledger.nonce == [2]int64(o[offerNonce:]) }

// Pages rounds bytes up to a multiple of the page size, and to at least one page. The size of a [Segment] or a
// [Window] must be such a multiple.
func Pages(bytes int) int {
	page := os.Getpagesize()
	return max((bytes+page-1)/page, 1) * page
}

// Fence makes this process a writer in the given generation (a membership of the job), and waits until no process
// of an earlier generation can write. It kills any such process that is in the middle of a write, because that
// process is not in this generation and might never resume.
func (s *Segment) Fence(ctx context.Context, generation uint64) error {
	s.generation = generation
	for newest := &s.ledger.generation; ; {
		if was := newest.Load(); was >= generation || newest.CompareAndSwap(was, generation) {
			break
		}
	}
	for {
		process, err := s.staleWriter()
		if err == nil && process != 0 && process != s.process {
			err = s.kill(process)
		}
		if err != nil || process == 0 {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(time.Millisecond):
		}
	}
}

// kill kills the process with the given PID if it is still writing to the segment in an earlier generation. It
// guards against reuse of the PID.
func (s *Segment) kill(process int) error {
	p, err := os.FindProcess(process) // the handle keeps referring to this process
	if err != nil {
		return err
	}
	defer p.Release()
	if still, err := s.staleWriter(); err != nil || still != process {
		return err
	}
	_ = p.Kill() // it may have exited already; the release of its lock confirms the exit
	return nil
}

// A Window is an address range into which segments are mapped. It is never unmapped, so slices of it stay valid for
// the life of the process.
type Window struct{ Bytes []byte }
