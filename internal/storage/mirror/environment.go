package mirror

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/disk"
)

// Here returns a Host that uses this process's environment variables and the user's cache directory, and prints
// progress to standard error.
func Here() Host { return Host{Lookup: os.LookupEnv, Cache: cache, Progress: os.Stderr} }

// Local returns a local path for a path or an object store URL, downloading the data if necessary. It is
// [Host.Local] on Here(), for callers that have no context. The store's own timeouts apply.
func Local(text string) (string, error) { return Here().Local(context.Background(), text) }

// cache creates and returns the root directory for downloaded objects. It is in the user's cache directory, or else
// in the temporary directory, because users in containers often have no cache directory.
func cache() (string, error) {
	if dir, err := os.UserCacheDir(); err == nil {
		dir = filepath.Join(dir, "gorun", "stores")
		if err = os.MkdirAll(dir, 0o700); err == nil || os.Getenv("XDG_CACHE_HOME") != "" {
			return dir, err
		}
	}
	dir := filepath.Join(os.TempDir(), "gorun-stores-"+strconv.Itoa(os.Getuid()))
	return dir, disk.Private(dir)
}

// Unsent creates a directory for results that could not be uploaded. They may be the only copy, so it is in the
// user's state directory rather than in a cache.
func Unsent() (string, error) {
	state := os.Getenv("XDG_STATE_HOME")
	if home, err := os.UserHomeDir(); !filepath.IsAbs(state) && err == nil {
		state = filepath.Join(home, ".local", "state")
	}
	if dir := filepath.Join(state, "gorun", "unsent"); filepath.IsAbs(dir) && os.MkdirAll(dir, 0o700) == nil {
		return os.MkdirTemp(dir, time.Now().Format("2006-01-02-"))
	}
	return os.MkdirTemp("", "gorun-unsent-")
}
