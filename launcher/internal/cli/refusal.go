package cli

import (
	"errors"
	"slices"
	"syscall"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/formats/hub"
	"github.com/gorun-ml/gorun/launcher"
)

// Refuse returns err as a [launcher.Refusal] with a matching exit status. The message starts with name, which is
// the command or flag that failed.
func Refuse(name string, err error) error {
	text := name + ": " + err.Error()
	if isErrno(err, syscall.ENOSPC, syscall.EDQUOT) {
		text += "; free some space or choose another directory"
	}
	return &launcher.Refusal{Status: StatusOf(err), Text: text}
}

// StatusOf returns the exit status for err. It distinguishes I/O failures and rate limits from usage errors.
func StatusOf(err error) int {
	if isErrno(err, syscall.EIO, syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM) {
		return control.StatusCheckpoint
	}
	if errors.Is(err, hub.ErrRateLimit) {
		return control.StatusTemporary
	}
	return control.StatusUsage
}

func isErrno(err error, numbers ...syscall.Errno) bool {
	return slices.ContainsFunc(numbers, func(n syscall.Errno) bool { return errors.Is(err, n) })
}
