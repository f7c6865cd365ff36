package journal

import (
	"encoding/json"
	"fmt"

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
	"github.com/gorun-ml/gorun/launcher/job"
)

// WriteVerdict atomically writes v, a job's final result, to the file at path as JSON.
func WriteVerdict(v job.Verdict, path string) error {
	data, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("verdict: %w", err)
	}
	if err := atomicfile.WriteBytes(path, atomicfile.Options{Perm: 0o644}, append(data, '\n')); err != nil {
		return fmt.Errorf("verdict: %w", err)
	}
	return nil
}
