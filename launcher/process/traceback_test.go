package process

import (
	"strings"
	"testing"
)

func TestTailHasLastException(t *testing.T) {
	const python = "[rank1]: Traceback (most recent call last):\n[rank1]:   File \"t.py\", line 1\n[rank1]: Mishap: label 17\n"
	for _, c := range []struct{ stderr, want string }{
		{python + strings.Repeat("uploading\n", 50), "Mishap: label 17"},
		{python + strings.Repeat("step\n", 300), ""},
		{strings.ReplaceAll(python, "[rank1]: ", "[rank1]: [rank1]: "), "Mishap: label 17"},
		{"ValueError: only a log line\n", ""},
		{"terminate called after throwing an instance of 'c10::Error'\n  what():  Watchdog caught it\nframe #0\n", "Watchdog caught it"},
	} {
		var w Tailer
		for line := range strings.Lines(c.stderr) {
			w.line(nil, []byte(line))
		}
		if got := w.Tail().Raised; got != c.want {
			t.Errorf("%.80q: exception %q, want %q", c.stderr, got, c.want)
		}
	}
}
