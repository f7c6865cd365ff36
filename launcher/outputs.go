package launcher

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"syscall"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/internal/sys/disk"
	"github.com/gorun-ml/gorun/launcher/internal/envlist"
	"github.com/gorun-ml/gorun/launcher/internal/uploads"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// resolveOutputs converts file:// URLs to paths, and rejects URLs that gorun can't write to.
func (o *Options) resolveOutputs() error {
	for _, f := range []struct {
		flag string
		path *string
	}{{"--verdict", &o.Verdict}, {"--output", &o.Output}, {"--metrics", &o.Metrics}} {
		place, err := mirror.Resolve(*f.path)
		if err == nil && store.IsAddress(place) {
			err = uploads.Check(place, f.path != &o.Output, envlist.Lookup(o.Environ))
		}
		if err != nil {
			*f.path = "" // don't try to write there
			return refuse("%s %v", f.flag, err)
		}
		*f.path = place
	}
	return nil
}

// checkOutputs returns an error if the path of --verdict or --output is not writable. Without this check the
// problem would show late, because the verdict is written at the end of the job, and a rank's log file when the
// rank first prints. --metrics needs no check, because that file is opened before the ranks start.
func (l *launch) checkOutputs() error {
	if l.Detach { // other hosts write them
		return nil
	}
	if path := l.Verdict; path != "" {
		if err := l.checkVerdict(); err != nil {
			l.Verdict = "" // don't try to write the verdict there
			return &Refusal{Status: control.StatusCheckpoint, Text: fmt.Sprintf("--verdict %s: %v: choose a writable file", path, err)}
		}
	}
	if l.Output == "" || store.IsAddress(l.Output) {
		return nil
	}
	// A full disk only loses log lines, and may have space again soon.
	if err := disk.Writable(l.Output); err != nil && !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
		return refuse("--output %s: %v: choose a writable directory", l.Output, err)
	}
	return nil
}

func (l *launch) checkVerdict() error {
	if !store.IsAddress(l.Verdict) {
		return disk.Replaceable(l.Verdict)
	}
	return uploads.Probe(context.Background(), l.Verdict, envlist.Lookup(l.Environ))
}

// stageOutputs redirects --metrics and --output to local files if they are object store URLs. The files are uploaded
// later.
func (l *launch) stageOutputs(ctx context.Context) (err error) {
	lookup := envlist.Lookup(l.Environ)
	if store.IsAddress(l.Metrics) {
		l.Metrics, err = l.uploads.AddFile(ctx, "--metrics", l.Metrics, l.Checkpoint.Resume, lookup)
	}
	if err == nil && store.IsAddress(l.Output) {
		l.Output, err = l.uploads.AddLogs(ctx, "--output", l.Output, l.Checkpoint.Resume, lookup)
	}
	if err != nil {
		return refuse("%v", err)
	}
	return nil
}

// writeVerdict atomically writes v, the job's final result, to the --verdict location: a file or an object store
// URL.
func (l *launch) writeVerdict(v job.Verdict) error {
	place, err := mirror.Resolve(l.Verdict)
	if err != nil {
		return fmt.Errorf("verdict: %w", err)
	}
	if !store.IsAddress(place) {
		return journal.WriteVerdict(v, place)
	}
	text, err := json.Marshal(v)
	if err == nil {
		err = uploads.Put(context.Background(), place, append(text, '\n'), envlist.Lookup(l.Environ))
	}
	if err != nil {
		return fmt.Errorf("verdict: %s: %w", place, err)
	}
	return nil
}
