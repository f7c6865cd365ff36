package main

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/gorun-ml/gorun/internal/storage/store/storetest"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/internal/testutil/testseed"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

func TestMain(m *testing.M) {
	// A shell's & ignores SIGINT, and nohup SIGHUP. Children inherit that unless the signal is handled.
	for _, s := range []os.Signal{os.Interrupt, syscall.SIGHUP} {
		if filepath.Ext(os.Args[0]) == ".test" && signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
	testscript.Main(m, map[string]func(){
		"gorun":  main,
		"joiner": joiner,
	})
}

// The subsets of the scripts that run with -short and under the race detector. Otherwise all of them run.
var (
	// shortScripts are quick, and together run most commands once.
	shortScripts = []string{
		"bundle", "doctor", "elastic", "generate", "help", "kube", "learn", "maxsteps", "mismatch", "ps", "records", "serve",
		"signals", "topology",
	}
	// raceScripts cover the state that the command's goroutines share.
	raceScripts = []string{"agent", "detach", "elastic", "hosts", "pause", "resize", "siege", "steer", "stop", "train"}
)

func TestScript(t *testing.T) {
	// Scripts build Go programs with the caller's build cache.
	out, err := exec.Command("go", "env", "-json", "GOCACHE", "GOMODCACHE", "GOPROXY", "GOFLAGS").Output()
	if err != nil {
		t.Fatal(err)
	}
	var goenv map[string]string
	if err := json.Unmarshal(out, &goenv); err != nil {
		t.Fatal(err)
	}
	gorun, err := exec.LookPath("gorun") // installed by TestMain
	if err != nil {
		t.Fatal(err)
	}
	mountable := mayMount(t.TempDir())
	seed := testseed.Draw(t)
	dir, files := "testdata/script", []string(nil)
	var part []string
	switch {
	case testing.Short():
		part = shortScripts
	case testsize.Race:
		part = raceScripts
	}
	for _, name := range part {
		files = append(files, filepath.Join(dir, name+".txtar"))
	}
	if len(files) > 0 {
		dir = ""
	}
	testscript.Run(t, testscript.Params{
		Dir: dir, Files: files,
		Setup: func(e *testscript.Env) error {
			for name, value := range goenv {
				e.Setenv(name, value)
			}
			repo, err := filepath.Abs("../..")
			if err != nil {
				return err
			}
			e.Setenv("REPO", repo)
			e.Values[randomKey{}] = rand.New(rand.NewPCG(seed, 0))
			for name, value := range storetest.Nowhere() {
				e.Setenv(name, value)
			}
			// Build without cgo, as elsewhere, and disable the race detector's one-second sleep at exit.
			e.Setenv("CGO_ENABLED", "0")
			e.Setenv("GORACE", os.Getenv("GORACE")+" atexit_sleep_ms=0")
			e.Setenv("XDG_RUNTIME_DIR", filepath.Join(e.WorkDir, "run"))
			// Scripts share the cache of link measurements, as one user's jobs do.
			e.Setenv("XDG_CACHE_HOME", filepath.Join(filepath.Dir(gorun), "cache"))
			e.Setenv("XDG_STATE_HOME", filepath.Join(e.WorkDir, "state"))
			// gorun refuses a key in a directory that the group can write to, as it could under umask 002.
			if err := os.Chmod(e.WorkDir, 0o755); err != nil {
				return err
			}
			return os.MkdirAll(filepath.Join(e.WorkDir, "run"), 0o700)
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"provide": provide,

			"status": status,
			"gone":   gone,
			"screen": screen,
			"lines":  lines,
			"losses": losses,
			"flip":   flip,

			"parameters": parameters,

			"reach":     await,
			"leave":     leave,
			"freeze":    freezeAll,
			"clock":     clock,
			"since":     since,
			"port":      port,
			"smalldisk": smalldisk,
			"bucket":    bucket,
			"object":    object,
			"preempts":  preempts,
			"refuser":   refuser,
			"besiege":   besiege,
			"heard":     heard,
			"confine":   confine,
			"bundled":   bundled,
			"charted":   charted,
			"tiny":      tiny,
			"quoted":    quoted,
			"matrix":    matrix,
			"infer":     infer,
			"registry":  ociRegistry,
			"unpacked":  unpacked,
			"post":      post,
			"insist":    insist,
			"shows":     shows,
		},
		Condition: func(name string) (bool, error) {
			switch name {
			case "root":
				return os.Geteuid() == 0, nil
			case "mount":
				return mountable, nil
			case "confine":
				return mayConfine(), nil
			case "namespaces": // network, mount and UTS namespaces
				return exec.Command("unshare", "-nmu", "ip", "link", "set", "lo", "up").Run() == nil, nil
			case "capture":
				return mayCapture(), nil
			case "torch":
				return exec.Command("/usr/bin/python3", "-c", "import importlib.util as u; exit(u.find_spec('torch') is None)").Run() == nil, nil
			}
			return false, fmt.Errorf("unknown condition %s", name)
		},
	})
}

// status N COMMAND... runs a command that must exit with status N.
func status(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: status N COMMAND...")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	err = ts.Exec(args[1], args[2:]...)
	got := 0
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		got = exit.ExitCode()
	} else {
		ts.Check(err)
	}
	if got != want {
		ts.Fatalf("ended with status %d, want %d", got, want)
	}
}

