package journal

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/launcher/internal/logs"
	"github.com/gorun-ml/gorun/launcher/job"
)

func TestASlowTerminalDoesNotBlockRanks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		screen := &gate{open: make(chan struct{})}
		terminal := &Sink{W: screen, Terminal: true, Width: func() int { return 80 }}
		o, err := NewOutput(terminal, terminal, Manner{})
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		for range 10_000 {
			o.Rank(terminal, 0, []byte("a\n"), []byte("[0] a\n"))
		}
		if took := time.Since(began); took != terminalTimeout {
			t.Errorf("ranks were held up for %v, want %v once", took, terminalTimeout)
		}
		close(screen.open)
		synctest.Wait()
		if err := o.Close("the end"); err != nil {
			t.Fatal(err)
		}
		shown := strings.Count(screen.String(), "[0] a\n")
		if want := fmt.Sprintf("gorun: %d lines of rank output not shown: the terminal was too slow", 10_000-shown); !strings.Contains(screen.String(), want) {
			t.Errorf("%d lines shown; want %q in %q", shown, want, screen.String())
		}
	})
}

func TestAStuckPipeDoesNotHoldUpTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stuck := &gate{open: make(chan struct{})}
		o, err := NewOutput(&Sink{W: stuck}, &Sink{W: stuck}, Manner{})
		if err != nil {
			t.Fatal(err)
		}
		o.Note("one")
		began := time.Now()
		if err := o.Close("the end"); err == nil {
			t.Error("last lines were lost without an error")
		}
		if took := time.Since(began); took != closeTimeout {
			t.Errorf("took %v, want %v", took, closeTimeout)
		}
		close(stuck.open) // unblock the writer goroutine
		synctest.Wait()
	})
}

func TestLiveLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var screen bytes.Buffer
		terminal := &Sink{W: &screen, Terminal: true, Width: func() int { return 12 }}
		o, err := NewOutput(terminal, terminal, Manner{})
		if err != nil {
			t.Fatal(err)
		}
		want := func(text string) {
			t.Helper()
			synctest.Wait()
			if got := screen.String(); got != text {
				t.Errorf("screen %q, want %q", got, text)
			}
			screen.Reset()
		}
		for i := range 1000 { // many updates between two redraws are drawn once
			o.Progress(fmt.Sprintf("step %d", i))
		}
		<-time.After(redraw)
		want("\rstep 999\x1b[K")
		<-time.After(redraw)
		want("")
		o.Rank(terminal, 0, []byte("a\n"), []byte("[0] a\n"))
		want("\r\x1b[K[0] a\n")
		o.Progress("a line that is too long")
		<-time.After(redraw)
		want("\ra line that\x1b[K")
		if err := o.Close("the end"); err != nil {
			t.Fatal(err)
		}
		want("\r\x1b[Kthe end\n")
	})
}

// Each rank's progress bar has its own row above the live line. Complete lines are printed above those rows.
func TestDrawnLinesHavePlacesOnATerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var screen bytes.Buffer
		terminal := &Sink{W: &screen, Terminal: true, Width: func() int { return 12 }}
		o, err := NewOutput(terminal, terminal, Manner{})
		if err != nil {
			t.Fatal(err)
		}
		want := func(text string) {
			t.Helper()
			<-time.After(redraw)
			synctest.Wait()
			if got := screen.String(); got != text {
				t.Errorf("screen %q, want %q", got, text)
			}
			screen.Reset()
		}
		o.Progress("step 1")
		o.Rank(terminal, 1, nil, []byte("[1] 10 %\n"))
		o.Rank(terminal, 0, nil, []byte("[0] \x1b[32m10\x1b[0m % of it\n"))
		want("[0] 10 % of\n[1] 10 %\nstep 1")
		o.Rank(terminal, 1, nil, []byte("[1] 20 %\n"))
		want("\r\x1b[2A\x1b[J[0] 10 % of\n[1] 20 %\nstep 1")
		o.Rank(terminal, 1, []byte("\r20 %\n"), []byte("[1] 20 %\n"))
		want("\r\x1b[2A\x1b[J[1] 20 %\n[0] 10 % of\nstep 1")
		o.Rank(terminal, 0, nil, nil)
		want("\r\x1b[1A\x1b[Jstep 1")
		o.Moved.Store(true) // a shell has written to the terminal since
		o.Rank(terminal, 0, []byte("a\n"), []byte("[0] a\n"))
		want("[0] a\n\rstep 1\x1b[K")
		if err := o.Close("the end"); err != nil {
			t.Fatal(err)
		}
		want("\r\x1b[Kthe end\n")
	})
}

