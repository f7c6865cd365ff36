package standalone

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/address"
	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/internal/sys/awake"
	"github.com/gorun-ml/gorun/internal/sys/checksum"
)

// JoinStep joins this Slurm task to a job as a rank. The job consists of all tasks in the step that have the same
// program and arguments. If there are no others, the result is nil. Notes on how the tasks were grouped go to stderr.
func JoinStep(ctx context.Context, step platform.Step, args []string, stderr io.Writer) (_ *control.Bare, rank int, err error) {
	key, err := platform.ReadKey(step.KeyFile)
	if err != nil {
		return nil, 0, fmt.Errorf("%w: %w", control.ErrAuth, err)
	}
	ctx, cancel := awake.WithTimeoutCause(ctx, step.Within, fmt.Errorf("no answer within %v", step.Within))
	defer cancel()
	bare, seat, err := control.DialStep(ctx, control.StepTask{
		Step: step.Name, Index: step.Task, Count: step.Tasks, Command: commandDigest(args),
		Host: step.Host, Ports: step.Ports, Listens: step.Listens, Key: key,
	})
	if err != nil {
		return nil, 0, fmt.Errorf("task %d of %d in Slurm step %s: %w: every task must start a training program: "+
			"GORUN_START_TIMEOUT allows more time, and with GORUN_NODES=1 each trains alone",
			step.Task, step.Tasks, step.Name, err)
	}
	if step.Task == 0 {
		for _, line := range stepNotes(step, seat) {
			_, _ = fmt.Fprintf(stderr, "%s: %s\n", filepath.Base(args[0]), line) // nowhere to report an error
		}
	}
	return bare, seat.Rank, nil
}

// commandDigest identifies this program and its arguments. It ignores the program's directory, because each node
// may have its own copy.
func commandDigest(args []string) string {
	path, _ := os.Executable()
	content, _ := checksum.File(path) // on error, only the name is used
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q", filepath.Base(args[0]), content, args[1:])))
}

// stepNotes returns notes for the user about how a Slurm step's tasks were grouped.
func stepNotes(step platform.Step, seat control.Seat) (lines []string) {
	if seat.Jobs > 1 {
		lines = append(lines, fmt.Sprintf("the %d tasks of Slurm step %s differ in program or arguments, and form %d separate jobs",
			step.Tasks, step.Name, seat.Jobs))
	}
	if step.Components > 0 {
		lines = append(lines, fmt.Sprintf("Slurm step %s uses only part of a heterogeneous job: srun --het-group=0-%d uses all components",
			step.Name, step.Components-1))
	}
	if step.KeyFile == "" && seat.Jobs < step.Tasks && !address.Stays(step.Host) {
		lines = append(lines, step.Trusted())
	}
	return lines
}

// Printing wraps rank 0's connection to the job when Slurm starts the ranks without a launcher. It makes the rank
// print the job's log and summary itself, as a process that trains alone does.
type Printing struct {
	*control.Bare
	Out io.Writer
}

// Say prints a line of the log.
func (j Printing) Say(_ context.Context, line string) error {
	_, err := fmt.Fprintln(j.Out, line)
	return err
}

// Finish prints the summary and ends the job.
func (j Printing) Finish(ctx context.Context, f control.Finish) error {
	if len(f.Summary) > 0 {
		_ = j.Say(ctx, strings.Join(f.Summary, " · ")) // a closed output must not keep the job from ending
	}
	return j.Bare.Finish(ctx, f)
}
