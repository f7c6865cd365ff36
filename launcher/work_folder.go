package launcher

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/gorun-ml/gorun/launcher/private"
)

// heldFile in a folder is locked as long as the process lives that works there.
const heldFile = ".held"

// workFolder makes a folder for a job's files on this host, and removes those of processes that were killed.
func workFolder(job string) (path string, remove func(), err error) {
	sweep(os.TempDir())
	if path, err = os.MkdirTemp("", "gorun-"+job+"-"); err != nil { // 0700
		return "", nil, err
	}
	held, err := os.CreateTemp(path, ".new-*") // 0600
	if err != nil {
		return "", nil, errors.Join(err, os.RemoveAll(path))
	}
	// Locked before it has its name, or another process would take the folder for left behind.
	if err = private.Lock(held); err == nil {
		err = os.Rename(held.Name(), filepath.Join(path, heldFile))
	}
	if err != nil {
		return "", nil, errors.Join(err, held.Close(), os.RemoveAll(path))
	}
	return path, func() {
		_ = os.RemoveAll(path) // what stays is in the system's folder for such files
		_ = held.Close()
	}, nil
}

// sweep removes folders that nobody works in any more.
func sweep(dir string) {
	left, _ := filepath.Glob(filepath.Join(dir, "gorun-*", heldFile)) // no pattern of ours is bad
	for _, name := range left {
		f, err := os.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			continue // another user's, or gone
		}
		if private.Lock(f) == nil {
			_ = os.RemoveAll(filepath.Dir(name)) // else the next one tries
		}
		_ = f.Close() // nothing was written
	}
}
