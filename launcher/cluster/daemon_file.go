package cluster

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
	"github.com/gorun-ml/gorun/launcher/private"
)

// A daemonFile is the record that a daemon writes to the runtime directory, so that local commands can find the
// daemon. The file has mode 0600 and is locked for as long as the daemon runs.
type daemonFile struct {
	Name    string `json:"name"`
	Control string `json:"control"` // host:port
	PID     int    `json:"pid"`
}

const daemonFileSuffix = ".agent"

// writeDaemonFile records a running daemon's name, control address and PID in a locked file in the runtime
// directory dir. It returns a function that removes the file.
func writeDaemonFile(dir string, t daemonFile) (remove func(), err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if _, err := readDaemonFiles(dir); err != nil { // checks the directory and removes the files of killed daemons
		return nil, err
	}
	data, err := json.Marshal(t)
	if err != nil {
		return nil, err
	}
	// Lock the file before renaming it, so that it never looks stale.
	f, err := atomicfile.Create(dir, atomicfile.Options{Perm: 0o600, Durability: atomicfile.SyncNone, KeepOpen: true})
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, strconv.Itoa(t.PID)+daemonFileSuffix)
	err = private.Lock(f.File)
	if err == nil {
		_, err = f.Write(data)
	}
	if err == nil {
		err = f.Commit(path)
	}
	if err != nil {
		f.Discard()
		return nil, err
	}
	return func() {
		_ = os.Remove(path) // on failure, the next reader removes it
		_ = f.Close()
	}, nil
}

// readDaemonFiles returns the records of the daemons running on this host from the runtime directory dir, and
// removes those of dead daemons.
func readDaemonFiles(dir string) ([]daemonFile, error) {
	if _, err := os.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err := private.Folder(dir); err != nil {
		return nil, err
	}
	names, err := filepath.Glob(filepath.Join(dir, "*"+daemonFileSuffix))
	if err != nil {
		return nil, err
	}
	var all []daemonFile
	for _, name := range names {
		f, err := os.Open(name)
		if err != nil {
			continue // the file was just removed
		}
		var t daemonFile
		bad := json.NewDecoder(io.LimitReader(f, 4096)).Decode(&t)
		if private.Lock(f) == nil { // its daemon has exited
			_ = os.Remove(name)
		} else if bad == nil {
			all = append(all, t)
		}
		_ = f.Close() // read-only
	}
	return all, nil
}
