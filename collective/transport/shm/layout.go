package shm

import (
	"math"
	"sync/atomic"
	"unsafe"

	"github.com/gorun-ml/gorun/collective/transport"
)

// Layout of a process's shared memory. Outside the blocks, a page uses physical memory only once it is touched.
//
//	head     identity of the memory, and the last generation that the process left
//	clocks   board clocks, two cache lines per lane
//	ends     lane state, per local peer and lane
//	areas    board areas, one per lane
//	pages    table that maps each page to its block
//	blocks   memory returned by Alloc, and ring buffers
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

	// maxReach lets a process map the arenas of the maximum number of local peers in half of the 128 TiB address
	// space.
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

// A word is a value that peers wait on. A flag is set by a peer that sleeps until a word changes.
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

// A line holds a tick of a rank's transport.Board clock and the note published with it. Each lane has two, for even
// and for odd ticks.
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

// An end is the state of one lane that a process publishes to one local peer. The owning process writes the words,
// and the peer sets the sleep flags.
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

// ring returns the ring buffer whose offset and size are published in lane state e, or nil if they do not describe
// a valid ring in m.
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

// mark records id as the owner of the pages in s.
func (m *memory) mark(s span, id uint32) {
	for off := s.from; off < s.to; off += m.page {
		m.owner(off).Store(id)
	}
}

// maxSize is the size limit of a process's shared memory. It keeps lengths within an int.
const maxSize = math.MaxInt / 2
