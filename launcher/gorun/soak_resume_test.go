package main

import (
	"bytes"
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

var (
	endedJobs   = flag.Int("jobs", 6, "number of jobs that TestEndings ends and resumes")
	endedAtOnce = flag.Int("at-once", 6, "number of TestEndings jobs that run concurrently")
)

// The length of each job of TestEndings.
const (
	endedEpochs = 3
	endedSteps  = 20 * endedEpochs
)

// An arrangement is a number of ranks and a parallelism layout.
type arrangement struct {
	np        int
	flags     string // of testdata/train
	redundant bool   // the other ranks hold all of the state if one dies
}

var arrangements = []arrangement{
	{1, "", false},
	{2, "", true},
	{3, "", true},
	{5, "--shard", true},
	{3, "--shard-parameters", true},
	{2, "--stages 2", false},
	{4, "--stages 2", true},
	{2, "--split 2", false},
	{4, "--split 2", true},
}

// TestEndings ends real jobs early, each at a random moment and in one of several ways, and resumes them. Each must
// reach the weights of an undisturbed job, bit for bit, and must lose no step while a rank that held it was alive.
// The seed determines the job, so -seed N -jobs 1 repeats it.
func TestEndings(t *testing.T) {
	newSoaked(t) // builds the program once, or skips the test
	undisturbed := map[arrangement]func() []byte{}
	for _, l := range arrangements {
		undisturbed[l] = sync.OnceValue(func() (weights []byte) {
			t.Run("undisturbed", func(t *testing.T) { weights = newEnded(t, l, t.TempDir()).complete() })
			return weights
		})
	}
	var running sync.WaitGroup
	slots := make(chan struct{}, max(*endedAtOnce, 1))
	for i := range *endedJobs {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			seed := *soakSeed + uint64(i)
			t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) { endAndResume(t, seed, undisturbed) })
		})
	}
	running.Wait()
}

func endAndResume(t *testing.T, seed uint64, undisturbed map[arrangement]func() []byte) {
	way := endings[seed%uint64(len(endings))]
	random := rand.New(rand.NewPCG(seed, 1))
	l := arrangements[random.IntN(len(arrangements))]
	for way.killsRank && !l.redundant {
		l = arrangements[random.IntN(len(arrangements))]
	}
	first := endEarly(t, way, l, seed)
	done, newest := first.stepsDone(), first.newestCheckpoint()
	status := first.job.ProcessState.ExitCode()
	t.Logf("%s, -np %d %s: status %d after %d steps, checkpoint of %d", way.name, l.np, l.flags, status, done, newest)
	// Before the first step, the exit status depends on how far startup had progressed.
	if status == 0 || done > 0 && first.status != 0 && status != first.status {
		t.Errorf("status %d, want %d (0 stands for any failure)", status, first.status)
	}
	if newest < done && !way.losesSteps {
		t.Errorf("all ranks had done %d steps, but the newest checkpoint has %d", done, newest)
	}
	if newest < first.saved {
		t.Errorf("the checkpoint of step %d is gone: the newest has %d", first.saved, newest)
	}

	second := newEnded(t, l, first.folder)
	weights := second.complete("--resume")
	if began := second.firstStep(); began != newest+1 {
		t.Errorf("resumed with step %d, but the newest checkpoint had %d steps", began, newest)
	}
	if want := undisturbed[l](); !bytes.Equal(weights, want) {
		t.Error("the weights differ from those of an undisturbed job")
	}
}

// endEarly runs a job and ends it early. On a busy machine the job may finish first. It is then run again with
// slower steps.
func endEarly(t *testing.T, way ending, l arrangement, seed uint64) *ended {
	for slowness := time.Duration(1); slowness <= 16; slowness *= 2 {
		e := newEnded(t, l, t.TempDir())
		e.random, e.slowness = rand.New(rand.NewPCG(seed, 2)), slowness
		e.at = 1 + e.random.IntN(endedSteps-10)
		inTime := way.end(e)
		e.wait()
		if inTime {
			return e
		}
	}
	t.Fatalf("%s: the job was over before its moment, five times", way.name)
	return nil
}

// ended is one launch of a job of TestEndings.
type ended struct {
	*soaked
	arrangement
	folder   string // shared by all launches of the job
	random   *rand.Rand
	slowness time.Duration // multiplies the step time
	at       int           // the step at which it is ended

	status int // the expected exit status; 0 means any failure
	saved  int // a checkpoint that was seen before the end
}

