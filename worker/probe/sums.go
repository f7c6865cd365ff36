package probe

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/kernels"
)

// These constants mirror the shared-memory all-reduce in package collective.
const (
	blockBytes = 8 << 10  // size of the blocks that are summed
	onceBytes  = 16 << 10 // up to this size, every rank computes the whole sum from copies
	// opOverhead is the fixed cost of validating and recording a collective.
	opOverhead = 200 * time.Nanosecond
)

// Limits for timing shared-memory all-reduces. They are timed in several batches, and the fastest batch counts,
// because other processes may disturb a batch. If a host has more ranks than cores, every batch is slowed by
// contention, so only one smaller batch is timed.
const (
	maxSums    = 99
	maxBatches = 3
)

// noOffset is the shared-memory location that a rank publishes if it could not allocate its vector for the
// all-reduce benchmark.
const noOffset = ^uint64(0)

// shared reports whether the ranks of the host can access each other's memory.
func (p *prober) shared() (transport.Window, bool) {
	w, ok := p.mesh.(transport.Window)
	if !ok || p.at < 0 || len(p.host) < 2 {
		return nil, false
	}
	sharing := w.Sharing()
	return w, !slices.ContainsFunc(p.host, func(r int) bool { return !slices.Contains(sharing, r) })
}

// sumBench is one rank's state for timing shared-memory sums.
type sumBench struct {
	board   transport.Board
	ranks   []int
	me      int
	tick    uint32
	vectors [][]byte // of all ranks
	own     []byte   // private data, which is copied for the other ranks to read
	fold    func(dst, src []byte)
	into    func(dst, a, b []byte)
}

// sums times the ranks of a host summing vectors in each other's memory, as an all-reduce does. This is measured
// directly, because no cost model predicts how the caches behave.
func (p *prober) sums(w transport.Window) (err error) {
	s := sumBench{
		ranks: p.host, me: p.at, own: make([]byte, onceBytes),
		fold: kernels.Folder(kernels.Sum, kernels.Float32), into: kernels.IntoFolder(kernels.Sum, kernels.Float32),
	}
	if s.board, err = w.Board(boardLane); err != nil {
		return err
	}
	most, batches := maxSums, maxBatches
	if n := len(p.host); n > p.cores {
		most, batches = maxSums*p.cores/n, 1
	}
	last := len(sizes[summing]) - 1
	longest := share(summing, last, len(p.host))
	own, full := w.Alloc(longest)
	at := noOffset
	if full == nil {
		at, _ = w.Place(own)
		defer func() { err = errors.Join(err, w.Free(own)) }()
	}
	binary.LittleEndian.PutUint64(s.board.Note(p.rank, 1), at)
	if err := s.meet(); err != nil {
		return err
	}
	place := func(rank int) uint64 { return binary.LittleEndian.Uint64(s.board.Note(rank, 1)) }
	if slices.ContainsFunc(s.ranks, func(r int) bool { return place(r) == noOffset }) {
		return nil // a model may still fit; the default costs are used
	}
	for _, r := range s.ranks {
		vector, err := w.Memory(r, place(r), longest)
		if err != nil {
			return err
		}
		s.vectors = append(s.vectors, vector)
	}
	for i := range last + 1 {
		least := math.Inf(1)
		for range batches {
			took, err := s.time(share(summing, i, len(p.host)), most)
			if err != nil {
				return err
			}
			least = min(least, took)
		}
		p.times[summing][i] = least
	}
	return nil
}

// time runs up to most shared-memory all-reduces on vectors of the given size. It returns the typical time in
// seconds until the last rank has the result.
func (s *sumBench) time(bytes, most int) (float64, error) {
	rounds := max(5, min(most, (64<<20)/max(bytes, 1)))
	took := make([]float64, rounds)
	for i := range 1 + rounds {
		start := time.Now()
		if err := s.sum(bytes); err != nil {
			return 0, err
		}
		if i > 0 { // the first run warms up the memory
			took[i-1] = (time.Since(start) + opOverhead).Seconds()
		}
	}
	if err := s.meet(); err != nil { // wait until no rank is using the vectors
		return 0, err
	}
	copy(s.vectors[s.me], kernels.Of(took).Bytes)
	if err := s.meet(); err != nil {
		return 0, err
	}
	for _, v := range s.vectors {
		for i, t := range kernels.As[float64](kernels.Vector{Type: kernels.Float64, Bytes: v[:8*rounds]}) {
			took[i] = max(took[i], t)
		}
	}
	return lowerQuartile(took), s.meet() // before the next sum
}

// sum all-reduces the ranks' vectors through shared memory. For vectors of up to onceBytes, each rank computes the
// whole sum itself. For larger ones, each rank sums one chunk and writes the result to all ranks.
func (s *sumBench) sum(bytes int) error {
	once := bytes <= onceBytes
	at := int(s.tick&1) * onceBytes // double buffering, because other ranks may still be reading the previous input
	if once {
		copy(s.vectors[s.me][at:], s.own[:bytes])
	}
	if err := s.meet(); err != nil {
		return err
	}
	if once {
		s.reduce(s.own[:bytes], at, at+bytes)
		return nil
	}
	n := len(s.ranks)
	end := bytes * (s.me + 1) / n &^ 63
	for lo := bytes * s.me / n &^ 63; lo < end; lo += blockBytes {
		hi := min(lo+blockBytes, end)
		sum := s.vectors[0][lo:hi]
		s.reduce(sum, lo, hi)
		for _, v := range s.vectors[1:] {
			copy(v[lo:hi], sum)
		}
	}
	return s.meet()
}

// reduce stores in dst the sum of the range [lo, hi) of all vectors.
func (s *sumBench) reduce(dst []byte, lo, hi int) {
	s.into(dst, s.vectors[0][lo:hi], s.vectors[1][lo:hi])
	for _, v := range s.vectors[2:] {
		s.fold(dst, v[lo:hi])
	}
}

// meet is a barrier across the ranks of the host.
func (s *sumBench) meet() error {
	s.tick++
	s.board.Publish(s.tick)
	for i, r := range s.ranks {
		if i != s.me {
			if err := s.board.Await(r, s.tick); err != nil {
				return err
			}
		}
	}
	return nil
}
