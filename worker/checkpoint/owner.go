package checkpoint

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/gorun-ml/gorun/internal/sys/access"
)

// ownerVariable is the environment variable that holds the user ID of a job's owner when its ranks run as another
// user, as on a shared cluster.
const ownerVariable = "GORUN_CHECKPOINT_OWNER"

// diskFor returns the file system implementation for writing checkpoints. If the environment, which lookup reads,
// names another user as the job's owner, the implementation gives that user access to new files.
func diskFor(lookup func(string) (string, bool)) disk {
	if lookup == nil {
		return osDisk{}
	}
	text, _ := lookup(ownerVariable)
	if uid, err := strconv.Atoi(text); err == nil && uid > 0 && uid != os.Geteuid() {
		return ownersDisk{owner: uid}
	}
	return osDisk{}
}

// ownersDisk wraps the real file system for ranks that run as a different user than the job's owner. It gives the
// owner access to every file and directory that it creates.
type ownersDisk struct {
	osDisk
	owner int
}

func (d ownersDisk) mkdir(path string) error {
	if err := d.osDisk.mkdir(path); err != nil {
		return err
	}
	return d.give(path)
}

func (d ownersDisk) create(path string) (file, error) {
	f, err := d.osDisk.create(path)
	if err != nil {
		return nil, err
	}
	if err := d.give(path); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (d ownersDisk) give(path string) error {
	if err := access.Give(path, d.owner); err != nil {
		return fmt.Errorf("giving the job's owner access: %w", err)
	}
	return nil
}
