// Package topology builds, verifies and simulates the algorithms for collective communication. It does no I/O.
// Package collective executes the results.
//
// An [Algorithm], such as [Ring], [HalvingDoubling], [DoubleTree] or [Hierarchical], returns a [Plan]: the sends
// and receives of one rank, as data. Its input is a [World], which places ranks on hosts. [Verify] proves that a
// set of plans implements a collective. [Estimate] predicts their run time under a cost model ([Links]), and
// [Select] uses such predictions to choose an algorithm.
//
// [Pipeline] builds schedules for pipeline parallelism: 1F1B, GPipe, interleaved and zero-bubble.
package topology

import "strconv"

// None means "no peer" in a [Step].
const None = -1

// A Span is the chunks [Lo, Hi) of buffer Buf. Chunks are mapped to bytes only when the plan runs. A span may then
// turn out to be empty, in which case both the sender and the receiver skip it.
type Span struct{ Buf, Lo, Hi int }

// A Ref identifies a step within the same plan.
type Ref struct{ Track, Step int }

// A Step is one full-duplex exchange. It sends Send to rank SendTo while it receives Recv from rank RecvFrom.
// Either rank may be [None]. If Reduce is set, the received data is reduced into the buffer. Otherwise it
// overwrites the buffer. Send and Recv may overlap only if Reduce is set, and the step then sends the data from
// before the reduction.
type Step struct {
	SendTo, RecvFrom int
	Send, Recv       Span
	Reduce           bool
	After            []Ref // steps on other tracks that must finish first
}

// A Plan lists the steps of one rank in one collective operation. The steps are organized in tracks. Tracks run
// concurrently on separate connections, and the steps of a track run in order. A track may be empty.
//
// On each track, the k-th message that a rank sends to a peer matches the k-th message that the peer receives from
// that rank. The two steps need not have the same index.
type Plan struct {
	Rank, Size, Chunks int
	Tracks             [][]Step
}

// An Algorithm builds the plan of one rank. Each rank calls it independently, so running a collective needs no
// central planner.
type Algorithm func(w World, rank int) Plan

// A Kind is a type of collective operation. It determines the preconditions and postconditions that [Verify]
// checks.
type Kind uint8

// The collective operations. Buffer 0 holds the operation's data and is updated in place.
//
// For AllReduce, Broadcast and Reduce, the algorithm chooses the number of chunks. For ReduceScatter, AllGather,
// Gather and Scatter, there is one chunk per rank, and chunk r belongs to rank r. AllToAll sends chunk r of buffer
// 0 to rank r, and receives chunk r of buffer 1 from rank r. Each rank copies its own chunk locally.
//
// Reduce leaves partial sums on ranks other than the root. ReduceScatter leaves partial sums in the chunks of other
// ranks.
const (
	AllReduce Kind = iota
	ReduceScatter
	AllGather
	Broadcast
	Reduce
	Gather
	Scatter
	AllToAll
)

// String returns the name of the operation, such as "all-reduce".
func (k Kind) String() string {
	if int(k) >= len(kindNames) {
		return "Kind(" + strconv.Itoa(int(k)) + ")"
	}
	return kindNames[k]
}

var kindNames = [...]string{
	AllReduce: "all-reduce", ReduceScatter: "reduce-scatter", AllGather: "all-gather", Broadcast: "broadcast",
	Reduce: "reduce", Gather: "gather", Scatter: "scatter", AllToAll: "all-to-all",
}

// Plans builds the plans of all ranks, for verifying, simulating or drawing a whole operation.
func Plans(w World, a Algorithm) []Plan {
	w = w.indexed()
	plans := make([]Plan, w.Size())
	for rank := range plans {
		plans[rank] = a(w, rank)
	}
	return plans
}

// A Collective is a kind of operation and its root rank, if it has one.
type Collective struct {
	Kind Kind
	Root int
}
