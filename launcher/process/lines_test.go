package process

import (
	"bytes"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/launcher/job"
)

// capture writes a rank's output to a Stream in pieces of chop bytes.
func capture(t *testing.T, written []byte, chop int) (raw, shown string, last job.Tail) {
	t.Helper()
	var label atomic.Int32
	label.Store(7)
	var rawBuf, shownBuf bytes.Buffer
	w := &Tailer{}
	s := &Stream{Label: &label, Watch: w, Emit: func(rank int, raw, prefixed []byte) {
		if rank != 7 {
			t.Errorf("rank %d, want 7", rank)
		}
		if raw == nil {
			return // a progress bar preview, which a slow test can trigger
		}
		rawBuf.Write(raw)
		shownBuf.Write(prefixed)
		if len(prefixed) > 0 && prefixed[len(prefixed)-1] != '\n' {
			t.Errorf("passed on a part of a line: %q", prefixed)
		}
	}}
	for len(written) > 0 {
		n := min(chop, len(written))
		s.write(written[:n])
		written = written[n:]
	}
	s.Flush()
	return rawBuf.String(), shownBuf.String(), w.Tail()
}

func TestLinesAreWholeAndPrefixed(t *testing.T) {
	long, accents := strings.Repeat("x", lineBytes), strings.Repeat("é", lineBytes/2-1)
	for _, c := range []struct{ name, written, shown string }{
		{"nothing", "", ""},
		{"a line", "a\n", "[7] a\n"},
		{"lines", "a\n\nb\n", "[7] a\n[7] \n[7] b\n"},
		{"no end", "a\nb", "[7] a\n[7] b\n"},
		{"binary", "\x00\xff\r\n\x1b[1m", "[7] \x00\xff\r\n[7] \x1b[1m\n"},
		{"drawn again", "\r 10 %\r 20 %\nb\n", "[7]  20 %\n[7] b\n"},
		{"drawn from the end", "10 %\r20 %\r\nb\n", "[7] 20 %\r\n[7] b\n"},
		{"drawn, not ended", "10 %\r20 %\r", "[7] 20 %\r\n"},
		{"drawn and left", "10 %\r\r\nb", "[7] 10 %\n[7] b\n"},
		{"drawn and wiped", "10 %\r    \rb\n", "[7] b\n"},
		{"too long", long + "yz\nb\n", "[7] " + long + "\n[7] yz\n[7] b\n"},
		{"too long for whole characters", "a" + accents + "éé\n", "[7] a" + accents + "\n[7] éé\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, chop := range []int{1, 3, 1 << 20} {
				raw, shown, _ := capture(t, []byte(c.written), chop)
				if raw != c.written {
					t.Errorf("in pieces of %d: kept %.100q, want %.100q", chop, raw, c.written)
				}
				if shown != c.shown {
					t.Errorf("in pieces of %d: shown %.100q, want %.100q", chop, shown, c.shown)
				}
			}
		})
	}
}

func TestTailOfStandardError(t *testing.T) {
	_, _, last := capture(t, []byte(strings.Repeat("noise\n", 50)+"panic: runtime error: nil map\n\ngoroutine 1 [running]:\nmain.main()\n"), 5)
	if last.Panic != "runtime error: nil map" {
		t.Errorf("panic %q", last.Panic)
	}
	if n := len(last.Lines); n != TailLines || last.Lines[n-1] != "main.main()" {
		t.Errorf("tail %q", last.Lines)
	}
	_, _, last = capture(t, []byte("fatal error: all goroutines are asleep - deadlock!\n"), 100)
	if last.Panic != "fatal error: all goroutines are asleep - deadlock!" {
		t.Errorf("panic %q", last.Panic)
	}
	_, _, last = capture(t, []byte(strings.Repeat("long", 1000)+"\n"), 100)
	if len(last.Lines) != 1 || len(last.Lines[0]) > tailBytes {
		t.Errorf("tail keeps %d bytes, want at most %d", len(last.Lines[0]), tailBytes)
	}
}

// Output read before a pipe's deadline expired is still emitted.
func TestStreamEndsWithItsReader(t *testing.T) {
	var label atomic.Int32
	var shown bytes.Buffer
	s := &Stream{Label: &label, Emit: func(_ int, _, p []byte) { shown.Write(p) }}
	s.copy(iotest.TimeoutReader(iotest.OneByteReader(strings.NewReader("ab"))))
	if shown.String() != "[0] a\n" {
		t.Errorf("shown %q", shown.String())
	}
}

