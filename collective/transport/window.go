package transport

// A Window is a Mesh that gives a rank direct access to the shared memory of other ranks on its host.
type Window interface {
	Mesh
	// Sharing returns the ranks that share memory with this rank, in ascending order. The list always includes this
	// rank, and is the same on all ranks in it.
	Sharing() []int
	// Alloc is equivalent to [Fabric.Alloc].
	Alloc(bytes int) ([]byte, error)
	// Free is equivalent to [Fabric.Free].
	Free(p []byte) error
	// Place returns the location of p in this rank's shared memory. ok is false unless p is within memory returned
	// by Alloc.
	Place(p []byte) (at uint64, ok bool)
	// Memory returns n bytes of another rank's shared memory, at a location that Place returned on that rank. It
	// fails if that range is not allocated. The caller may write to the memory only during an operation in which
	// the owner expects it, and must finish before the owner returns from that operation.
	Memory(rank int, at uint64, n int) ([]byte, error)
	// Board returns the [Board] through which the ranks of this host synchronize on the given lane. Repeated calls
	// return the same board.
	Board(lane int) (Board, error)
}

const (
	// NoteBytes is the size of a note, the small message that a rank publishes with each clock tick on a [Board].
	NoteBytes = 56
	// AreaBytes is the size of an area, the buffer on a [Board] that one rank writes and all ranks can read.
	AreaBytes = 4 << 20
)

// A Board synchronizes the ranks of a host through shared memory, for one lane (an independent stream of
// operations). Each rank has a logical clock, whose values are called ticks, and two kinds of buffer that all ranks
// can read: a large one, its area, and a small one that accompanies each tick, its note. A rank writes to its
// buffers and then publishes the next tick. A peer that has awaited that tick sees all the writes that preceded it.
// Within a rank, a Board is not safe for concurrent use.
//
// Clocks start at 0 in each generation. They are compared modulo 2³², so they may wrap around.
type Board interface {
	// Note returns the small buffer that accompanies the given tick of rank. Two buffers alternate, so the note for
	// tick t is valid until rank writes the note for t+2.
	Note(rank int, tick uint32) []byte
	// Area returns the given rank's shared buffer, which only that rank may write to and all ranks may read. The
	// area is page-aligned, and its contents are undefined at the start of a generation.
	Area(rank int) []byte
	// Publish sets this rank's clock to tick, which must be one more than its previous value.
	Publish(tick uint32)
	// Await blocks until the clock of rank reaches tick. If the mesh is closed, it returns the cause.
	Await(rank int, tick uint32) error
}
