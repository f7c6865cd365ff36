package launcher

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/internal/sys/disk"
)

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
	prefix, name := mirror.Split(l.Verdict)
	b, err := store.Open(prefix, lookIn(l.Environ))
	if err != nil {
		return err
	}
	defer b.Close()
	return b.Probe(context.Background(), "."+name+".probe") // use another name, because programs may be waiting for the verdict to appear
}
