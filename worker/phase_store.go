package worker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// phasesNote is the key in a checkpoint's metadata for the history of earlier phases (calls to Run).
const phasesNote = "phases"

// note adds the history of finished phases (calls to Run) to a checkpoint's metadata.
func (h *phases) note(m checkpoint.Meta) {
	if h.at == 0 {
		return
	}
	h.Saved = true
	text, _ := json.Marshal(h.history) // cannot fail for numbers and strings
	m.Extra[phasesNote] = string(text)
}

// findPhase checks that a checkpoint belongs to the program's current phase (call to Run). If it belongs to a later
// one, findPhase adopts its history of finished phases and returns errBehind.
func (s *Session) findPhase(m checkpoint.Meta) error {
	var found history
	if text, ok := m.Extra[phasesNote]; ok {
		if err := json.Unmarshal([]byte(text), &found); err != nil {
			return fmt.Errorf("the phases of the checkpoint of step %d: %w: %w", m.Step, err, checkpoint.ErrDamaged)
		}
	}
	switch h := &s.p.phases; {
	case len(found.Finished) < h.at:
		return s.phaseLost()
	case len(found.Finished) == h.at:
		return nil
	}
	for _, f := range found.Finished {
		if err := s.p.loadPhase(s.ctx, f); err != nil {
			return err
		}
	}
	s.p.phases.history = found
	return errBehind
}

// storePhases writes the tensors of each finished phase (call to Run) once, to a directory next to the checkpoints.
func (p *process) storePhases(ctx context.Context) error {
	for _, f := range p.phases.Finished {
		if f.stored || len(f.tensors) == 0 {
			continue
		}
		archive, err := p.openBeside(f.Folder)
		if err != nil {
			return err
		}
		saver := checkpoint.NewSaver(archive, checkpoint.Retention{Keep: 1})
		shard, err := checkpoint.Cut(f.tensors, checkpoint.Own{}, 0, 1)
		var sums []checkpoint.Sum
		if err == nil {
			sums, err = saver.SaveNow(ctx, checkpoint.Try{Run: p.mark, Step: f.Steps}, shard)
		}
		if err == nil {
			meta := checkpoint.Meta{Job: p.name, Run: p.mark, Ranks: 1, Step: f.Steps}
			_, err = archive.Publish(ctx, meta, sums, func(context.Context) error { return nil })
		}
		if err = errors.Join(err, saver.Close(ctx)); err != nil {
			return err
		}
		f.stored = true
	}
	return nil
}

// loadPhase reads the tensors that storePhases wrote for f.
func (p *process) loadPhase(ctx context.Context, f *phase) error {
	if f.Folder == "" {
		return nil
	}
	archive, err := p.openBeside(f.Folder)
	if err != nil {
		return err
	}
	defer archive.Close()
	found, err := archive.Latest(ctx, "")
	if err != nil {
		return fmt.Errorf("the result of an earlier phase: %w", err)
	}
	f.tensors, f.stored = found.Tensors, true
	return nil
}
