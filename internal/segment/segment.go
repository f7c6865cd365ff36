package segment

import (
	"context"
	"os"
	"time"
)

// Segment is a file in memory that has no name. Only its user's processes can open it, through one that has it
// open. It goes with the last of them, however that ends. One goroutine uses a Segment.
type Segment struct {
	fd         int
	bytes      int // of data, in whole pages
	ledger     *ledger
	generation uint64 // that this process writes in
	process    int
}

// Offer tells other processes of the host where a segment is, as long as the one that offers it keeps it open.
type Offer [5]int64

const (
	offerProcess = iota
	offerDescriptor
	offerBytes
	offerNonce // and the next
)

// Offer is for Open.
func (s *Segment) Offer() Offer {
	return Offer{int64(s.process), int64(s.fd), int64(s.bytes), s.ledger.nonce[0], s.ledger.nonce[1]}
}

// Is reports whether s is what is offered. A nil Segment is not.
func (s *Segment) Is(o Offer) bool { return s != nil && s.ledger.nonce == [2]int64(o[offerNonce:]) }

// Pages rounds bytes up to whole pages, of which segments and windows consist.
func Pages(bytes int) int {
	page := os.Getpagesize()
	return max((bytes+page-1)/page, 1) * page
}

// Fence has this process write in a generation from now on, and returns when no earlier one can write any more.
// A process that is in the midst of such a write is killed: it is not in this generation, and may never go on.
func (s *Segment) Fence(ctx context.Context, generation uint64) error {
	s.generation = generation
	for newest := &s.ledger.generation; ; {
		if was := newest.Load(); was >= generation || newest.CompareAndSwap(was, generation) {
			break
		}
	}
	for {
		process, err := s.straggler()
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

// kill ends a straggler, and no process that has got its number since.
func (s *Segment) kill(process int) error {
	p, err := os.FindProcess(process) // a handle, which stays with that process
	if err != nil {
		return err
	}
	defer p.Release()
	if still, err := s.straggler(); err != nil || still != process {
		return err
	}
	_ = p.Kill() // it may have ended; its lock says when it has
	return nil
}

// Window is a range of addresses that shows segments. It lasts as long as the process, so that slices of it
// stay valid.
type Window struct{ Bytes []byte }
