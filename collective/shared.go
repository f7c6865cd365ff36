package collective

import (
	"encoding/binary"
	"runtime"
	"slices"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/gorun-ml/gorun/collective/transport"
)

// The wire ID and the name of the shared-memory algorithm.
const (
	sharedAlgorithm = 200
	sharedName      = "shared"
)

// shared implements a lane for ranks that share memory. Its operations send no messages. A rank writes to memory
// that its peers can read, and signals them by publishing the next tick of its clock (see transport.Board).
//
// Every operation starts with a tick. The tick's note identifies the operation and exposes the rank's vector: a
// copy if the vector is small, otherwise its location. All ranks then know the length and the locations, and choose
// the same one of three strategies:
//
//	once    small vectors: each rank has copied its vector to its area and reads all the copies
//	direct  vectors in shared memory: each rank reads what it needs from its peers' vectors
//	staged  vectors in private memory: like direct, but pieces are copied through the areas
//
// Reductions are done in rank order. Each part is reduced either by a single rank or identically by all, so the
// result is bitwise identical on every rank.
type shared struct {
	window transport.Window
	board  transport.Board
	ranks  []int // maps communicator rank to mesh rank
	me     int
	tick   uint32 // between operations, the value of every rank's clock

	copying copyTuner
	sources [][]byte // input of the current reduction, per rank
	sum     []byte   // one block of the result
}

// Layout of a note, the small message that a rank publishes in shared memory when it starts an operation. The note
// holds the operation's tag, followed by the location of the vector or by the vector itself.
const (
	notePlace = 24
	noteBody  = 32
	bodyBytes = transport.NoteBytes - noteBody

	// private is the location of a vector that is not in shared memory.
	private = ^uint64(0)
)

const (
	// blockBytes is the number of bytes reduced at a time. This many bytes from every rank fit in the L1 cache
	// together.
	blockBytes = 8 << 10
	// onceBytes is the size of the largest vector that every rank copies to shared memory and reduces in full (the
	// "once" strategy; see shared).
	onceBytes = 16 << 10
	// stageBytes is the size of the largest piece that is staged at a time, per rank. Smaller pieces stay in faster
	// caches, and larger pieces need fewer waits. If there are more ranks than cores, each wait costs a full
	// scheduler round.
	stageBytes = 256 << 10
	// stages is the number of consecutive pieces of a vector that a rank's staging buffers hold at a time. See swap
	// and scatter.
	stages = 4
)

// Layout of a rank's area, which is its scratch buffer in shared memory (see transport.Board). An area starts with
// two alternating buffers for copies of small vectors (see shared.once). The staging buffers follow. The end of the
// area holds the clock tick at which the rank last finished an operation.
const (
	stagesAt = 2 * onceBytes
	endedAt  = transport.AreaBytes - 64
)

// shares reports whether there are at least two ranks and all of them share memory.
func shares(m transport.Mesh, ranks []int) bool {
	w, ok := m.(transport.Window)
	if !ok || len(ranks) < 2 {
		return false
	}
	sharing := w.Sharing()
	for _, r := range ranks {
		if !slices.Contains(sharing, r) {
			return false
		}
	}
	return true
}

// newShared returns the state for shared-memory operations on the given transport lane. The argument me is the
// caller's index in ranks. The rank's logical clock (see transport.Board) starts at tick, and no rank's clock on
// this lane may be past that value.
func newShared(w transport.Window, ranks []int, me, lane int, tick uint32) (*shared, error) {
	board, err := w.Board(lane)
	if err != nil {
		return nil, err
	}
	s := &shared{
		window: w, board: board, ranks: ranks, me: me, tick: tick,
		sources: make([][]byte, len(ranks)), sum: make([]byte, blockBytes),
	}
	s.end()
	return s, nil
}

// ended returns the variable in shared memory in which rank r stores the value of its logical clock (see
// transport.Board) whenever it finishes an operation.
func (s *shared) ended(r int) *atomic.Uint32 {
	return (*atomic.Uint32)(unsafe.Pointer(&s.board.Area(s.ranks[r])[endedAt]))
}

// end signals that this rank has finished reading the operation's data.
func (s *shared) end() { s.ended(s.me).Store(s.tick) }

// leaveTimeout bounds how long a leaving rank waits for its peers to read its data.
const leaveTimeout = time.Second