// gone FILE checks that none of the PIDs in FILE is running.
func gone(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: gone FILE")
	}
	for _, pid := range pidsIn(ts, args[0]) {
		if err := syscall.Kill(pid, 0); !errors.Is(err, syscall.ESRCH) {
			ts.Fatalf("process %d is there: %v", pid, err)
		}
	}
}

// screen FILE checks that a text fits on a terminal of 24 by 80.
func screen(ts *testscript.TestScript, neg bool, args []string) {
	text := strings.TrimRight(ts.ReadFile(args[0]), "\n")
	if n := strings.Count(text, "\n") + 1; n > 24 {
		ts.Fatalf("%d lines, want at most 24", n)
	}
	for line := range strings.Lines(text) {
		if n := len([]rune(strings.TrimRight(line, "\n"))); n > 80 {
			ts.Fatalf("%d columns, want at most 80: %s", n, line)
		}
	}
}

// lines N FILE checks that FILE has N lines.
func lines(ts *testscript.TestScript, neg bool, args []string) {
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	text := ts.ReadFile(args[1])
	if got := strings.Count(text, "\n"); got != want {
		ts.Fatalf("%s has %d lines, want %d:\n%s", args[1], got, want, text)
	}
}

// losses A B TOLERANCE checks that each step in the metrics file B has the same loss as in A.
func losses(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: losses A B TOLERANCE")
	}
	tolerance, err := strconv.ParseFloat(args[2], 64)
	ts.Check(err)
	want, got := lossOfSteps(ts, args[0]), lossOfSteps(ts, args[1])
	if len(got) == 0 {
		ts.Fatalf("%s has no step", args[1])
	}
	for step, g := range got {
		if w, ok := want[step]; !ok || !approx.Equal(g, w, tolerance) {
			ts.Fatalf("step %d: loss %g, want %g within %g", step, g, w, tolerance)
		}
	}
}

func lossOfSteps(ts *testscript.TestScript, file string) map[int]float64 {
	losses := map[int]float64{}
	for line := range strings.Lines(ts.ReadFile(file)) {
		var m struct {
			Step int
			Loss float64
		}
		ts.Check(json.Unmarshal([]byte(line), &m))
		losses[m.Step] = m.Loss
	}
	return losses
}

// matches returns the files that match a pattern, in sorted order.
func matches(ts *testscript.TestScript, pattern string) []string {
	found, err := filepath.Glob(ts.MkAbs(pattern))
	ts.Check(err)
	if len(found) == 0 {
		ts.Fatalf("no file matches %s", pattern)
	}
	return found
}

// flip PATTERN flips one bit in the last byte of the first matching file.
func flip(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: flip FILE")
	}
	path := matches(ts, args[0])[0]
	data, err := os.ReadFile(path)
	ts.Check(err)
	data[len(data)-1] ^= 1
	ts.Check(os.WriteFile(path, data, 0o600))
}

// parameters A B checks that two models are bitwise identical. A and B are files, or patterns that match a model's
// shards.
func parameters(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: parameters A B")
	}
	tensors := func(path string) string {
		raw, err := os.ReadFile(path)
		ts.Check(err)
		text := string(raw)
		if len(text) < 8 {
			ts.Fatalf("%s is no model", path)
		}
		header := 8 + binary.LittleEndian.Uint64([]byte(text)) // skipped, because it contains the job ID
		if header >= uint64(len(text)) {
			ts.Fatalf("%s holds no tensors", path)
		}
		return text[header:]
	}
	all := func(pattern string) (sum string) {
		for _, path := range matches(ts, pattern) {
			sum += tensors(path)
		}
		return sum
	}
	if all(args[0]) != all(args[1]) {
		ts.Fatalf("%s and %s differ", args[0], args[1])
	}
}
