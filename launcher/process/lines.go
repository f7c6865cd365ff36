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
	readBytes = 32 << 10 // read at once from a rank
	lineBytes = 64 << 10 // longest line that is kept whole; longer ones are cut into several
	TailLines = 10
	tailBytes = 512 // of each line
)

// Stream cuts what one rank writes to one of its outputs into whole lines, and passes them
// on with the rank in front. Memory is bounded whatever the rank writes.
//
// A line that is drawn again after a carriage return, as progress bars are, is passed on as it looks
// at its end. Until then, sketches show how it looks.
type Stream struct {
	Label *atomic.Int32 // the rank
	Emit  func(rank int, raw, prefixed []byte)
	Watch *Tailer // of standard error; nil for standard output
	// NoDump hides the stacks that follow when Go's runtime is out of memory. The runtime
	// prints them even under GOTRACEBACK=none.
	NoDump bool

	mu      sync.Mutex
	partial []byte // the beginning of a line whose end has not come yet
	raw     []byte
	out     []byte
	sketch  sketch

	prompts     bool // the rank reads from a terminal, so its prompts are shown
	promptTimer *time.Timer
}

// copy reads r to its end and flushes the last line, whole or not.
func (s *Stream) copy(r io.Reader) {
	buf := make([]byte, readBytes)
	for {
		n, err := r.Read(buf)
		s.write(buf[:n])
		if err != nil { // the end, or a deadline set because nobody will write any more
			s.Flush()
			return
		}
	}
}

// Write takes what was written, for commands that are run.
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

// characters is how many of the first n bytes of p, which has more, are whole characters of UTF-8. What is no text
// is cut after n.
func characters(p []byte, n int) int {
	for back := range utf8.UTFMax {
		if n >= back && utf8.RuneStart(p[n-back]) {
			return n - back
		}
	}
	return n
}

// Flush ends a line that its rank has not ended.
func (s *Stream) Flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sketch.end()
	if len(s.partial) == 0 && len(s.sketch.before) == 0 {
		return
	}
	s.endLine()
}

// endLine passes on the unfinished line as a whole one.
func (s *Stream) endLine() {
	s.raw, s.out = s.raw[:0], s.out[:0]
	s.line(s.prefix(), s.partial, nil, '\n')
	s.partial = nil
	s.pass()
}

// line adds one line, given in two parts, to what is passed on. A line that gorun has cut
// is ended by it where people read, and left as it was in the rank's file.
func (s *Stream) line(prefix string, a, b []byte, end byte) {
	s.move()
	if s.NoDump && s.Watch.outOfMemory() {
		return
	}
	s.raw = append(append(s.raw, a...), b...)
	if len(s.sketch.before) > 0 && len(bytes.TrimRight(a, "\r")) == 0 && len(bytes.TrimRight(b, "\r\n")) == 0 {
		a, b = s.sketch.before, bytes.TrimLeft(b, "\r") // nothing was drawn over it
	}
	s.out = append(append(append(s.out, prefix...), a...), b...)
	if end != 0 {
		s.out = append(s.out, end)
	}
	if s.sketch.shown != nil && bytes.HasSuffix(s.out, []byte("\r\n")) {
		s.out = append(s.out[:len(s.out)-2], '\n') // as it was shown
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

// Tailer keeps a rank's last lines and notices when they say that a Go program panicked, or
// that a Python program raised an exception.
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

// Tail is the end of what it has seen.
func (w *Tailer) Tail() job.Tail {
	w.mu.Lock()
	defer w.mu.Unlock()
	return job.Tail{Lines: append([]string(nil), w.last...), Panic: w.why, Raised: w.traceback.exception}
}
