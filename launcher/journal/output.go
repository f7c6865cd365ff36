// Package journal shows what a job writes and how far it is, and keeps what others ask for later.
package journal

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/term"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/disk"
	"github.com/gorun-ml/gorun/internal/logs"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	queueChunks = 64                     // of at most 32 KiB plus prefixes each
	redraw      = 100 * time.Millisecond // of the live line, at most this often
	patience    = time.Second            // with a terminal that takes nothing
	lastWords   = 2 * time.Second        // for the queue to empty at the end
)

// Output shows what ranks write, what gorun says and the live progress line, and keeps one
// file a rank. One goroutine writes to the terminal, so that nothing is cut in two.
//
// Where ranks write faster than their output is taken, a file or a pipe makes them wait, as
// it would without gorun. A terminal doesn't: what it cannot take within a second is dropped
// and counted. Files of ranks are always complete.
type Output struct {
	Log    zerolog.Logger // what gorun itself says; it never waits
	Stdout *Sink
	Stderr *Sink
	Kept   *Backlog // of what is shown, for who asks; nil for none. Set before any is
	manner Manner

	chunks chan chunk
	notes  chan string
	stop   chan struct{}
	done   chan struct{}

	Moved atomic.Bool // the terminal's cursor: others have written since

	mu       sync.Mutex
	live     string
	sketches map[drawer]sketchOf
	files    map[int]*os.File
	fileErr  bool
	dropped  int
	stuck    bool // the terminal has taken nothing for a while
}

type chunk struct {
	to   *Sink
	data []byte
}

// Sink is one of gorun's own outputs.
type Sink struct {
	W        io.Writer
	Terminal bool
	Width    func() int
	failed   bool // used by the output's goroutine only
}

// NewSink is one of gorun's own outputs, which may be a terminal.
func NewSink(f *os.File) *Sink {
	fd := int(f.Fd())
	return &Sink{W: f, Terminal: term.IsTerminal(fd), Width: func() int {
		if w, _, err := term.GetSize(fd); err == nil && w > 0 {
			return w
		}
		return 80
	}}
}

// NewOutput begins to show.
func NewOutput(stdout, stderr *Sink, m Manner) (*Output, error) {
	o := &Output{
		Stdout: stdout, Stderr: stderr, manner: m,
		chunks: make(chan chunk, queueChunks), notes: make(chan string, 256),
		stop: make(chan struct{}), done: make(chan struct{}), files: map[int]*os.File{}, sketches: map[drawer]sketchOf{},
	}
	o.Log = m.Logger(ownLines{o})
	if m.Files != "" {
		if err := os.MkdirAll(m.Files, 0o755); err != nil {
			return nil, err
		}
		if !m.Append {
			old, _ := filepath.Glob(filepath.Join(m.Files, "rank-*.log")) // the pattern is valid
			for _, name := range old {
				if err := os.Remove(name); err != nil {
					return nil, err
				}
			}
		}
	}
	go o.run()
	return o, nil
}

// Rank passes on whole lines of a rank: raw to its file, prefixed to where people look. A line that
// the rank is still drawing comes without raw. It returns when both may be used again.
func (o *Output) Rank(to *Sink, rank int, raw, prefixed []byte) {
	if o.manner.Files != "" && len(raw) > 0 {
		o.keep(rank, raw)
	}
	shown := prefixed
	if o.manner.Bare {
		shown = raw
	}
	by := drawer{rank, control.FromStdout}
	if to == o.Stderr {
		by.from = control.FromStderr
	}
	sketch := raw == nil && !o.manner.Bare
	asLine := !sketch || o.sketched(to, by, shown)
	fresh := shown
	if !sketch {
		fresh = o.finished(by, shown)
	}
	if o.manner.Style.ForMachines() && !o.manner.Bare {
		fresh = o.records(by, fresh)
	}
	o.remember(by.from, rank, fresh)
	if !o.inPlace(to) {
		shown = fresh
	}
	if hidden := o.manner.Quiet && !(o.manner.Result && to == o.Stdout); hidden || !asLine || len(shown) == 0 {
		return
	}
	c := chunk{to, append([]byte(nil), shown...)}
	if !to.Terminal || o.manner.Waits {
		select {
		case o.chunks <- c:
		case <-o.done:
		}
		return
	}
	select {
	case o.chunks <- c:
		o.flow(0)
		return
	default:
	}
	o.mu.Lock()
	stuck := o.stuck
	o.mu.Unlock()
	if stuck {
		o.flow(countLines(prefixed))
		return
	}
	wait := time.NewTimer(patience)
	defer wait.Stop()
	select {
	case o.chunks <- c:
		o.flow(0)
	case <-o.done:
	case <-wait.C:
		o.flow(countLines(prefixed))
	}
}

// Lines is rank by which of a rank's outputs it is, as an agent emits it.
func (o *Output) Lines(stderr bool, rank int, raw, prefixed []byte) {
	to := o.Stdout
	if stderr {
		to = o.Stderr
	}
	o.Rank(to, rank, raw, prefixed)
}

// flow records that lines were dropped or, if none were, that the terminal takes lines again.
func (o *Output) flow(dropped int) {
	o.mu.Lock()
	said := 0
	if o.stuck = dropped > 0; !o.stuck {
		said, o.dropped = o.dropped, 0
	}
	o.dropped += dropped
	o.mu.Unlock()
	if said > 0 {
		o.Warn(fmt.Sprintf("%s of ranks not shown: the terminal is too slow for them; --output DIR keeps them all", words.Plural(said, "line")))
	}
}

