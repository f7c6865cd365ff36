package dist

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"

	G "gorgonia.org/gorgonia"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// faultVariable makes the test binary a training program. Its value names a fault for step 6.
const faultVariable = "DIST_TEST_FAULT"

func TestMain(m *testing.M) {
	fault, isRank := os.LookupEnv(faultVariable)
	if !isRank {
		os.Exit(m.Run())
	}
	launcher := os.Getppid()
	job := Init()
	defer job.Close()
	if strings.HasPrefix(fault, "compiled") {
		trainCompiled(job, fault == "compiled, kill")
		return
	}
	if fault == "large graph" {
		runLargeGraph(job)
	}
	if fault == "other graph" {
		newRegression(G.Float32, batch, 1, nil).compile(job)
	}
	if fault == "two graphs" {
		compiled(job, func() {}, nil)
	}
	weights := usual(job, G.Float64, adam(), func(_ *regression, b Batch) {
		if b.Step != 5 || b.Discarded {
			return
		}
		switch {
		case fault == "kill" && job.Rank() == 0 && os.Mkdir("killed", 0o700) == nil:
			_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
		case fault == "orphan":
			if job.Rank() == 0 {
				_ = syscall.Kill(launcher, syscall.SIGKILL)
			}
			select {}
		case fault == "panic":
			panic("out of paper")
		}
	})
	if job.Rank() == 0 {
		fmt.Println("weights", weights)
	}
}

// trainCompiled runs the program compiled. A kill comes between RunAll and Step.
func trainCompiled(job *Job, kill bool) {
	calls := 0
	weights := compiled(job, func() {
		if calls++; kill && calls == 18 && job.Rank() == 1 && os.Mkdir("killed-compiled", 0o700) == nil {
			_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
		}
	}, nil)
	if job.Rank() == 0 {
		fmt.Println("weights", weights)
	}
}

// runLargeGraph runs a graph with an input and a result of 64 MiB each, and exits on an error, as programs do with log.Fatal.
func runLargeGraph(job *Job) {
	g := G.NewGraph()
	G.Must(G.Tanh(G.NewMatrix(g, G.Float32, G.WithShape(4096, 4096), G.WithName("x"), G.WithInit(G.Zeroes()))))
	if job.Machine(g).RunAll() != nil {
		os.Exit(3)
	}
}

// buildRunner builds gorun. The returned function starts the program with gorun's flags, or alone if there are none,
// and returns the weights that it prints.
func buildRunner(t *testing.T) func(fault, flags string, status int, want string) (weights string) {
	dir := t.TempDir()
	gorun := filepath.Join(dir, "gorun")
	build := exec.Command("go", "build", "-buildvcs=false", "-ldflags", "-s -w", "-o", gorun, "../../launcher/gorun")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return func(fault, flags string, status int, want string) (weights string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), self)
		if flags != "" {
			cmd = exec.CommandContext(t.Context(), gorun, append(strings.Fields("--stall 2m "+flags), self)...)
		}
		cmd.Dir, cmd.Env = dir, append(os.Environ(), faultVariable+"="+fault, "XDG_STATE_HOME="+dir, "XDG_CACHE_HOME="+dir)
		out, err := cmd.CombinedOutput()
		if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
			t.Fatal(err)
		}
		if got := cmd.ProcessState.ExitCode(); got != status || !strings.Contains(string(out), want) {
			t.Fatalf("%s with the fault %q: status %d, want %d and %q in:\n%s", flags, fault, got, status, want, out)
		}
		return regexp.MustCompile(`weights \[.*`).FindString(string(out))
	}
}

// TestProcesses runs Init's own path, with gorun and real processes.
func TestProcesses(t *testing.T) {
	testsize.Long(t)
	run := buildRunner(t)
	run("compiled, kill", "-np 3 --transport tcp", 0, run("compiled", "-np 3 --transport tcp", 0, "weights ["))
	run("", "-np 2 --device cuda", 0, "--device cuda has no effect")
	run("", "-np 2 --require-gpu", 64, "--require-gpu: --device cuda has no effect")

	run("", "", 0, fmt.Sprint("weights ", ranks(1, usualAdam).must(t)))
	want := run("", "-np 3", 0, "weights [")
	run("kill", "-np 3", 0, want)

	run("panic", "-np 3 --restarts 0 --checkpoint panicked", 1, "out of paper")
	run("", "-np 3 --checkpoint panicked --resume", 0, "5 steps done")

	if runtime.GOOS == "linux" { // elsewhere, the output of ranks ends with the launcher
		run("orphan", "-np 3 --checkpoint orphaned", -1, "has lost the launcher: saved")
		run("", "-np 3 --checkpoint orphaned --resume", 0, "5 steps done")
	}

	if got := run("", "-np 3 --checkpoint limited --max-steps 3", 0, "samples/s"); got != "" {
		t.Errorf("the code after the loop ran at --max-steps, and printed %s", got)
	}
	run("", "-np 3 --checkpoint limited --resume", 0, want)
}
