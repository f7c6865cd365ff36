package build

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/gorun-ml/gorun/launcher/journal"
)

// Progress is shown for builds that take longer than progressDelay. These are usually the first build on a machine or
// the first after a large change.
const (
	progressDelay  = time.Second
	redrawInterval = 200 * time.Millisecond
)

// buildState is the progress of a build, parsed from the output of go build -v.
type buildState struct {
	name    string
	stale   map[string]bool // packages that go list reported as stale; nil until it has answered
	done    map[string]bool // packages whose compilation has begun
	now     string
	errText strings.Builder // all other output, which is error messages
}

// parse processes one line of go build's output.
func (b *buildState) parse(line string) {
	text := strings.TrimRight(line, "\r\n")
	module, downloads := strings.CutPrefix(text, "go: downloading ")
	switch {
	case downloads:
		b.now = "downloading " + module
	case text != "" && !strings.ContainsAny(text, " \t:#"):
		b.done[text] = true
		b.now = "compiling " + text
	default:
		b.errText.WriteString(line)
	}
}

// line returns the progress line, or "" if the build has not started any work.
func (b *buildState) line() string {
	switch {
	case b.now != "":
	case b.stale == nil:
		return ""
	default: // all packages are in the cache
		return fmt.Sprintf("building %s: linking", b.name)
	}
	of := ""
	if b.stale != nil {
		all := len(b.stale)
		for pkg := range b.done {
			if !b.stale[pkg] {
				all++
			}
		}
		of = fmt.Sprintf(" of %d", all)
	}
	packages := "packages"
	if len(b.done) == 1 && of == "" {
		packages = "package"
	}
	return fmt.Sprintf("building %s: %d%s %s · %s", b.name, len(b.done), of, packages, b.now)
}

// A progressWriter parses the output of go build and displays its progress, unless its sink is nil. On a terminal it
// redraws a status line. Otherwise it logs a line to the context's logger every journal.PlainEvery.
type progressWriter struct {
	sink *journal.Sink

	mu   sync.Mutex
	now  buildState
	rest string // an incomplete last line
}

// Write consumes the output of go build.
func (b *progressWriter) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.rest += string(p)
	for {
		line, rest, ended := strings.Cut(b.rest, "\n")
		if !ended {
			return len(p), nil
		}
		b.now.parse(line + "\n")
		b.rest = rest
	}
}

// errorOutput returns all error messages that go build has printed.
func (b *progressWriter) errorOutput() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.now.errText.WriteString(b.rest)
	b.rest = ""
	return b.now.errText.String()
}

func (b *progressWriter) line() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.now.line()
}

// show displays the build's progress until ctx is done.
func (b *progressWriter) show(ctx context.Context, list *exec.Cmd) {
	if b.sink == nil {
		return
	}
	every := journal.PlainEvery
	if b.sink.Terminal {
		every = redrawInterval
	}
	select {
	case <-ctx.Done():
		return
	case <-time.After(progressDelay):
	}
	var counted sync.WaitGroup
	defer counted.Wait() // list is killed when ctx is done
	counted.Go(func() { b.count(list) })
	ticks := time.NewTicker(every)
	defer ticks.Stop()
	drawn := false
	for {
		if line := b.line(); b.sink.Terminal && line != "" {
			_, _ = io.WriteString(b.sink.W, "\r\x1b[K"+journal.Clip("gorun: "+line, b.sink.Width()-1)) // progress output is best effort
			drawn = true
		}
		select {
		case <-ctx.Done():
			if drawn {
				_, _ = io.WriteString(b.sink.W, "\r\x1b[K")
			}
			return
		case <-ticks.C:
		}
		if line := b.line(); !b.sink.Terminal && line != "" {
			zerolog.Ctx(ctx).Info().Msg(line)
		}
	}
}

// count runs the go list command in list to find the packages that must be compiled, which give the progress line
// its total. If the command fails, no total is shown.
func (b *progressWriter) count(list *exec.Cmd) {
	runtime.LockOSThread() // as in compile
	out, err := list.Output()
	runtime.UnlockOSThread()
	if err != nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.now.stale = map[string]bool{}
	for _, pkg := range strings.Fields(string(out)) {
		b.now.stale[pkg] = true
	}
}
