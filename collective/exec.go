package collective

import (
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/topology"
)

// PieceBytes is the maximum payload of one frame. Messages are split into pieces so that one piece can be reduced
// and forwarded while the next is in flight. Smaller pieces overlap better, and larger pieces need fewer frames.
// [topology.Piece] chooses the size for each message.
const PieceBytes = 256 << 10

// An executor runs the programs (compiled plans) of one lane, one at a time, on the caller's goroutine. It
// allocates its buffers on first use and then reuses them.
type executor struct {
	pumps pumps // adapters for connections that have only blocking calls

	// State of the current run.
	prog    *program
	tag     transport.Tag
	fold    transport.Fold
	views   [2]view
	every   bool         // send empty messages too
	tracks  []trackState // one per track
	waiting transport.Waiting
}

// A fault is the result of running an operation: its error, which is nil on success, and the index of the plan step
// that failed, or -1 for a failure outside any step.
type fault struct {
	step int
	err  error
}

// run executes prog, this rank's schedule of sends and receives for one operation, on the buffers in views. It
// skips empty messages unless the argument every is true. After a failure, background transfers may still use the
// buffers until pumps.settle returns.
func (e *executor) run(prog *program, tag transport.Tag, fold transport.Fold, every bool, views [2]view) fault {
	e.prog, e.tag, e.fold, e.every, e.views = prog, tag, fold, every, views
	f := e.drive()
	e.forget()
	return f
}

// forget drops all references to the arguments of the last run.
func (e *executor) forget() {
	e.views, e.fold, e.prog = [2]view{}, nil, nil
	for t := range e.tracks {
		e.tracks[t].out, e.tracks[t].in = cursor{}, cursor{}
	}
	clear(e.waiting.Out[:cap(e.waiting.Out)])
	clear(e.waiting.In[:cap(e.waiting.In)])
	e.waiting.Reset()
}

func (e *executor) tagged(message uint16) transport.Tag {
	tag := e.tag
	tag.Step = message
	return tag
}

func (e *executor) folding(s *step) transport.Fold {
	if s.reduce {
		return e.fold
	}
	return nil
}

// pieces is an iterator that splits one message into pieces, each of which is sent as one frame. The split depends
// only on the length, so the sender and the receiver agree on it.
type pieces struct {
	all    []byte
	size   int // size of every piece but the last
	lo, hi int
	again  bool // yield one piece even if the message is empty
}

func (e *executor) pieces(s topology.Span) pieces {
	all := e.views[s.Buf].bytes(s.Lo, s.Hi)
	return pieces{all: all, size: int(topology.Piece(int64(len(all)), PieceBytes)), again: e.every}
}

func (p *pieces) next() bool {
	p.lo = p.hi
	p.hi = min(p.lo+p.size, len(p.all))
	more := p.lo < p.hi || p.again
	p.again = false
	return more
}

func (p *pieces) bytes() []byte { return p.all[p.lo:p.hi:p.hi] }