// A progress bar's updates are shown promptly, even if its line does not end for an hour.
func TestADrawnLineIsShownWithinASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var label atomic.Int32
		var shown, raw bytes.Buffer
		s := &Stream{Label: &label, Emit: func(rank int, r, p []byte) {
			raw.Write(r)
			shown.Write(p)
			if r == nil && len(p) == 0 {
				fmt.Fprintf(&shown, "wiped %d\n", rank)
			}
		}}
		look := func() string { // returns the output since the last call
			synctest.Wait()
			s.mu.Lock() // Emit runs under this lock
			defer s.mu.Unlock()
			text := shown.String()
			shown.Reset()
			return text
		}
		want := func(text string) {
			t.Helper()
			if got := look(); got != text {
				t.Errorf("shown %q, want %q", got, text)
			}
		}
		s.write([]byte("\r 10 %"))
		<-time.After(time.Second)
		want("[0]  10 %\n")
		for i := range 10_000 { // one update per millisecond for 10 s
			s.write(fmt.Appendf(nil, "\r %d", i))
			<-time.After(time.Millisecond)
		}
		if n := strings.Count(look(), "\n"); n < 10 || n > 13 {
			t.Errorf("shown %d times in 10 s", n)
		}
		<-time.After(time.Second)
		if last := look(); last != "[0]  9999\n" {
			t.Errorf("shown last: %q", last)
		}
		if held := cap(s.partial) + cap(s.raw) + cap(s.out) + cap(s.sketch.before); held > 1000 {
			t.Errorf("%d bytes are held for a short line", held)
		}
		label.Store(3) // the process's rank has changed
		s.write([]byte("\r done"))
		<-time.After(time.Second)
		want("wiped 0\n[3]  done\n")
		s.write([]byte("\r      \r"))
		<-time.After(time.Second)
		want("wiped 3\n")
		s.write([]byte("a line\n"))
		<-time.After(time.Hour)
		want("[3] a line\n")
		s.write([]byte("no \\r, no end"))
		<-time.After(time.Hour)
		want("")
		s.Flush()
		want("[3] no \\r, no end\n")
		if n := strings.Count(raw.String(), "\r"); n != 10_004 || !strings.HasPrefix(raw.String(), "\r 10 %\r 0\r 1\r 2") {
			t.Errorf("kept %d of 10004 looks", n)
		}
	})
}

func FuzzLines(f *testing.F) {
	f.Add([]byte("a\nb\r\nc"), 2)
	f.Add(bytes.Repeat([]byte("0123456789abcdef"), 9000), 1000)
	f.Fuzz(func(t *testing.T, written []byte, chop int) {
		raw, shown, _ := capture(t, written, max(1, chop))
		// Without the added prefixes and newlines, the output equals the input. The exception is a redrawn line, of
		// which only the final state is shown.
		var joined strings.Builder
		for line := range strings.Lines(shown) {
			rest, ok := strings.CutPrefix(line, "[7] ")
			if !ok || len(rest) > lineBytes+1 {
				t.Fatalf("line of %d bytes, prefix %v", len(rest), ok)
			}
			joined.WriteString(rest)
		}
		if raw != string(written) {
			t.Errorf("kept %d bytes of %d: differ", len(raw), len(written))
		}
		plain := strings.NewReplacer("\n", "", "\r", "")
		want := plain.Replace(string(written))
		for line := range bytes.Lines(written) {
			if len(line) > lineBytes {
				return // the line is split, so a redraw hides only one part of it
			}
		}
		if bytes.ContainsRune(written, '\r') {
			want = ""
			for line := range strings.Lines(string(written)) {
				last := ""
				for _, look := range strings.Split(strings.TrimRight(line, "\r\n"), "\r") {
					last = look
				}
				want += last
			}
		}
		if got := plain.Replace(joined.String()); got != want {
			t.Errorf("shown %.200q, want %.200q", got, want)
		}
	})
}

func TestTheDumpAfterOutOfMemoryCanBeHidden(t *testing.T) {
	const dump = "\ngoroutine 1 [running]:\nruntime.throw()\n"
	for fatal, want := range map[string]string{"fatal error: out of memory\n": "", "fatal error: concurrent map writes\n": dump} {
		var shown bytes.Buffer
		s := &Stream{Label: new(atomic.Int32), Watch: &Tailer{}, NoDump: true, Emit: func(_ int, raw, _ []byte) { shown.Write(raw) }}
		s.write([]byte(fatal + dump))
		s.Flush()
		if shown.String() != fatal+want {
			t.Errorf("shown: %q, want %q", &shown, fatal+want)
		}
	}
}
