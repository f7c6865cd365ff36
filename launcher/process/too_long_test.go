package process

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/gorun-ml/gorun/launcher/job"
)

func TestArgumentsThatAreTooLong(t *testing.T) {
	long := strings.Repeat("x", 1000)
	many := slices.Repeat([]string{long}, 3000)
	for _, c := range []struct {
		err       error
		args, env []string
		want      string
	}{
		{syscall.ENOENT, []string{"a"}, nil, "no such file or directory"},
		{syscall.E2BIG, []string{"a", strings.Repeat("x", LongestString)}, nil, "argument list too long: argument 1 has 131072 bytes, and the kernel's limit is 131071: pass it in a file"},
		{syscall.E2BIG, []string{"a"}, []string{"BIG=" + strings.Repeat("x", LongestString)}, "argument list too long: variable BIG has 131076 bytes, and the kernel's limit is 131071: pass it in a file"},
		{syscall.E2BIG, many, []string{"A=b"}, "argument list too long: the arguments have 2957 KiB and the environment has 1 KiB, and the kernel's limit for both is 2048 KiB: pass them in a file, or raise ulimit -s"},
	} {
		if got := TooLong(c.err, c.args, c.env, 8<<20); got.Error() != c.want || !errors.Is(got, c.err) {
			t.Errorf("%v\nwant %s", got, c.want)
		}
	}
	// The kernel enforces the same limit.
	a := NewAgent(nil, func(bool, int, []byte, []byte) {}, func(job.Event) {})
	_, err := a.Start(Spec{Member: "0.1", Path: "/bin/true", Env: []string{"BIG=" + strings.Repeat("x", LongestString)}})
	if err == nil || !strings.Contains(err.Error(), "variable BIG has 131076 bytes") {
		t.Errorf("started with a variable that is too long: %v", err)
	}
	if _, err = a.Start(Spec{Member: "0.2", Path: "/bin/true", Env: []string{"BIG=" + strings.Repeat("x", LongestString-5)}}); err != nil {
		t.Errorf("not started with the longest variable there can be: %v", err)
	}
	a.Close(job.DrainWithin)
}
