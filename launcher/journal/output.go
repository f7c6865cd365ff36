// Package journal (implementation detail) displays and records a job's output and progress. [Output] multiplexes the
// ranks' output, gorun's own messages and the live progress line. [MetricsFile] writes per-step metrics. [Server]
// serves the stored output and events to clients such as gorun logs.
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
	"github.com/gorun-ml/gorun/internal/sys/disk"
	"github.com/gorun-ml/gorun/launcher/internal/logs"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	queueChunks     = 64                     // each at most 32 KiB plus prefixes
	redraw          = 100 * time.Millisecond // minimum interval between redraws of the live line
	terminalTimeout = time.Second            // wait for a blocked terminal before dropping lines
	closeTimeout    = 2 * time.Second        // timeout for emptying the queue at the end
)

// Output displays the ranks' output, gorun's messages and the live progress line, and can write one log file per
// rank. A single goroutine writes to the terminal, so lines are never interleaved.
//
// If ranks write faster than a file or pipe accepts, they block, as they would without gorun. A terminal doesn't
// block them: lines that it can't accept within a second are dropped and counted. The per-rank files are always
// complete.
type Output struct {
	Log    zerolog.Logger // gorun's own log; it never blocks
	Stdout *Sink
	Stderr *Sink
	Kept   *Backlog // stores displayed lines for clients; may be nil; set it before any output
	manner Manner

	chunks chan chunk
	notes  chan string
	stop   chan struct{}
	done   chan struct{}

	Moved atomic.Bool // another process has written to the terminal and moved the cursor

	mu       sync.Mutex
	live     string
	sketches map[lineSource]sketchOf
	files    map[int]*os.File
	fileErr  bool
	dropped  int
	stuck    bool // the terminal has been blocked for a while
}

type chunk struct {
	to   *Sink
	data []byte
}

// A Sink is gorun's standard output or standard error.
type Sink struct {
	W        io.Writer
	Terminal bool
	Width    func() int
	failed   bool // used by the output's goroutine only
}

// NewSink returns a Sink that writes to f, which may be a terminal.
func NewSink(f *os.File) *Sink {
	fd := int(f.Fd())
	return &Sink{W: f, Terminal: term.IsTerminal(fd), Width: func() int {
		if w, _, err := term.GetSize(fd); err == nil && w > 0 {
			return w
		}
		return 80
	}}
}

