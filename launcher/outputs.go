package launcher

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/disk"
	"github.com/gorun-ml/gorun/internal/mirror"
	"github.com/gorun-ml/gorun/internal/store"
)

// checkOutputs refuses a job whose --verdict or --output could not be written. The verdict is written
// only at the end, and a rank's log at its first line. --metrics is opened before the ranks start.
func (l *launch) checkOutputs() error {
	if l.Detach { // other hosts write them
		return nil
	}
	if path := l.Verdict; path != "" {
		if err := l.checkVerdict(); err != nil {
			l.Verdict = "" // there is nowhere to write it to
			return &Refusal{Status: control.StatusCheckpoint, Text: fmt.Sprintf("--verdict %s: %v: name a file that you can write to", path, err)}
		}
	}
	if l.Output == "" || store.IsAddress(l.Output) {
		return nil
	}
	// A full disk costs only log lines, and may have room again soon.
	if err := disk.Writable(l.Output); err != nil && !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
		return refuse("--output %s: %v: name a folder that you can write to", l.Output, err)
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
	return b.Probe(context.Background(), "."+name+".probe") // others may be waiting for the verdict to appear
}
