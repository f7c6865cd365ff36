package worker

import (
	"fmt"
	"strconv"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// Save writes the parameters as one safetensors file, on rank 0 only, by way of a temporary
// file, so that path never holds half a model. It adds the path to the job's last line. What was
// saved after an earlier epoch stays as it is when a new generation comes there again.
func (s *Session) Save(path string) error {
	if s.err != nil {
		return s.err
	}
	if s.rank != 0 || s.Benchmark() {
		return nil
	}
	if s.past {
		s.skipped = append(s.skipped, path)
	} else if err := s.write(path); err != nil {
		return err
	}
	s.Summary("model saved to %s", path)
	return nil
}

// saveSkipped writes what Save has skipped after the program's last loop. That loop was not an
// earlier one after all: the job has resumed with fewer epochs than were done.
func (s *Session) saveSkipped() error {
	if s.series < s.st.position.Series.Number {
		return BadInput(fmt.Errorf("step %d was reached in a loop over Steps that this program does not have: resume with the same program and flags, or start without --resume", s.jobStep()))
	}
	for _, path := range s.skipped {
		if err := s.write(path); err != nil {
			return err
		}
	}
	return nil
}

// write writes the model's file on rank 0.
func (s *Session) write(path string) error {
	s.p.doing.set(saves)
	defer s.p.doing.set(works)
	trained := s.Trained()
	if s.err != nil {
		return s.err
	}
	if err := checkpoint.WriteModel(path, trained, map[string]string{"format": "pt", "job": s.p.name, "step": strconv.Itoa(s.st.step)}); err != nil {
		return s.fail(fmt.Errorf("saving the model: %w", err))
	}
	return nil
}

// Summary adds a phrase to the job's last line. Only rank 0's count.
func (s *Session) Summary(format string, args ...any) {
	s.summary = append(s.summary, fmt.Sprintf(format, args...))
}

// Exported tells the job where its model was exported to: the folder of a bundle's version, and the SHA-256
// of the model's file in it. export.FromSession calls it. Only rank 0's last call counts.
func (s *Session) Exported(folder, sha256 string) {
	s.bundle = &control.Bundle{Host: s.p.self.Host, Path: folder, SHA256: sha256}
}

// Log says a line once for the whole job: rank 0's. Where a new generation repeats what followed an
// earlier epoch, it says nothing.
func (s *Session) Log(format string, args ...any) {
	if s.rank == 0 && s.err == nil && !s.past {
		s.p.job.Say(s.ctx, fmt.Sprintf(format, args...)) // a line that is lost costs nothing
	}
}
