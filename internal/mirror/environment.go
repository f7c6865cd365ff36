package mirror

import (
	"context"
	"os"
	"path/filepath"
	"strconv"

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