// In a pipe, each shown state of a progress bar is a line, and the final state is not repeated.
func TestDrawnLinesInAPipe(t *testing.T) {
	var out, said bytes.Buffer
	dir := t.TempDir()
	o, err := NewOutput(&Sink{W: &out}, &Sink{W: &said}, Manner{Files: dir})
	if err != nil {
		t.Fatal(err)
	}
	o.Rank(o.Stdout, 0, nil, []byte("[0] 10 %\n"))
	o.Rank(o.Stdout, 1, nil, []byte("[1] 10 %\n"))
	o.Rank(o.Stdout, 0, []byte("\r10 %"), nil)
	o.Rank(o.Stdout, 0, nil, []byte("[0] 20 %\n"))
	o.Rank(o.Stdout, 0, []byte("\r20 %\nb\n"), []byte("[0] 20 %\n[0] b\n"))
	o.Rank(o.Stdout, 1, []byte("\r10 %\r30 %\n"), []byte("[1] 30 %\n"))
	if err := o.Close(); err != nil {
		t.Fatal(err)
	}
	if want := "[0] 10 %\n[1] 10 %\n[0] 20 %\n[0] b\n[1] 30 %\n"; out.String() != want || said.Len() > 0 {
		t.Errorf("shown %q and %q, want %q", out.String(), said.String(), want)
	}
	kept, err := os.ReadFile(filepath.Join(dir, "rank-0.log"))
	if want := "\r10 %\r20 %\nb\n"; err != nil || string(kept) != want {
		t.Errorf("kept %q, %v; want %q", kept, err, want)
	}
}

// In JSON format all output consists of records, even on a terminal.
func TestRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var screen bytes.Buffer
		terminal := &Sink{W: &screen, Terminal: true, Width: func() int { return 80 }}
		o, err := NewOutput(&Sink{W: &screen, Terminal: true}, terminal, Manner{Style: logs.Style{Format: logs.JSON, Level: "warn"}, Job: "7f3a"})
		if err != nil {
			t.Fatal(err)
		}
		o.Progress("step 1")
		o.Note("not asked for")
		o.Tell(job.Note{Line: "rank 1 was lost", Trouble: true, Rank: 1, Host: "h1", Generation: 2})
		<-time.After(2 * redraw)
		o.Rank(o.Stdout, 0, []byte("a \"b\"\n\n"), []byte("[0] a \"b\"\n[0] \n"))
		if err := o.Close(); err != nil {
			t.Fatal(err)
		}
		stamp := time.Now().Format("2006-01-02T15:04:05.000Z07:00")
		was := time.Now().Add(-2 * redraw).Format("2006-01-02T15:04:05.000Z07:00")
		want := `{"level":"warn","job":"7f3a","generation":2,"host":"h1","rank":1,"time":"` + was + `","message":"rank 1 was lost"}` + "\n" +
			`{"job":"7f3a","level":"info","rank":0,"stream":"stdout","message":"a \"b\"","time":"` + stamp + `"}` + "\n" +
			`{"job":"7f3a","level":"info","rank":0,"stream":"stdout","message":"","time":"` + stamp + `"}` + "\n"
		if got := screen.String(); got != want {
			t.Errorf("screen\n%s want\n%s", got, want)
		}
	})
}

func TestFilesOfRanks(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "logs")
	write := func(fresh bool) {
		t.Helper()
		var shown bytes.Buffer
		o, err := NewOutput(&Sink{W: &shown}, &Sink{W: &shown}, Manner{Files: dir, Quiet: true, Append: !fresh})
		if err != nil {
			t.Fatal(err)
		}
		var both sync.WaitGroup
		for rank := range 2 {
			both.Go(func() { o.Rank(o.Stdout, rank, fmt.Appendf(nil, "I am %d\n", rank), nil) })
		}
		both.Wait()
		if err := o.Close(); err != nil {
			t.Fatal(err)
		}
		if shown.Len() > 0 {
			t.Errorf("quiet, but shown: %q", shown.String())
		}
	}
	want := func(text string) {
		t.Helper()
		got, err := os.ReadFile(filepath.Join(dir, "rank-1.log"))
		if err != nil || string(got) != text {
			t.Errorf("file %q, %v; want %q", got, err, text)
		}
	}
	write(true)
	want("I am 1\n")
	write(true)
	want("I am 1\n")
	write(false) // a resumed job appends to its files
	want("I am 1\nI am 1\n")
}

// broken is a writer that always fails.
type broken struct{ err error }

func (b broken) Write([]byte) (int, error) { return 0, b.err }

func TestOutputGoesOnWithoutAReader(t *testing.T) {
	var said bytes.Buffer
	o, err := NewOutput(&Sink{W: broken{os.ErrClosed}}, &Sink{W: &said}, Manner{})
	if err != nil {
		t.Fatal(err)
	}
	for range 1000 {
		o.Rank(o.Stdout, 0, []byte("a\n"), []byte("[0] a\n"))
	}
	if err := o.Close("the end"); err != nil {
		t.Fatal(err)
	}
	if got := said.String(); strings.Count(got, "standard output: ") != 1 || !strings.HasSuffix(got, "the end\n") {
		t.Errorf("said %q", got)
	}
}

// gate is a terminal whose writes block until open is closed.
type gate struct {
	open chan struct{}
	bytes.Buffer
}

func (g *gate) Write(p []byte) (int, error) {
	<-g.open
	return g.Buffer.Write(p)
}
