package process

import (
	"bytes"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/gorun-ml/gorun/launcher/job"
)

const (
	readBytes = 32 << 10 // size of one read from a rank
	lineBytes = 64 << 10 // longer lines are split
	TailLines = 10
	tailBytes = 512 // kept of each tail line
)

// A Stream splits one of a rank's output streams into whole lines, and emits them prefixed with the rank. Its
// memory use is bounded, whatever the rank writes.
//
// A line that is redrawn after a carriage return, such as a progress bar, is emitted in its final state. Until then
// the Stream periodically emits sketches, which show the line's current state.
type Stream struct {
	Label *atomic.Int32 // the rank
	Emit  func(rank int, raw, prefixed []byte)
	Watch *Tailer // set for standard error; nil for standard output
	// NoDump hides the stack traces that follow an out-of-memory error of the Go runtime. The runtime prints them
	// even under GOTRACEBACK=none.
	NoDump bool

	mu      sync.Mutex
	partial []byte // the current unfinished line
	raw     []byte
	out     []byte
	sketch  sketch

	prompts     bool // the rank reads from a terminal, so its prompts are shown
	promptTimer *time.Timer
}

// copy reads r until EOF and flushes the last line, even if it is unfinished.
func (s *Stream) copy(r io.Reader) {
	buf := make([]byte, readBytes)
	for {
		n, err := r.Read(buf)
		s.write(buf[:n])
		if err != nil { // EOF, or the deadline that is set after the process exits
			s.Flush()
			return
		}
	}
}

// Write implements io.Writer, so that a Stream can be a command's output.
func (s *Stream) Write(p []byte) (int, error) {
	s.write(p)
	return len(p), nil
}

func (s *Stream) write(p []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	prefix := s.prefix()
	s.raw, s.out = s.raw[:0], s.out[:0]
	for len(p) > 0 {
		if returned(s.partial) && p[0] != '\n' {
			s.redraw()
		}
		end := bytes.IndexByte(p, '\n') + 1
		whole := end > 0
		if !whole {
			end = len(p)
		}
		if back := bytes.IndexByte(p[:end], '\r') + 1; back > 0 && !(whole && back == end-1) {
			end, whole = back, false
		}
		switch room := lineBytes - len(s.partial); {
		case whole && end-1 <= room:
			s.line(prefix, s.partial, p[:end], 0)
			s.partial = s.partial[:0]
		case end <= room:
			s.partial = append(s.partial, p[:end]...)
		default:
			var rest []byte
			if end = characters(p, room); end == 0 { // a character may have begun before p
				rest = s.partial[characters(append(s.partial, p[0]), len(s.partial)):]
			}
			s.line(prefix, s.partial[:len(s.partial)-len(rest)], p[:end], '\n')
			s.partial = append(s.partial[:0], rest...)
		}
		p = p[end:]
	}
	s.pass()
	s.plan()
	s.planPrompt()
}

// characters returns the largest length up to n at which p can be cut without splitting a UTF-8 character. p must
// be longer than n. For invalid UTF-8 it returns n.
func characters(p []byte, n int) int {
	for back := range utf8.UTFMax {
		if n >= back && utf8.RuneStart(p[n-back]) {
			return n - back
		}
	}
	return n
}

// Flush emits the unfinished last line, if any.
func (s *Stream) Flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sketch.end()
	if len(s.partial) == 0 && len(s.sketch.before) == 0 {
		return
	}
	s.endLine()
}

// endLine emits the unfinished line as a whole line.
func (s *Stream) endLine() {
	s.raw, s.out = s.raw[:0], s.out[:0]
	s.line(s.prefix(), s.partial, nil, '\n')
	s.partial = nil
	s.pass()
}

// line appends one output line, the concatenation of a and b, to both output buffers: s.raw, which holds the text
// as the rank wrote it, and s.out, in which each line follows the rank prefix. If gorun is breaking the line here,
// end is the terminator to add, to s.out only. If the rank terminated the line itself, end is 0.
func (s *Stream) line(prefix string, a, b []byte, end byte) {
	s.move()
	if s.NoDump && s.Watch.outOfMemory() {
		return
	}
	s.raw = append(append(s.raw, a...), b...)
	if len(s.sketch.before) > 0 && len(bytes.TrimRight(a, "\r")) == 0 && len(bytes.TrimRight(b, "\r\n")) == 0 {
		a, b = s.sketch.before, bytes.TrimLeft(b, "\r") // nothing overwrote it
	}
	s.out = append(append(append(s.out, prefix...), a...), b...)
	if end != 0 {
		s.out = append(s.out, end)
	}
	if s.sketch.shown != nil && bytes.HasSuffix(s.out, []byte("\r\n")) {
		s.out = append(s.out[:len(s.out)-2], '\n') // match the sketch that was shown
	}
	if s.Watch != nil {
		s.Watch.line(a, b)
	}
	s.sketch.over()
}

func (s *Stream) pass() {
	if s.raw == nil {
		s.raw = []byte{} // nil is for sketches
	}
	if len(s.raw) > 0 || len(s.out) > 0 {
		s.Emit(int(s.Label.Load()), s.raw, s.out)
	}
}

func (s *Stream) prefix() string { return "[" + strconv.Itoa(int(s.Label.Load())) + "] " }

// A Tailer keeps the last lines of a rank's standard error, and detects Go panics and Python exceptions in it.
type Tailer struct {
	mu        sync.Mutex
	last      []string
	why       string
	traceback traceback
}

func (w *Tailer) line(a, b []byte) {
	text := append(append([]byte{}, a[:min(len(a), tailBytes)]...), b[:min(len(b), tailBytes)]...)
	line := strings.TrimRight(string(text[:min(len(text), tailBytes)]), "\r\n")
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.why == "" {
		if why, ok := strings.CutPrefix(line, "panic: "); ok {
			w.why = why
		} else if strings.HasPrefix(line, "fatal error: ") {
			w.why = line
		}
	}
	w.traceback.line(strings.ToValidUTF8(line, "?"))
	if len(w.last) == TailLines {
		w.last = append(w.last[:0], w.last[1:]...)
	}
	w.last = append(w.last, strings.ToValidUTF8(line, "?"))
}

func (w *Tailer) outOfMemory() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return job.OutOfMemory(w.why)
}

// Tail returns the last lines, and any panic or exception that was detected.
func (w *Tailer) Tail() job.Tail {
	w.mu.Lock()
	defer w.mu.Unlock()
	return job.Tail{Lines: append([]string(nil), w.last...), Panic: w.why, Raised: w.traceback.exception}
}
