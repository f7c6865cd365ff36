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
	if s.rank != 0 {
		return nil
	}
	if s.past {
		s.Summary("model saved to %s", path)
		return nil
	}
	s.p.doing.set(saves)
	defer s.p.doing.set(works)
	trained := s.Trained()
	if s.err != nil {
		return s.err
	}
	if err := checkpoint.WriteModel(path, trained, map[string]string{"format": "pt", "job": s.p.name, "step": strconv.Itoa(s.st.step)}); err != nil {
		return s.fail(fmt.Errorf("saving the model: %w", err))
	}
	s.Summary("model saved to %s", path)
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
