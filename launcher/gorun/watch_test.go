package main

import (
	"errors"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/gorun-ml/gorun/internal/net/ports"
	"github.com/gorun-ml/gorun/internal/testutil/freeze"
	"github.com/gorun-ml/gorun/launcher/steer"
)

// The interval and timeout for polling other processes.
const (
	lookEvery = 20 * time.Millisecond
	lookFor   = 2 * time.Minute
)

// look calls seen until it is true, and fails the script if that takes too long.
func look(ts *testscript.TestScript, what string, bound time.Duration, seen func() bool) {
	again := time.NewTicker(lookEvery)
	defer again.Stop()
	late := time.NewTimer(bound)
	defer late.Stop()
	for !seen() {
		select {
		case <-again.C:
		case <-late.C:
			ts.Fatalf("%s: not within %v", what, bound)
		}
	}
}

// randomKey is the key of a script's *rand.Rand among its values.
type randomKey struct{}

func randomOf(ts *testscript.TestScript) *rand.Rand { return ts.Value(randomKey{}).(*rand.Rand) }

// reach RANK LOW HIGH NAME waits until the given rank of the only job has completed a random step between LOW and
// HIGH, and sets NAME to the rank's PID.
func await(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 4 {
		ts.Fatalf("usage: reach RANK LOW HIGH NAME")
	}
	var n [3]int
	for i := range n {
		var err error
		n[i], err = strconv.Atoi(args[i])
		ts.Check(err)
	}
	rank, step := n[0], n[1]+randomOf(ts).IntN(n[2]-n[1])
	ts.Logf("waiting for step %d", step)
	dir := steer.RuntimeFolder(func(name string) (string, bool) { return ts.Getenv(name), true })
	look(ts, "step "+strconv.Itoa(step), lookFor, func() bool {
		jobs, err := steer.Jobs(dir)
		if err != nil {
			ts.Logf("%v", err) // the job may be starting or exiting
		}
		if len(jobs) != 1 || len(jobs[0].Ranks) <= rank || jobs[0].Ranks[rank].Step < step {
			return false
		}
		ts.Setenv(args[3], strconv.Itoa(jobs[0].Ranks[rank].PID))
		return true
	})
}

// leave FILE BOUND waits up to BOUND until none of the PIDs in FILE is running.
func leave(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: leave FILE BOUND")
	}
	bound, err := time.ParseDuration(args[1])
	ts.Check(err)
	for _, pid := range pidsIn(ts, args[0]) {
		look(ts, "the end of process "+strconv.Itoa(pid), bound, func() bool { return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) })
	}
}

// freeze FILE... stops the PIDs in the files with SIGSTOP, and waits until they have stopped.
func freezeAll(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: freeze FILE...")
	}
	for _, file := range args {
		for _, pid := range pidsIn(ts, file) {
			ts.Check(freeze.Process(pid))
		}
	}
}

// pidsIn returns the PIDs in a file, which must have at least one.
func pidsIn(ts *testscript.TestScript, file string) (pids []int) {
	for text := range strings.FieldsSeq(ts.ReadFile(file)) {
		pid, err := strconv.Atoi(text)
		ts.Check(err)
		pids = append(pids, pid)
	}
	if len(pids) == 0 {
		ts.Fatalf("%s names no process", file)
	}
	return pids
}

// clock records the current time. since BOUND fails if more than BOUND has passed since then.
func clock(ts *testscript.TestScript, _ bool, _ []string) {
	ts.Setenv("CLOCK", strconv.FormatInt(time.Now().UnixNano(), 10))
}

func since(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: since BOUND")
	}
	bound, err := time.ParseDuration(args[0])
	ts.Check(err)
	start, err := strconv.ParseInt(ts.Getenv("CLOCK"), 10, 64)
	ts.Check(err)
	if took := time.Since(time.Unix(0, start)); took > bound {
		ts.Fatalf("it took %v, want at most %v", took, bound)
	}
}

// port [NAME] sets MASTER_PORT, or NAME, to a port that is free.
func port(ts *testscript.TestScript, _ bool, args []string) {
	free, err := ports.Free("127.0.0.1", 1)
	ts.Check(err)
	name := "MASTER_PORT"
	if len(args) > 0 {
		name = args[0]
	}
	ts.Setenv(name, strconv.Itoa(free[0]))
}

// smalldisk DIR KIB [FILES] mounts a file system at DIR that holds at most KIB KiB and FILES files.
func smalldisk(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 || len(args) > 3 {
		ts.Fatalf("usage: smalldisk DIR KIB [FILES]")
	}
	dir, size := ts.MkAbs(args[0]), args[1]+"k"
	if len(args) > 2 {
		n, err := strconv.Atoi(args[2])
		ts.Check(err)
		size += ",nr_inodes=" + strconv.Itoa(n+1) // DIR itself uses one inode
	}
	ts.Check(ts.Exec("mkdir", dir))
	ts.Check(mountSmall(dir, size))
	ts.Defer(func() { ts.Check(unmountSmall(dir)) })
}

// mayMount reports whether this user may mount a file system in dir.
func mayMount(dir string) bool {
	if mountSmall(dir, "64k") != nil {
		return false
	}
	return unmountSmall(filepath.Clean(dir)) == nil
}
