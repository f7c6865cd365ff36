package launcher

import (
	"context"
	"os"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/storage/marker"
	"github.com/gorun-ml/gorun/launcher/internal/allocation"
	"github.com/gorun-ml/gorun/launcher/internal/build"
	"github.com/gorun-ml/gorun/launcher/internal/envlist"
	"github.com/gorun-ml/gorun/launcher/internal/experiment"
	"github.com/gorun-ml/gorun/launcher/job"
)

// identifyExperiment sets what ranks record in checkpoints, and compare when they choose a run to resume. command is
// the program before it was built or given an interpreter.
func (o *Options) identifyExperiment(ctx context.Context, command build.Command) {
	c := &o.Checkpoint
	if c.Dir == "" {
		return
	}
	c.ArrayTask = allocation.ArrayIndex(envlist.Lookup(o.Environ))
	if o.Own { // gorun's built-in programs compare their settings themselves
		return
	}
	var inputs map[string]string
	if c.OnPlatform {
		inputs = experiment.Inputs(ctx, command, o.Forward, o.Environ)
	}
	c.Arguments, c.Inputs = recordedArguments(command.Args), control.EncodeArguments(inputs)
}

const markTimeout = 10 * time.Second

// markFinished records the success of a job on a platform. Platforms don't restart such a job, so the next one with
// the same command is another experiment.
func (o *Options) markFinished(v job.Verdict) error {
	step, unsaved := strconv.Atoi(strings.TrimPrefix(path.Base(v.Saved), "step-"))
	if !o.Checkpoint.OnPlatform || o.Own || !v.OK || v.MaxStepsReached || unsaved != nil {
		return nil
	}
	markers, err := marker.Open(o.Checkpoint.Dir, envlist.Lookup(o.Environ))
	if err != nil {
		return err
	}
	defer markers.Close()
	ctx, cancel := context.WithTimeout(context.Background(), markTimeout)
	defer cancel()
	return markers.MarkFinished(ctx, v.Run, step)
}

// awaitOrphans delays a resuming job while ranks that have lost their launcher are saving to its checkpoint location.
// It fails only if a signal arrives. The ranks report an unusable location.
func (l *launch) awaitOrphans(signals <-chan os.Signal) error {
	if !l.Checkpoint.Resume {
		return nil
	}
	markers, err := marker.Open(l.Checkpoint.Dir, envlist.Lookup(l.Environ))
	if err != nil {
		return nil
	}
	defer markers.Close()
	ctx, done := untilSignal(signals)
	ctx, cancel := context.WithTimeout(ctx, control.SavePatience)
	defer cancel()
	waited := false
	err = markers.AwaitSaved(ctx, func() {
		waited = true
		l.out.Warn("waiting for ranks that have lost their launcher to finish saving in " + l.Checkpoint.Dir)
	})
	stopped := done()
	if waited && err != nil && stopped == nil {
		l.out.Warn("resuming without their checkpoint: " + err.Error())
	}
	return stopped
}
