package transport

import "time"

// A Flow is a Conn that also supports non-blocking, incremental transfers, so that one goroutine can send and
// receive concurrently. Callers may switch between Push and Send, or between Pull and Recv, only at frame
// boundaries.
type Flow interface {
	Conn
	// Push sends as much of a frame as it can without blocking. The caller must repeat the call with the same frame
	// until done is true, after which p may be reused. moved is the number of bytes that this call sent, including
	// headers.
	Push(tag Tag, p []byte) (moved int, done bool, err error)
	// Pull receives as much of a frame as has arrived. The caller must repeat the call with the same frame until
	// done is true. Until then, the contents of p are undefined.
	Pull(tag Tag, p []byte, fold Fold) (moved int, done bool, err error)
}

// MaxFlows is the maximum number of flows per direction that a goroutine can wait for at a time.
const MaxFlows = 8

// Waiting is the set of flows that a goroutine waits for: until a flow in Out is writable or a flow in In is
// readable. Tries counts the waits without progress. The caller must reset it to 0 whenever a flow makes progress.
type Waiting struct {
	Out, In []Flow
	Tries   int
	Since   time.Time // time of the first try
}

// Of resets w to hold one outgoing flow and one incoming flow, and returns w. Either flow may be nil.
func (w *Waiting) Of(out, in Flow) *Waiting {
	w.Reset()
	if out != nil {
		w.Out = append(w.Out, out)
	}
	if in != nil {
		w.In = append(w.In, in)
	}
	return w
}

// Reset removes all flows from w.
func (w *Waiting) Reset() { w.Out, w.In = w.Out[:0], w.In[:0] }

// A Waiter is a Mesh that can wait for several of its flows, in both directions.
type Waiter interface {
	// Wait blocks until a flow in w may be able to make progress. It may also return spuriously. If the mesh is
	// closed, Wait returns the cause.
	Wait(w *Waiting) error
}