// NewOutput returns an Output and starts its writer goroutine. The caller must call Close.
func NewOutput(stdout, stderr *Sink, m Manner) (*Output, error) {
	o := &Output{
		Stdout: stdout, Stderr: stderr, manner: m,
		chunks: make(chan chunk, queueChunks), notes: make(chan string, 256),
		stop: make(chan struct{}), done: make(chan struct{}), files: map[int]*os.File{}, sketches: map[lineSource]sketchOf{},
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

// Rank outputs whole lines of a rank. raw holds the lines as the rank wrote them, for its log file. prefixed holds
// them with the rank prefix, for the sink. raw is nil for a line that the rank is still redrawing. The caller may
// reuse both slices after Rank returns.
func (o *Output) Rank(to *Sink, rank int, raw, prefixed []byte) {
	if o.manner.Files != "" && len(raw) > 0 {
		o.keep(rank, raw)
	}
	shown := prefixed
	if o.manner.Bare {
		shown = raw
	}
	by := lineSource{rank, control.FromStdout}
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
	wait := time.NewTimer(terminalTimeout)
	defer wait.Stop()
	select {
	case o.chunks <- c:
		o.flow(0)
	case <-o.done:
	case <-wait.C:
		o.flow(countLines(prefixed))
	}
}

// Lines outputs whole lines of a rank, as [Output.Rank] does, to standard error if stderr is set and otherwise to
// standard output. It is a process.Emitter.
func (o *Output) Lines(stderr bool, rank int, raw, prefixed []byte) {
	to := o.Stdout
	if stderr {
		to = o.Stderr
	}
	o.Rank(to, rank, raw, prefixed)
}

// flow adds dropped to the count of output lines that were discarded because the terminal is too slow. A call with
// dropped == 0 means that the terminal has caught up: flow then logs the count and resets it.
func (o *Output) flow(dropped int) {
	o.mu.Lock()
	said := 0
	if o.stuck = dropped > 0; !o.stuck {
		said, o.dropped = o.dropped, 0
	}
	o.dropped += dropped
	o.mu.Unlock()
	if said > 0 {
		o.Warn(fmt.Sprintf("%s of rank output not shown: the terminal is too slow; --output DIR keeps them all", words.Plural(said, "line")))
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

// keep appends to a rank's log file.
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
		_, err = f.Write(raw) // a single append, because both of a rank's streams share the file
	}
	if err == nil {
		return
	}
	o.mu.Lock()
	first := !o.fileErr
	o.fileErr = true
	o.mu.Unlock()
	if first {
		o.Warn(fmt.Sprintf("--output: %v: some rank output is lost; the job continues", err))
	}
}

// remember stores output lines in the job's [Backlog], from which gorun logs reads them.
func (o *Output) remember(from control.Origin, rank int, lines []byte) {
	if err := o.Kept.Add(from, rank, lines); err != nil {
		o.Warn(fmt.Sprintf("%v: gorun logs will miss some lines; the job continues", err))
	}
}

// Live reports whether a continuously updated progress line (the live line) is displayed at the bottom of a
// terminal.
func (o *Output) Live() bool { return o.Stderr.Terminal && !o.manner.Style.ForMachines() }

// now returns the current progress line, even if it isn't displayed.
func (o *Output) now() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.live
}

// Progress replaces the progress line that is shown at the bottom of a terminal.
func (o *Output) Progress(line string) {
	o.mu.Lock()
	o.live = line
	o.mu.Unlock()
}

// Close flushes the queued output and then prints the last lines, even if Quiet is set. It gives up after two
// seconds if the terminal or pipe is blocked.
func (o *Output) Close(last ...string) error {
	o.Progress("")
	o.mu.Lock()
	dropped := o.dropped
	o.mu.Unlock()
	if dropped > 0 {
		var lost logs.Lines
		log := o.manner.Logger(&lost)
		log.Warn().Msg(words.Plural(dropped, "line") + " of rank output not shown: the terminal was too slow; --output DIR keeps them all")
		last = append(lost, last...)
	}
	final := make(chan struct{})
	go func() { // not joined if the terminal is blocked, because the process then exits
		defer close(final)
		close(o.stop)
		<-o.done
		for _, line := range last {
			_ = o.Stderr.write([]byte(line + "\n"))
		}
	}()
	timer := time.NewTimer(closeTimeout)
	defer timer.Stop()
	select {
	case <-final:
	case <-timer.C:
		return errors.New("output: the terminal or pipe is blocked: the last lines are lost")
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	var errs []error
	for _, f := range o.files {
		errs = append(errs, f.Close())
	}
	return errors.Join(errs...)
}

// run writes output until stop is closed and the queues are empty.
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
			log.Warn().Msg("standard output: " + err.Error() + ": some rank output is lost; the job continues")
			for _, line := range lost {
				_ = o.Stderr.write([]byte(line + "\n"))
			}
		}
	}
	for {
		select { // gorun's messages first, as they precede the ranks' later output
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

// write writes p to the sink. After one write has failed, later failures return nil, so that a closed pipe is
// reported only once.
func (s *Sink) write(p []byte) error {
	if s.failed {
		_, _ = s.W.Write(p) // a full disk may have space again; the loss was already reported
		return nil
	}
	_, err := s.W.Write(p)
	s.failed = err != nil
	return err
}

// Clip truncates a line to the given number of columns, so that redrawing it stays on one row.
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
