// Package transport defines the point-to-point messaging layer beneath the collectives. Packages tcp, shm and
// inproc implement it.
//
// A [Fabric] is a process's endpoint, and lives as long as the process. A [Mesh] connects the ranks of one
// generation, which is a period with fixed membership. A [Conn] is one lane of a mesh: an ordered stream of tagged
// frames to and from one peer.
package transport

import (
	"context"
	"net/netip"
)

// Limits of the eager protocol. A Send of at most EagerBytes does not wait for the matching Recv, as long as fewer
// than EagerFrames frames are in flight on the lane. One goroutine can therefore exchange small frames by sending
// first and then receiving. Any other exchange must send on a separate goroutine.
const (
	EagerBytes  = 8 << 10
	EagerFrames = 4
)

// MaxLanes is the maximum number of lanes per peer. Lanes from QuietLane up are for infrequent messages. Transports
// guarantee that waiting on those lanes uses no CPU time.
const (
	MaxLanes  = 64
	QuietLane = MaxLanes - 2
)

// A Fold reduces src into dst, element by element. Both slices have the same length and hold whole elements.
type Fold func(dst, src []byte)

// A Tag identifies the operation that a frame belongs to. The sender and the receiver must use the same tag. Tags
// are not used to match messages as in MPI: a different tag is an error, which means that the ranks disagree on
// order, shape, type or operation.
type Tag struct {
	Seq   uint32 // number of earlier operations on the lane
	Step  uint16 // step within the plan
	Kind  uint8  // kind of collective operation
	Type  uint8  // element type
	Op    uint8  // reduction operator
	Algo  uint8  // algorithm ID
	Root  uint16
	Bytes uint64 // total size of the operation
}

// A Peer identifies one rank of a generation (a period with fixed membership) and the address that it listens on.
type Peer struct {
	Rank int
	ID   string // member ID
	Host string // machine name, optionally followed by HostSeparator and a network address
	Addr string
}

// HostSeparator separates the machine from the network address in a host name. Hosts on the same machine share its
// cores but communicate over network links.
const HostSeparator = "/"

// HostName returns the value for Peer.Host, which identifies a machine and a network stack. Two containers or
// network namespaces on one machine communicate like separate machines, but may have the same machine name. The
// result therefore includes the bind address, unless that is a loopback or unspecified address.
func HostName(machine, bind string) string {
	ip, err := netip.ParseAddr(bind)
	switch {
	case machine == "":
		return bind
	case err == nil && (ip.IsLoopback() || ip.IsUnspecified()):
		return machine
	}
	return machine + HostSeparator + bind
}

// A Conn is one ordered lane to one peer. One goroutine may send while another receives. All calls return an error
// once the mesh is closed.
type Conn interface {
	// Send sends p as one frame. It returns when p may be reused.
	Send(tag Tag, p []byte) error
	// Recv receives one frame into p. If fold is not nil, it reduces the data into p instead of copying it. The
	// frame must have length len(p) and the given tag. fold is called on consecutive pieces, each of which starts
	// at a multiple of 64 bytes. After an error, the contents of p are undefined.
	Recv(tag Tag, p []byte, fold Fold) error
}

// A Mesh is one rank's set of connections to the other ranks of a generation, which is a period with fixed
// membership.
type Mesh interface {
	// Conn returns the connection to peer on the given lane, creating it on first use. Both sides must request the
	// same lanes.
	Conn(peer, lane int) (Conn, error)
	// Close makes all calls on the mesh's connections return cause.
	//
	// If cause is not nil, peers receive an abort with that cause before the connections close. If it is nil, peers
	// are told that this rank is leaving. Their calls that need this rank then fail with ErrLost, and their other
	// calls continue.
	//
	// A mesh that has failed must still be closed. It keeps its first cause.
	Close(cause error) error
}

// A Fabric is a process's communication endpoint. It lives as long as the process, and creates a new [Mesh] for
// each generation (each period with fixed membership).
type Fabric interface {
	// Addr returns the address that peers use in Peer.Addr.
	Addr() string
	// Mesh joins generation gen as rank self. It fails if ctx is done before all peers have joined. If ctx is done
	// later, the mesh is closed with ctx's cause.
	Mesh(ctx context.Context, gen uint64, self int, peers []Peer) (Mesh, error)
	// Alloc returns zeroed, page-aligned memory. If the transport supports it, the memory is shared with the peers
	// on this host.
	Alloc(bytes int) ([]byte, error)
	// Free releases memory. p must be exactly a slice returned by Alloc, and no operation may still be using it.
	Free(p []byte) error
	// Close closes the listener and releases all remaining resources.
	Close() error
}
