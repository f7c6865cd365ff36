package mirror

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/gorun-ml/gorun/internal/disk"
)

// Here is this host, by the environment of this process.
func Here() Host { return Host{Lookup: os.LookupEnv, Cache: cache, Progress: os.Stderr} }

// Local is Here's, for readers that have no context: the store's own bounds end it.
func Local(text string) (string, error) { return Here().Local(context.Background(), text) }

// cache is in the user's folder for caches. The user of a container often has none.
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

// Unsent makes a new folder for results that could not be uploaded. They may be the only copy, so
// the folder is with the user's state and not in a cache.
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
