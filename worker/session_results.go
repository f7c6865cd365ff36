package worker

import (
	"fmt"
	"strconv"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// Save writes the model's weights to a safetensors file and adds the path to the job's summary line. Only rank 0
// writes the file, and it does so atomically.
//
// After a failure or a resize, the training function restarts and may repeat a call to Save that training has
// already moved past. Such a call leaves the existing file unchanged.
func (s *Session) Save(path string) error {
	if s.err != nil {
		return s.err
	}
	if s.rank != 0 || s.Benchmark() {
		return nil
	}
	if s.at.Past {
		s.skipped = append(s.skipped, path)
	} else if err := s.write(path); err != nil {
		return err
	}
	s.Summary("model saved to %s", path)
	return nil
}

// saveSkipped writes the files of the calls to Save that followed the program's last loop but were skipped as
// repeats. Save skips them if the job was resumed with fewer epochs than it had already trained.
func (s *Session) saveSkipped() error {
	if s.at.Series < s.st.position.Series.Number {
		return BadInput(fmt.Errorf("step %d was reached in a loop over Steps that this program does not have: "+
			"resume with the same program and flags, or start without --resume", s.jobStep()))
	}
	for _, path := range s.skipped {
		if err := s.write(path); err != nil {
			return err
		}
	}
	return nil
}

// write writes the model's weights to a safetensors file at path. It runs on rank 0.
func (s *Session) write(path string) error {
	s.p.doing.Set(steptime.Saves)
	defer s.p.doing.Set(steptime.Works)
	trained := s.Trained()
	if s.err != nil {
		return s.err
	}
	if err := checkpoint.WriteModel(path, trained, map[string]string{"format": "pt", "job": s.p.name, "step": strconv.Itoa(s.st.step)}); err != nil {
		return s.fail(fmt.Errorf("saving the model: %w", err))
	}
	return nil
}

// Summary adds a phrase to the summary line that is printed when the job ends. Only rank 0's calls take effect.
func (s *Session) Summary(format string, args ...any) {
	s.summary = append(s.summary, fmt.Sprintf(format, args...))
}

// Exported records where the job's model was exported: the directory of a bundle version, and the SHA-256 of the
// model file in it. export.FromSession calls it. Only rank 0's last call takes effect.
func (s *Session) Exported(folder, sha256 string) {
	s.bundle = &control.Bundle{Host: s.p.self.Host, Path: folder, SHA256: sha256}
}

// Log prints a line once for the whole job. Only rank 0's calls take effect. When the training function restarts
// after a failure or a resize, Log prints nothing for code that training has already moved past.
func (s *Session) Log(format string, args ...any) {
	if s.rank == 0 && s.err == nil && !s.at.Past {
		s.p.job.Say(s.ctx, fmt.Sprintf(format, args...)) // best effort
	}
}