func newEnded(t *testing.T, l arrangement, folder string) *ended {
	e := &ended{soaked: newSoaked(t), arrangement: l, folder: folder}
	e.env = append(e.env, "TMPDIR="+e.dir) // a killed gorun leaves its temporary directory
	if err := os.Mkdir(e.file("diary"), 0o700); err != nil {
		t.Fatal(err)
	}
	return e
}

func (e *ended) file(name string) string { return filepath.Join(e.dir, name) }
func (e *ended) checkpoints() string     { return filepath.Join(e.folder, "checkpoints") }

// launch starts the job, with further flags for gorun and for the program.
func (e *ended) launch(flags []string, args ...string) {
	e.Cleanup(func() { // runs after start's cleanup has killed the job
		if e.Failed() {
			e.Logf("%s\n%s", strings.Join(e.job.Args, " "), e.said.String())
		}
	})
	e.start(slices.Concat(
		[]string{"-np", strconv.Itoa(e.np), "--oversubscribe", "--deterministic", "--stall", "0", "--grace", "2s", "--checkpoint", e.checkpoints()}, flags,
		[]string{e.train, "--epochs", strconv.Itoa(endedEpochs), "--diary", e.file("diary"), "--save", e.file("weights")}, strings.Fields(e.arrangement.flags), args,
	)...)
}

// wait waits for gorun and all of its ranks to end.
func (e *ended) wait() {
	e.Helper()
	select {
	case <-e.gone:
	case <-time.After(2 * time.Minute):
		e.Fatal("the job has not ended within two minutes")
	}
	e.await("the ranks to end", func() bool { return len(e.living()) == 0 })
}

// complete runs the job to its end, and returns its weights.
func (e *ended) complete(flags ...string) []byte {
	e.Helper()
	e.launch(flags)
	e.wait()
	weights, err := os.ReadFile(e.file("weights"))
	if status := e.job.ProcessState.ExitCode(); status != 0 || err != nil {
		e.Fatalf("status %d, weights: %v", status, err)
	}
	return weights[8+binary.LittleEndian.Uint64(weights):] // without the header, which names the run
}

// diaries returns the steps that each process has completed, counted from 1, by PID. The ranks write these files
// themselves, so the result doesn't depend on what gorun reports.
func (e *ended) diaries() map[int][]int {
	all := map[int][]int{}
	files, _ := filepath.Glob(e.file("diary/*")) // the pattern is valid
	for _, file := range files {
		pid, err := strconv.Atoi(file[strings.LastIndex(file, "-")+1:])
		text, unread := os.ReadFile(file)
		if err != nil || unread != nil {
			e.Fatal(err, unread)
		}
		all[pid] = nil
		for line := range strings.Lines(string(text)) {
			var seconds float64
			var generation, size, step int
			if _, err := fmt.Sscanf(line, "%f %d %d %d\n", &seconds, &generation, &size, &step); err == nil {
				all[pid] = append(all[pid], step+1)
			}
		}
	}
	return all
}

// stepsDone returns the last step that all ranks have completed.
func (e *ended) stepsDone() (last int) {
	ranks := map[int]int{}
	for _, steps := range e.diaries() {
		for _, step := range slices.Compact(steps) {
			ranks[step]++
			if ranks[step] >= e.np {
				last = max(last, step)
			}
		}
	}
	return last
}

// firstStep returns the first step that any rank has done, or the one after the last if there is none.
func (e *ended) firstStep() int {
	first := endedSteps + 1
	for _, steps := range e.diaries() {
		first = slices.Min(append(steps, first))
	}
	return first
}

// living returns the PIDs of the running ranks, in ascending order.
func (e *ended) living() (pids []int) {
	for pid := range e.diaries() {
		// The PID may have been reused by another job.
		if args, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); bytes.Contains(args, []byte(e.file("diary"))) {
			pids = append(pids, pid)
		}
	}
	slices.Sort(pids)
	return pids
}

// newestCheckpoint returns the steps of the newest complete checkpoint, or 0 if there is none.
func (e *ended) newestCheckpoint() (steps int) {
	manifests, _ := filepath.Glob(filepath.Join(e.checkpoints(), "step-*", "manifest.json")) // the pattern is valid
	for _, file := range manifests {
		if n, err := strconv.Atoi(strings.TrimPrefix(filepath.Base(filepath.Dir(file)), "step-")); err == nil {
			steps = max(steps, n)
		}
	}
	return steps
}
