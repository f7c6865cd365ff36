package hostgpu

import (
	"os"
	"strings"
	"time"
)

// faultLifetime is how long a failure counts against a GPU.
const faultLifetime = 24 * time.Hour

// A FaultLog is a directory with an empty file for each failure of a GPU.
type FaultLog string

// Add records a failure of the GPU with the given ID.
func (l FaultLog) Add(gpu string) error {
	if err := os.MkdirAll(string(l), 0o700); err != nil {
		return err
	}
	file, err := os.CreateTemp(string(l), gpu+".")
	if err != nil {
		return err
	}
	return file.Close()
}

// Count returns the number of recent failures of a GPU.
func (l FaultLog) Count(gpu string, now time.Time) (n int) {
	entries, _ := os.ReadDir(string(l)) // the first failure creates the directory
	for _, entry := range entries {
		info, err := entry.Info()
		if err == nil && strings.HasPrefix(entry.Name(), gpu+".") && now.Sub(info.ModTime()) < faultLifetime {
			n++
		}
	}
	return n
}
