package hostsel

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"

	"github.com/gorun-ml/gorun/launcher/internal/cli"
)

// srun can run the same command as several tasks: srun -n 8 gorun train.go. Task 0 launches the job on all nodes.
// The other tasks only wait for it, because Slurm may be configured to end a step some time after any task exits.
//
//	task 0   gorun ──────────────────────────── exits, for any reason
//	         └ orphaned shell: waits for the exit, then runs scancel ─────┐
//	task 1   gorun waits ─────────────────────────────────── SIGWINCH ────┘ exits
//
// Slurm delivers the signal, so no port is needed and no one else can send it. SIGWINCH is harmless to processes
// that are not waiting for it. It is sent repeatedly until the step ends, because a task may start late.

// exitWatchScript is a shell script that waits for gorun to exit, and then signals the other tasks of its Slurm
// step with scancel. It detects the exit by EOF on standard input. $1 is the step, and $2 the signal number.
const exitWatchScript = `trap '' HUP INT TERM
exec 3<&0
{
	cat <&3
	n=0
	while [ $n -lt 100 ] && ! scancel --signal="$2" "$1" 2>&1 | grep -qE 'Invalid|completed'; do
		sleep 1
		n=$((n + 1))
	done
} </dev/null >/dev/null 2>&1 &`

// releaseTasksOnExit starts a background process that, when this process exits, signals the other tasks of the
// Slurm job step so that they stop waiting and exit too. The caller must keep the returned file open until then.
func releaseTasksOnExit(step string) (*os.File, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer func() { _ = r.Close() }() // the shell has its own copy
	cmd := exec.Command("/bin/sh", "-c", exitWatchScript, "sh", step, strconv.Itoa(int(syscall.SIGWINCH)))
	cmd.Stdin = r
	if err := cmd.Run(); err != nil { // the shell exits and leaves the watcher in the background
		_ = w.Close() // the pipe has no reader
		return nil, fmt.Errorf("srun started %s as several tasks, but the shell that ends them failed to start: %w", step, err)
	}
	return w, nil
}

// waitForTask blocks a Slurm task other than task 0 until task 0, which launches the job, has exited. It also
// returns on a termination signal.
func waitForTask() {
	over := make(chan os.Signal, 1)
	cli.Notify(over, syscall.SIGWINCH)
	<-over // Slurm ends the step in any case
}
