package collective

import (
	"fmt"
	"sync"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/kernels"
)

// A Lane runs one operation at a time on its own connections, much like a CUDA stream. Operations on different
// lanes run concurrently. On each lane, all ranks of the communicator must run the same operations in the same
// order. The order across lanes does not matter.
//
// The lane owns an operation's vectors until the operation completes. After a failure their contents are undefined,
// and all later operations fail too, because the mesh is closed on every rank.
type Lane struct {
	comm   *Comm
	number int
	first  int // transport lane of track 0

	mu       sync.Mutex // held while an operation runs
	seq      uint32     // number of earlier operations
	history  uint64     // hash of the earlier operations
	exec     executor
	programs map[programKey]*program
	recent   recent
	cuts     [2][]int // chunk offsets for views with uneven chunks
	scratch  []byte   // temporary buffer for plans
	pack     []byte   // fusion buffer for small vectors, allocated on first use
	record   *record  // recent operations, for the watchdog and the flight recorder
	shared   *shared  // created on first use if all ranks share memory
	closed   bool

	queue queue
}

type programKey struct {
	kind kind
	algo uint8
	root int
}

// recent caches the program (compiled plan) that a lane used last, to save a map lookup.
type recent struct {
	key  programKey
	prog *program
}

// A call holds the arguments of one collective operation.
type call struct {
	kind kind
	typ  kernels.Type
	op   kernels.Op
	root int
	algo uint8
	hash uint16 // hash of the counts, for uneven parts
	size int    // total size of the operation in bytes
	name string
}

// tag returns the tag for the operation's frames.
//
// An operation without a root rank stores a hash of the lane's earlier operations in the Root field. Ranks that ran
// different operations may not notice it, if each only sent data that no peer waited for. Their hashes then differ,
// so the next operation without a root detects the mismatch.
func (c *call) tag(seq uint32, history uint64) transport.Tag {
	tag := transport.Tag{Seq: seq, Kind: uint8(c.kind), Type: uint8(c.typ), Op: uint8(c.op), Algo: c.algo, Root: uint16(history >> 48)}
	tag.Bytes = uint64(c.size) | uint64(c.hash)<<sizeBits
	if c.kind.rooted() {
		tag.Root = uint16(c.root)
	}
	return tag
}

// extendHistory mixes an operation into a lane's history hash.
func extendHistory(history uint64, t transport.Tag) uint64 {
	const prime = 0x9e3779b97f4a7c15
	history ^= uint64(t.Kind) | uint64(t.Type)<<8 | uint64(t.Op)<<16 | uint64(t.Algo)<<24 | uint64(t.Root)<<32
	history *= prime
	history ^= history>>32 ^ t.Bytes
	return history * prime
}

// Number returns the index of the lane in its communicator.
func (l *Lane) Number() int { return l.number }

// lock waits for pending asynchronous operations and then locks the lane.
func (l *Lane) lock() {
	l.queue.drain()
	l.mu.Lock()
}

// begin assigns operation c a sequence number and registers it with the watchdog, which detects ranks that call
// different operations. It returns this rank's compiled schedule of sends and receives, or nil if the operation
// runs through shared memory. The lane must be locked.
func (l *Lane) begin(c *call) (*program, transport.Tag, error) {
	if c.kind != barrier {
		c.algo = l.comm.choice.algorithm(c.kind, c.size)
	}
	tag := c.tag(l.seq, l.history)
	if l.closed {
		return nil, tag, l.wrap(c, tag, fault{-1, errClosed})
	}
	l.seq, l.history = l.seq+1, extendHistory(l.history, tag)
	core := l.comm.core
	if err := core.failed(); err != nil {
		return nil, tag, l.wrap(c, tag, fault{-1, err})
	}
	core.watch.begin(l.record, tag, c.name)
	if l.sharing(c) {
		if err := l.share(); err != nil {
			return nil, tag, l.end(c, tag, fault{-1, err})
		}
		return nil, tag, nil
	}
	prog, err := l.program(programKey{c.kind, c.algo, c.root})
	if err != nil {
		return nil, tag, l.end(c, tag, fault{-1, err})
	}
	return prog, tag, nil
}

// sharing reports whether the operation runs through shared memory.
func (l *Lane) sharing(c *call) bool {
	return l.comm.shares && (c.algo == sharedAlgorithm || c.kind == barrier)
}

// share creates the lane's state for shared-memory operations, l.shared, on first use.
func (l *Lane) share() error {
	if l.shared != nil {
		return nil
	}
	c := l.comm
	var err error
	l.shared, err = newShared(c.core.mesh.(transport.Window), c.ranks, c.rank, l.first, c.tick)
	return err
}

