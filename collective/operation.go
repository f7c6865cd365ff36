package collective

import (
	"fmt"
	"strings"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
)

// kind identifies the type of an operation, such as all-reduce or broadcast. Its values are part of the wire
// format.
type kind uint8

const (
	allReduce kind = iota + 1
	reduceScatter
	allGather
	broadcast
	reduce
	gather
	scatter
	allToAll
	allGatherV
	allToAllV
	barrier
	grouping // the members of a new group negotiate its lanes
	watching // a watchdog report from a blocked rank
	leaving  // the rank will start no more operations
	transfer // a Pipe message, on the wire
	sending  // a Pipe message, in the flight recorder (as is receiving)
	receiving
)

var kindNames = [...]string{
	allReduce: "all-reduce", reduceScatter: "reduce-scatter", allGather: "all-gather", broadcast: "broadcast",
	reduce: "reduce", gather: "gather", scatter: "scatter", allToAll: "all-to-all", allGatherV: "all-gather of uneven parts",
	allToAllV: "all-to-all of uneven parts", barrier: "barrier", grouping: "group", watching: "watch", leaving: "leave",
	transfer: "transfer", sending: "send", receiving: "receive",
}

func (k kind) String() string {
	if int(k) < len(kindNames) && kindNames[k] != "" {
		return kindNames[k]
	}
	return fmt.Sprintf("operation of unknown kind %d", uint8(k))
}

// rooted reports whether the operation has a root rank.
func (k kind) rooted() bool { return k == broadcast || k == reduce || k == gather || k == scatter }

// shared reports whether the operation has a shared-memory implementation.
func (k kind) shared() bool {
	switch k {
	case allReduce, reduceScatter, allGather, allGatherV, broadcast:
		return true
	}
	return false
}

// contract maps k to the corresponding kind of collective in package topology, which plans its messages.
func (k kind) contract() topology.Kind {
	switch k {
	case reduceScatter:
		return topology.ReduceScatter
	case allGather, allGatherV:
		return topology.AllGather
	case broadcast:
		return topology.Broadcast
	case reduce:
		return topology.Reduce
	case gather:
		return topology.Gather
	case scatter:
		return topology.Scatter
	case allToAll, allToAllV:
		return topology.AllToAll
	default:
		return topology.AllReduce
	}
}

// sizeBits is the number of low bits of Tag.Bytes that hold the operation's size. In operations that take an
// element count per rank, such as AllGatherV, the high bits hold a hash of the counts.
const sizeBits = 48

func sizeOf(t transport.Tag) uint64 { return t.Bytes & (1<<sizeBits - 1) }

// same reports whether two tags describe the same operation, ignoring the step.
func same(a, b transport.Tag) bool {
	a.Step, b.Step = 0, 0
	return a == b
}

// describe formats an operation, as in "all-reduce of 64 float32 (sum)".
func describe(t transport.Tag) string {
	var b strings.Builder
	b.WriteString(kind(t.Kind).String())
	if ty := kernels.Type(t.Type); ty.Known() {
		if k := kind(t.Kind); k == allToAllV {
			fmt.Fprintf(&b, " of %s", ty)
		} else {
			fmt.Fprintf(&b, " of %d %s", sizeOf(t)/uint64(ty.Size()), ty)
		}
	}
	if op := kernels.Op(t.Op); op >= kernels.Sum && op <= kernels.Average {
		fmt.Fprintf(&b, " (%s)", op)
	}
	if kind(t.Kind).rooted() {
		fmt.Fprintf(&b, " with root %d", t.Root)
	}
	return b.String()
}
