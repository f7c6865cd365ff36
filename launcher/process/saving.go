package process

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"syscall"

	"github.com/gorun-ml/gorun/internal/control"
)

// A rank of a job with checkpoints saves its state when it loses the launcher, and then exits. Only a process that
// has read the job's secret is connected to the launcher. Any other would never notice the loss, and is killed.

// checkpoints reports whether the process belongs to a job that writes emergency checkpoints.
func (o Spec) checkpoints() bool { return slices.Contains(o.Env, control.EmergencyVariable+"=true") }

// saves reports whether the process would save its state without the launcher. If not, it can no longer join the job.
func (p *process) saves() bool {
	if p.secret == nil {
		return false
	}
	_, err := p.secret.Read(make([]byte, 1)) // never blocks, because the write end is closed
	return err == io.EOF
}

// AwaitSaves is called before Close if the launcher is lost. It waits until the ranks that save a checkpoint have
// exited, or ctx is done, and kills the other processes at once.
func (a *Agent) AwaitSaves(ctx context.Context) {
	a.Resume()
	a.mu.Lock()
	all := slices.Collect(maps.Values(a.procs))
	a.mu.Unlock()
	var saving []*process
	for _, p := range all {
		if p.saves() {
			saving = append(saving, p)
			continue
		}
		p.killed.Store(true)
		p.signal(syscall.SIGKILL)
	}
	for _, p := range saving {
		select {
		case <-p.exited:
		case <-ctx.Done():
		}
	}
}

// OutliveToSave lets the ranks of a job with checkpoints survive the death of this process until they have saved.
// The launcher calls it before it starts any rank. What the ranks then print on standard error goes to stderr.
func (a *Agent) OutliveToSave(stderr *os.File) { a.orphanOutput = stderr }

// saveGuardScript does the work of AwaitSaves and Close for one rank, if the agent's process dies. It also reads the
// rank's output, which would otherwise raise SIGPIPE. $1 is the time limit in seconds. Descriptors 3 to 5 are the
// rank's standard output, standard error and secret.
const saveGuardScript = `trap '' HUP INT QUIT TERM TSTP TTOU USR1 USR2 XCPU
read -r group && ! read -r word || exit
cat <&3 >/dev/null 2>&1 &
{ cat >&2 || cat >/dev/null; } <&4 &
exec 2>/dev/null
left=$1
[ $(wc -c <&5) = 0 ] || left=0
while [ $left -gt 0 ] && kill -s CONT "$group" && sleep 1; do left=$((left - 1)); done
kill -s KILL -- "-$group"`

// guardSave starts the guard for a rank that is about to start, given the read ends of the rank's pipes. It returns
// nil if the rank must die with this process instead, as on a host without a shell.
func (a *Agent) guardSave(o Spec, pipes ...*os.File) *guard {
	if a.orphanOutput == nil || !o.checkpoints() {
		return nil
	}
	cmd := shell(saveGuardScript, fmt.Sprint(int(control.SavePatience.Seconds())))
	cmd.Stderr = a.orphanOutput
	defer func() { closeAll(cmd.ExtraFiles...) }()
	for _, pipe := range pipes {
		f, err := reopen(pipe)
		if err != nil {
			return nil
		}
		cmd.ExtraFiles = append(cmd.ExtraFiles, f)
	}
	g := &guard{}
	if !g.start(cmd) {
		return nil
	}
	return g
}