// end completes an operation started by begin. If the operation failed, end closes the mesh and returns the error.
func (l *Lane) end(c *call, tag transport.Tag, f fault) error {
	l.comm.core.watch.end(l.record, f.err != nil)
	if f.err == nil {
		return nil
	}
	f.err = l.comm.core.fail(l.explain(tag, f.err))
	l.exec.pumps.settle()
	return l.wrap(c, tag, f)
}

// explain adds a readable description to err if it reports that ranks called different operations. It uses the
// lane's record of recent operations.
func (l *Lane) explain(tag transport.Tag, err error) error {
	return explain(err, func(m *transport.MismatchError) (where, note string) {
		self := l.comm.core.rank
		mine, theirs := &m.Want, &m.Got
		if m.Peer == self {
			mine, theirs = theirs, mine
		}
		if !same(tag, *mine) {
			return "", "" // the mismatch is on another lane or between other ranks
		}
		// If this rank is ahead, report the operation that it ran at the peer's sequence number.
		if earlier, ok := l.record.at(theirs.Seq); ok && !same(earlier, *theirs) {
			*mine = earlier
		}
		// If only the history hashes differ, add this rank's previous operation.
		if last, ok := l.record.at(mine.Seq - 1); ok && mine.Root != theirs.Root && describe(*mine) == describe(*theirs) {
			note = fmt.Sprintf("; rank %d ran %s as operation %d", self, describe(last), last.Seq)
		}
		return l.where(), note
	})
}

// where returns a phrase that identifies the lane in an error message, such as " on lane 2". It is empty for lane 0
// of the communicator of all ranks.
func (l *Lane) where() string {
	s := ""
	if l.number != 0 {
		s = fmt.Sprintf(" on lane %d", l.number)
	}
	if l.comm.group != 0 {
		s += fmt.Sprintf(" of the group of %s", ranksText(l.comm.ranks))
	}
	return s
}

func (l *Lane) wrap(c *call, tag transport.Tag, f fault) error {
	return &Error{
		Operation: fmt.Sprintf("%s %d%s", c.kind, tag.Seq, l.where()),
		Name:      c.name, Step: f.step, Err: f.err, detail: detail(tag),
	}
}

// program returns the compiled plan for an operation, compiling and caching it on first use.
func (l *Lane) program(key programKey) (*program, error) {
	if l.recent.prog != nil && l.recent.key == key {
		return l.recent.prog, nil
	}
	prog := l.programs[key]
	if prog == nil {
		plan := l.comm.choice.plan(key, l.comm.rank)
		if tracks := l.comm.options.Tracks; len(plan.Tracks) > tracks {
			return nil, fmt.Errorf("the plan of algorithm %s has %d tracks, but Options.Tracks is %d", algorithmName(key.algo), len(plan.Tracks), tracks)
		}
		var err error
		prog, err = compile(plan, l.comm.core.mesh, &l.exec.pumps, func(track, peer int) (transport.Conn, error) {
			return l.comm.core.mesh.Conn(l.comm.ranks[peer], l.first+track)
		})
		if err != nil {
			return nil, err
		}
		l.programs[key] = prog
	}
	l.recent = recent{key, prog}
	return prog, nil
}

// room returns scratch memory, which is reused by later operations.
func (l *Lane) room(bytes int) []byte {
	if cap(l.scratch) < bytes {
		l.scratch = make([]byte, bytes)
	}
	return l.scratch[:bytes]
}

// cut converts the element counts of consecutive chunks to byte offsets, given the element size in bytes. The
// result is stored in l.cuts[i] and is valid until the lane's next operation.
func (l *Lane) cut(i int, counts []int, size int) []int {
	cuts := append(l.cuts[i][:0], 0)
	for _, n := range counts {
		cuts = append(cuts, cuts[len(cuts)-1]+n*size)
	}
	l.cuts[i] = cuts
	return cuts
}

// close shuts down the lane. The result tick is the final value of the counter through which its ranks synchronize
// in shared memory (see transport.Board). The result free reports whether another communicator may reuse the lane's
// connections and shared memory.
func (l *Lane) close() (tick uint32, free bool) {
	l.queue.close()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	l.exec.pumps.close()
	_ = l.comm.Free(l.pack) // cannot fail: pack came from Alloc
	l.pack = nil
	if l.shared == nil {
		return 0, true
	}
	free = l.comm.group == 0 || l.comm.core.failed() != nil || l.shared.leave()
	return l.shared.tick, free
}
