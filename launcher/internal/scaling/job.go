package scaling

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/internal/subjob"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/words"
)

// pollEvery is how often a running job's metrics are read. Doing it more often would take CPU time from the ranks.
const pollEvery = 250 * time.Millisecond

// howToReport is the advice printed when the benchmarked program reports no training steps to gorun.
const howToReport = "it must train with gorun's library: " +
	`in Python, use a torch optimizer with the backend "gorun", or with Horovod's API, ` +
	"hvd.DistributedOptimizer or hvd.report after each step"

// command returns the gorun command for one benchmark job, which trains for the given number of steps with the size
// and algorithm of v.
func (r *runner) command(j *subjob.Job, v variant, steps int) *exec.Cmd {
	flags := []string{
		"--np", strconv.Itoa(v.ranks), "--max-steps", strconv.Itoa(steps), "--restarts", "0", "--elastic-timeout", "0",
		"--algorithm", cmp.Or(v.algorithm, control.AlgorithmAuto), "--log-format", "text",
	}
	if r.Threads > 0 {
		flags = append(flags, "--threads", strconv.Itoa(r.Threads)) // overrides the variable in gorun's own environment
		for _, name := range threadVariables {
			flags = append(flags, "--env", name+"="+strconv.Itoa(r.Threads))
		}
	}
	cmd := exec.Command(r.Gorun, slices.Concat(r.Flags, flags, j.Flags(), []string{"--", r.Executable}, r.Args)...)
	cmd.Env = append(slices.Clone(r.Environ), control.BenchmarkVariable+"=true", "GORUN_SCALE_BATCH="+strconv.FormatBool(r.Weak))
	return cmd
}

// runJob runs one benchmark job with the size and algorithm of v for limit steps, and shows its progress under
// label. It returns each rank's setup (its host and cores) and the metrics of each step.
func (r *runner) runJob(label string, v variant, limit int) ([]control.Setup, []journal.Metrics, error) {
	j := &subjob.Job{Dir: filepath.Join(r.dir, label)}
	ended := make(chan struct{})
	if err := j.Start(r.command(j, v, limit), func() { close(ended) }); err != nil {
		return nil, nil, words.Refuse("starting a job: %v", err)
	}
	steps, err := r.follow(j, ended, func(done int) string { return fmt.Sprintf("%s: %v: step %d of %d", label, v, done, limit) })
	if err != nil {
		return nil, nil, err
	}
	r.passWarnings(j)
	verdict := j.Verdict()
	return verdict.Setups, steps, r.judge(verdict, v, limit)
}

// follow waits for a job to end and returns its steps. It stops the job and returns an error if a signal arrives or
// the first step times out. After the first step, the job's own launcher detects stalled ranks.
func (r *runner) follow(j *subjob.Job, ended <-chan struct{}, status func(done int) string) (steps []journal.Metrics, err error) {
	var offset int64
	add := func(m journal.Metrics) { steps = append(steps, m) }
	read := func() { offset = subjob.ReadSteps(filepath.Join(j.Dir, subjob.MetricsName), offset, add) }
	poll := time.NewTicker(pollEvery)
	defer poll.Stop()
	began := time.Now()
	said := began
	for {
		select {
		case <-ended:
			read()
			return steps, err
		case s := <-r.signals:
			err = r.interrupted(s)
			j.Stop()
		case now := <-poll.C:
			read()
			switch {
			case err != nil:
			case len(steps) == 0 && now.Sub(began) > r.StartTimeout:
				err = &words.Refusal{Status: control.StatusTemporary, Text: fmt.Sprintf(
					"%s has reported no step within %v: raise --start-timeout if it starts slowly; %s",
					r.Program, r.StartTimeout, howToReport)}
				j.Stop()
			case r.screen.To.Terminal:
				r.screen.Draw([]string{status(len(steps))})
			case now.Sub(said) >= journal.PlainEvery:
				said = now
				r.screen.Say("%s", status(len(steps)))
			}
		}
	}
}

func (r *runner) interrupted(s os.Signal) error {
	number, _ := s.(syscall.Signal)
	text := fmt.Sprintf("stopped by %s after %d of %s", words.Signal(s), len(r.done), words.Plural(len(r.schedule()), "run"))
	return &words.Refusal{Status: 128 + int(number), Text: text}
}

// passWarnings prints each distinct warning from the jobs once, because warnings may explain the results.
func (r *runner) passWarnings(j *subjob.Job) {
	log, _ := os.ReadFile(filepath.Join(j.Dir, subjob.LogName)) // the verdict does not depend on it
	for line := range strings.Lines(string(log)) {
		if strings.HasPrefix(line, "gorun: warning: ") && !r.warned[line] {
			r.warned[line] = true
			r.screen.Print(words.Line(line))
		}
	}
}

// judge checks the outcome of a benchmark job. It returns an error unless the job succeeded and ran exactly limit
// steps with the size and algorithm of v.
func (p Plan) judge(verdict job.Verdict, v variant, limit int) error {
	switch {
	case !verdict.OK:
		return &words.Refusal{
			Status: cmp.Or(verdict.Status, control.StatusTemporary), Lines: verdict.Cause.Stderr,
			Text: fmt.Sprintf("%s at %v: %v", p.Program, v, verdict.Cause),
		}
	case verdict.Steps == 0:
		return words.Refuse("%s has reported no steps: %s", p.Program, howToReport)
	case verdict.Steps > limit:
		return words.Refuse("%s did not stop after %s: it uses an older version of gorun's library; update it",
			p.Program, words.Plural(limit, "step"))
	case !verdict.MaxStepsReached || verdict.Steps < limit:
		return words.Refuse("%s ends after %s at %v, and the benchmark needs more than %d: "+
			"give it more epochs, or lower --steps and --warmup",
			p.Program, words.Plural(verdict.Steps, "step"), v, p.Warmup+p.Steps)
	case len(verdict.Setups) != v.ranks:
		return &words.Refusal{Status: control.StatusTemporary, Text: fmt.Sprintf(
			"%s at %v: only %d ranks reported the end of the job: run the benchmark again", p.Program, v, len(verdict.Setups))}
	}
	used := verdict.Setups[0].Algorithm
	if v.algorithm != "" && v.algorithm != control.AlgorithmAuto && used != v.algorithm {
		return words.Refuse("--algorithm %s: %s sets Network.Algorithm to %s: remove one of the two",
			v.algorithm, p.Program, used)
	}
	return nil
}
