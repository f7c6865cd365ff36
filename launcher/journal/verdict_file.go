package journal

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/gorun-ml/gorun/launcher/job"
)

// WriteVerdict atomically writes the verdict to a file as JSON.
func WriteVerdict(v job.Verdict, path string) error {
	data, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("verdict: %w", err)
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".verdict-*")
	if err != nil {
		return fmt.Errorf("verdict: %w", err)
	}
	defer func() { _ = os.Remove(f.Name()) }() // gone already after the rename
	_, err = f.Write(append(data, '\n'))
	if err == nil {
		err = f.Chmod(0o644)
	}
	bad := f.Close()
	if err == nil {
		err = bad
	}
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return fmt.Errorf("verdict: %w", err)
	}
	return nil
}
