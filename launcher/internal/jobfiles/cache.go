package jobfiles

import (
	"os"
	"path/filepath"
	"time"
)

// programAge is how long a program stays in an agent's program cache after its last use.
const programAge = 7 * 24 * time.Hour

// ProgramCache returns the directory that caches programs across jobs, or "" if there is none.
func ProgramCache() string {
	dir, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return filepath.Join(dir, "gorun", "programs")
}

// pruneCache removes cached programs that were last used before since.
func pruneCache(cache string, since time.Time) {
	all, err := os.ReadDir(cache)
	if err != nil {
		return // no cache yet
	}
	for _, d := range all {
		if info, err := d.Info(); err == nil && len(d.Name()) == 64 && info.ModTime().Before(since) {
			_ = os.RemoveAll(filepath.Join(cache, d.Name())) // the next job retries
		}
	}
}