// leave waits until no peer is reading this rank's shared memory, so that the lane can be reused. Every peer has
// already started the last operation that this rank finished, so the wait is normally short. leave returns false if
// it times out because a peer is dead or stalled.
func (s *shared) leave() bool {
	start := time.Now()
	for r := range s.ranks {
		for int32(s.ended(r).Load()-s.tick) < 0 {
			if time.Since(start) >= leaveTimeout {
				return false
			}
			runtime.Gosched()
		}
	}
	return true
}

// barrier blocks until all ranks have reached it.
func (s *shared) barrier(tag transport.Tag) error {
	defer s.end()
	return s.begin(tag, nil)
}

// begin starts a shared-memory operation. It publishes the tag and this rank's input p (a copy if p is small,
// otherwise its location), and waits until all ranks have started the operation.
func (s *shared) begin(tag transport.Tag, p []byte) error {
	note := s.board.Note(s.ranks[s.me], s.tick+1)
	tag.Put((*[transport.TagBytes]byte)(note))
	switch n := len(p); {
	case n <= bodyBytes:
		copy(note[noteBody:], p)
	case n <= onceBytes:
		copy(s.once(s.me, s.tick+1), p)
	default:
		at, ok := s.window.Place(p)
		if !ok {
			at = private
		}
		binary.LittleEndian.PutUint64(note[notePlace:], at)
	}
	s.publish()
	return s.awaitStart(tag)
}

// exposed returns the n bytes of input that rank r passed to shared.begin for the current operation. It returns nil
// if they are in r's private memory.
func (s *shared) exposed(r, n int) ([]byte, error) {
	switch {
	case n <= bodyBytes:
		return s.note(r)[noteBody : noteBody+n], nil
	case n <= onceBytes:
		return s.once(r, s.tick)[:n], nil
	}
	at := binary.LittleEndian.Uint64(s.note(r)[notePlace:])
	if at == private {
		return nil, nil
	}
	return s.window.Memory(s.ranks[r], at, n)
}

// loadSources points s.sources at each rank's n bytes of input to the current operation. It reports whether all
// inputs are in shared memory, so that this rank can read them directly.
func (s *shared) loadSources(n int) (reached bool, err error) {
	reached = true
	for r := range s.ranks {
		if s.sources[r], err = s.exposed(r, n); err != nil {
			return false, err
		}
		reached = reached && s.sources[r] != nil
	}
	return reached, nil
}

// finish waits until no rank is accessing another rank's vector. n is the size of the longest vector. If n is at
// most onceBytes, it returns immediately, because peers read copies of such small vectors.
func (s *shared) finish(n int) error {
	if n <= onceBytes {
		return nil
	}
	s.publish()
	return s.await(s.tick)
}

// publish advances this rank's shared-memory clock by one tick, which signals the peers that its earlier writes can
// be read.
func (s *shared) publish() {
	s.tick++
	s.board.Publish(s.tick)
}

// await waits until the shared-memory clocks of all peers have reached tick.
func (s *shared) await(tick uint32) error {
	for r := range s.ranks {
		if r != s.me {
			if err := s.awaitOne(r, tick); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitOne waits until rank r's shared-memory clock has reached tick.
func (s *shared) awaitOne(r int, tick uint32) error {
	s.copying.pause()
	err := s.board.Await(s.ranks[r], tick)
	s.copying.resume()
	return err
}

// awaitStart waits until all ranks have started an operation, and verifies that it is the same operation.
func (s *shared) awaitStart(tag transport.Tag) error {
	for r, rank := range s.ranks {
		if r == s.me {
			continue
		}
		if err := s.board.Await(rank, s.tick); err != nil {
			return err
		}
		if theirs := transport.TagOf((*[transport.TagBytes]byte)(s.note(r))); theirs != tag {
			return &transport.MismatchError{Self: s.ranks[s.me], Peer: rank, Want: tag, Got: theirs}
		}
	}
	return nil
}

// note returns the small message (see transport.Board) that communicator rank r published with the current clock
// tick.
func (s *shared) note(r int) []byte { return s.board.Note(s.ranks[r], s.tick) }

// once returns the shared-memory buffer that holds rank r's copy of a small vector, for the operation that starts
// at the given clock tick.
//
// Two alternating buffers are enough. Before a rank starts operation k+2, it has finished operation k+1. Every peer
// has then started k+1, so none is still reading the buffer of operation k.
func (s *shared) once(r int, tick uint32) []byte {
	return s.board.Area(s.ranks[r])[int(tick&1)*onceBytes:][:onceBytes]
}
