package table

import (
	"os"
	"path/filepath"
	"strconv"

	"github.com/gorun-ml/gorun/internal/sys/disk"
)

// cacheRoot returns the root of the table cache, inside the user's cache directory. Container users often have
// none, so it falls back to /var/tmp and only then to the temporary directory, which is often in memory. There is
// no fallback if XDG_CACHE_HOME is set.
func cacheRoot() (dir string, err error) {
	if chosen := os.Getenv("XDG_CACHE_HOME"); chosen != "" {
		dir = filepath.Join(chosen, "gorun", "tables")
		return dir, os.MkdirAll(dir, 0o700)
	}
	if dir, err = os.UserCacheDir(); err == nil {
		dir = filepath.Join(dir, "gorun", "tables")
		if err = os.MkdirAll(dir, 0o700); err == nil {
			return dir, nil
		}
	}
	for _, shared := range []string{"/var/tmp", os.TempDir()} {
		dir = filepath.Join(shared, "gorun-tables-"+strconv.Itoa(os.Getuid()))
		if err = disk.Private(dir); err == nil {
			break
		}
	}
	return dir, err
}
