package shm

import (
	"math"
	"sync/atomic"
	"unsafe"

	"github.com/gorun-ml/gorun/collective/transport"
)

// Layout of a process's shared memory. Except in the blocks section, a page uses physical memory only once it is
// touched.
//
//	head     identity of the memory, and the last generation that the process left
//	clocks   logical clocks of transport.Board, two cache lines per lane
//	ends     ring buffer positions and sleep flags, per local peer and lane
//	areas    scratch buffers of transport.Board, one per lane
//	pages    table that maps each page to the block that owns it
//	blocks   allocations: memory returned by Alloc, and ring buffers
const (
	headAt   = 0
	clocksAt = 64 << 10
	endsAt   = clocksAt + transport.MaxLanes*2*lineStride
	areasAt  = (endsAt + maxNeighbours*transport.MaxLanes*endBytes + maxPageSize - 1) &^ (maxPageSize - 1)
	pagesAt  = areasAt + transport.MaxLanes*transport.AreaBytes

	maxNeighbours = 512      // maximum number of ranks per host
	maxPageSize   = 64 << 10 // largest page size of any system
	lineStride    = 128      // CPUs fetch 64-byte cache lines in pairs
	endBytes      = 4 * lineStride

	minReach = pagesAt + 64<<20

	// maxReach is the largest default size of a process's shared memory. At this size, the memory of maxNeighbours
	// processes fits in half of the 128 TiB address space.
	maxReach = 1 << 46 / maxNeighbours
)

// blocksAt returns the offset at which allocatable memory starts, in an arena (a process's shared memory) of the
// given size and page size.
func blocksAt(size, page uint64) uint64 { return up(pagesAt+size/page*4, hugePage) }

// memory is a mapping of a process's shared memory.
type memory struct {
	base unsafe.Pointer
	size uint64
	page uint64
}

func (m *memory) at(off uint64) unsafe.Pointer { return unsafe.Add(m.base, off) }

// bytes returns n bytes at offset off. The range must be within the mapping.
func (m *memory) bytes(off uint64, n int) []byte {
	return unsafe.Slice((*byte)(m.at(off)), n)
}

// A word is a 64-bit value in shared memory that one process writes and its peers wait on. A flag is a futex that a
// peer sets before it goes to sleep waiting for a word to change, so that the writer knows to wake it.
type (
	word = atomic.Uint64
	flag = atomic.Uint32
)

type head struct {
	magic uint64
	size  uint64
	nonce nonce
	_     [96]byte
	left  word // last generation that the process left cleanly
}

type nonce [16]byte

const magic = 0x316d68736e75726f

func (m *memory) head() *head { return (*head)(m.at(headAt)) }

// A line holds one value (tick) of a rank's transport.Board clock, and the small message published with that tick.
// Each lane has two lines, one for even and one for odd ticks.
type line struct {
	now   word // low 32 bits of the generation, followed by the tick
	note  [transport.NoteBytes]byte
	sleep flag // set by peers that sleep until now changes; in its own cache line
	_     [60]byte
}

func (m *memory) line(lane int, tick uint32) *line {
	return (*line)(m.at(clocksAt + uint64(2*lane+int(tick&1))*lineStride))
}

func (m *memory) area(lane int) []byte {
	return m.bytes(areasAt+uint64(lane)*transport.AreaBytes, transport.AreaBytes)[:transport.AreaBytes:transport.AreaBytes]
}

// An end is one process's side of a ring buffer connection (a lane) to a peer on the same host. It is stored in
// that process's shared memory. The process writes the ring positions and the other fields of type word. The peer
// sets the fields of type flag to ask for a wakeup.
type end struct {
	ring  word // offset of the outgoing ring, or 0 if it is not allocated yet
	size  word // size of the outgoing ring
	head  word // bytes written to the outgoing ring
	bell  word // descriptor of the bell that this process sleeps on
	_     [96]byte
	drain flag // set by the peer when it sleeps until head changes
	_     [124]byte
	tail  word // bytes read from the incoming ring
	_     [120]byte
	space flag // set by the peer when it sleeps until tail changes
	_     [124]byte
}

func endAt(neighbour, lane int) uint64 {
	return endsAt + uint64(neighbour*transport.MaxLanes+lane)*endBytes
}

func (m *memory) end(neighbour, lane int) *end { return (*end)(m.at(endAt(neighbour, lane))) }

// ring returns the ring buffer in m whose offset and size are stored in e, or nil if those values are invalid.
func (m *memory) ring(e *end) []byte {
	at, size := e.ring.Load(), e.size.Load()
	if size < minRing || size > m.size || size&(size-1) != 0 || !m.holds(at, int(size)) {
		return nil
	}
	return m.bytes(at, int(size))
}

// owner returns the ID of the block that contains the page at off. ID 0 means that the page is free.
func (m *memory) owner(off uint64) *atomic.Uint32 {
	return (*atomic.Uint32)(m.at(pagesAt + off/m.page*4))
}

// holds reports whether [off, off+n) is within a single block.
func (m *memory) holds(off uint64, n int) bool {
	if n <= 0 || off < blocksAt(m.size, m.page) || off >= m.size || uint64(n) > m.size-off {
		return false
	}
	id := m.owner(off).Load()
	return id != 0 && id == m.owner(off+uint64(n)-1).Load()
}

// mark records in the page table that the pages in s belong to the block with the given ID.
func (m *memory) mark(s span, id uint32) {
	for off := s.from; off < s.to; off += m.page {
		m.owner(off).Store(id)
	}
}

// maxSize is the size limit of a process's shared memory. It keeps lengths within an int.
const maxSize = math.MaxInt / 2