func countLines(p []byte) (n int) {
	for _, b := range p {
		if b == '\n' {
			n++
		}
	}
	return n
}

// keep adds to a rank's file.
func (o *Output) keep(rank int, raw []byte) {
	o.mu.Lock()
	f := o.files[rank]
	var err error
	if f == nil {
		f, err = os.OpenFile(filepath.Join(o.manner.Files, fmt.Sprintf("rank-%d.log", rank)), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if err == nil {
			disk.EndLine(f)
			o.files[rank] = f
		}
	}
	o.mu.Unlock()
	if err == nil {
		_, err = f.Write(raw) // appended in one piece: both outputs of a rank go to one file
	}
	if err == nil {
		return
	}
	o.mu.Lock()
	first := !o.fileErr
	o.fileErr = true
	o.mu.Unlock()
	if first {
		o.Warn(fmt.Sprintf("--output: %v: lines of ranks are missing there; the job goes on", err))
	}
}

// remember keeps lines for who asks for them.
func (o *Output) remember(from control.Origin, rank int, lines []byte) {
	if err := o.Kept.Add(from, rank, lines); err != nil {
		o.Warn(fmt.Sprintf("%v: gorun logs misses some lines; the job goes on", err))
	}
}

// Live says whether people see the live line, at the bottom of a terminal.
func (o *Output) Live() bool { return o.Stderr.Terminal && !o.manner.Style.ForMachines() }

// now is the live line, shown or not.
func (o *Output) now() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.live
}

// Progress replaces the live line at the bottom of a terminal.
func (o *Output) Progress(line string) {
	o.mu.Lock()
	o.live = line
	o.mu.Unlock()
}

// Close shows what is still waiting, and then the last lines, quiet or not. It gives up on
// a terminal or pipe that takes nothing for lastWords.
func (o *Output) Close(last ...string) error {
	o.Progress("")
	o.mu.Lock()
	dropped := o.dropped
	o.mu.Unlock()
	if dropped > 0 {
		var lost logs.Lines
		log := o.manner.Logger(&lost)
		log.Warn().Msg(words.Plural(dropped, "line") + " of ranks not shown: the terminal was too slow for them; --output DIR keeps them all")
		last = append(lost, last...)
	}
	final := make(chan struct{})
	go func() { // not joined where a terminal takes nothing: the process is about to end
		defer close(final)
		close(o.stop)
		<-o.done
		for _, line := range last {
			_ = o.Stderr.write([]byte(line + "\n"))
		}
	}()
	timer := time.NewTimer(lastWords)
	defer timer.Stop()
	select {
	case <-final:
	case <-timer.C:
		return errors.New("output: the terminal or pipe takes nothing: last lines are lost")
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	var errs []error
	for _, f := range o.files {
		errs = append(errs, f.Close())
	}
	return errors.Join(errs...)
}

// run writes until it is told to stop and nothing waits.
func (o *Output) run() {
	defer close(o.done)
	var tick <-chan time.Time
	if o.Live() && !o.manner.Quiet {
		t := time.NewTicker(redraw)
		defer t.Stop()
		tick = t.C
	}
	var shown []string
	wipe := func() {
		if !o.Moved.Swap(false) && len(shown) > 0 {
			_ = o.Stderr.write([]byte(wiped(shown)))
		}
		shown = nil
	}
	put := func(to *Sink, data []byte) {
		if to.Terminal {
			wipe()
		}
		if err := to.write(data); err != nil && to == o.Stdout {
			var lost logs.Lines
			log := o.manner.Logger(&lost)
			log.Warn().Msg("standard output: " + err.Error() + ": lines of ranks are missing there; the job goes on")
			for _, line := range lost {
				_ = o.Stderr.write([]byte(line + "\n"))
			}
		}
	}
	for {
		select { // notes first: they were said before what ranks wrote since
		case line := <-o.notes:
			put(o.Stderr, []byte(line))
			continue
		default:
		}
		select {
		case line := <-o.notes:
			put(o.Stderr, []byte(line))
		case c := <-o.chunks:
			put(c.to, c.data)
		case <-tick:
			if o.Moved.Swap(false) {
				shown = nil
			}
			if rows := o.rows(); !slices.Equal(rows, shown) {
				_ = o.Stderr.write([]byte(redrawn(shown, rows)))
				shown = rows
			}
		case <-o.stop:
			for {
				select {
				case line := <-o.notes:
					put(o.Stderr, []byte(line))
					continue
				default:
				}
				select {
				case c := <-o.chunks:
					put(c.to, c.data)
					continue
				default:
				}
				break
			}
			wipe()
			return
		}
	}
}

// write passes p on. It returns an error once: what a reader that is gone misses is not
// told again and again.
func (s *Sink) write(p []byte) error {
	if s.failed {
		_, _ = s.W.Write(p) // a full disk may have room again; that lines are missing was said
		return nil
	}
	_, err := s.W.Write(p)
	s.failed = err != nil
	return err
}

// Clip cuts a line to so many columns, so that redrawing it stays on one row.
func Clip(line string, columns int) string {
	n := 0
	for i := range line {
		if n == columns {
			return line[:i]
		}
		n++
	}
	return line
}
