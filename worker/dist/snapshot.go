package dist

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// Tensor names and name prefixes in a snapshot. Weights have the names of their nodes, without a prefix.
const (
	solverPrefix   = "optimizer."
	gradientPrefix = solverPrefix + "unapplied."
	undoPrefix     = solverPrefix + "undo."
	extraPrefix    = "extra."
	keptName       = extraPrefix + "kept"
	progressName   = extraPrefix + "dist.progress"
	detailsName    = extraPrefix + "dist.loop"
	historyName    = extraPrefix + "dist.history"
)

// snapshot is a copy of the program's weights, solver state and position between two steps. It is the same on all
// ranks, and implements worker.Replicated.
type snapshot struct {
	progress progress
	tensors  []worker.Tensor
	history  history
	journal  journal

	roster   roster
	live     *state
	attached bool // the program has continued from this snapshot
}

// take copies tensors into the snapshot, and reuses its memory. If p is in the next loop, the current one becomes
// part of the history.
func (sn *snapshot) take(p progress, tensors []worker.Tensor) {
	if p.Loop > sn.progress.Loop {
		sn.history.add(sn.progress, scalarsIn(sn.tensors), sn.journal.values(0))
	}
	copies := make([]worker.Tensor, len(tensors))
	for i, t := range tensors {
		var memory []byte
		if i < len(sn.tensors) && sn.tensors[i].Name == t.Name {
			memory = sn.tensors[i].Data.Bytes
		}
		if len(memory) != len(t.Data.Bytes) {
			memory = allocate(len(t.Data.Bytes))
		}
		copy(memory, t.Data.Bytes)
		copies[i] = worker.Tensor{Name: t.Name, Shape: slices.Clone(t.Shape), Data: kernels.Vector{Type: t.Data.Type, Bytes: memory}}
	}
	p.Serial = sn.progress.Serial
	sn.progress, sn.tensors = p, copies
	sn.rewind()
}

// rewind discards what the job has done since the snapshot.
func (sn *snapshot) rewind() {
	sn.progress.Serial++
	sn.journal.reset()
	sn.attached = false
}

// withPrefix returns the tensors whose names start with prefix.
func (sn *snapshot) withPrefix(prefix string) []worker.Tensor {
	return slices.DeleteFunc(slices.Clone(sn.tensors), func(t worker.Tensor) bool { return !strings.HasPrefix(t.Name, prefix) })
}

func (sn *snapshot) Held() (steps int, ok bool) { return sn.progress.Step, sn.progress.Loop > 0 }

func (sn *snapshot) Drop() { *sn = snapshot{roster: sn.roster, live: sn.live} }

func (sn *snapshot) Reload() error {
	tensors := indexByName(sn.tensors)
	maps.DeleteFunc(tensors, func(name string, _ worker.Tensor) bool { return strings.HasPrefix(name, undoPrefix) })
	maps.Copy(tensors, sn.ownGradients())
	return sn.live.load(tensors, sn.progress.Resumed)
}

func (sn *snapshot) Tensors() ([]worker.Tensor, error) {
	var counters []int64
	for _, n := range sn.progress.counters() {
		counters = append(counters, int64(*n))
	}
	details, err := json.Marshal(sn.progress.loopDetails)
	tensors := append(slices.Clip(sn.tensors),
		worker.Tensor{Name: progressName, Shape: []int{len(counters)}, Data: kernels.Of(counters)}, bytesTensor(detailsName, details))
	if len(sn.history.encoded) > 0 {
		tensors = append(tensors, bytesTensor(historyName, sn.history.encoded))
	}
	return tensors, err
}

func bytesTensor(name string, data []byte) worker.Tensor {
	return worker.Tensor{Name: name, Shape: []int{len(data)}, Data: kernels.Of(data)}
}

func (sn *snapshot) Restore(tensors []worker.Tensor) error {
	p := progress{Resumed: true}
	var counters, details, records kernels.Vector
	var rest []worker.Tensor
	for _, t := range tensors {
		switch t.Name {
		case progressName:
			counters = t.Data
		case detailsName:
			details = t.Data
		case historyName:
			records = t.Data
		default:
			rest = append(rest, t)
		}
	}
	fields := p.counters()
	if counters.Type != kernels.Int64 || counters.Len() != len(fields) {
		return fmt.Errorf("%w: it was not written by a program that uses package dist: give each program its own directory", checkpoint.ErrMismatch)
	}
	for i, n := range kernels.As[int64](counters) {
		*fields[i] = int(n)
	}
	history, err := parseHistory(bytes.Clone(records.Bytes))
	if details.Bytes != nil {
		err = cmp.Or(err, json.Unmarshal(details.Bytes, &p.loopDetails))
	}
	if err != nil {
		return fmt.Errorf("reading the program's position: %w", err)
	}
	sn.take(p, rest)
	sn.history = history
	return nil
}

func (sn *snapshot) Params() (params []worker.Tensor) {
	for _, t := range sn.tensors {
		if strings.HasPrefix(t.Name, solverPrefix) || strings.HasPrefix(t.Name, extraPrefix) {
			continue
		}
		if t.Data.Type != kernels.Float32 {
			narrow := make([]float32, t.Data.Len())
			for i, x := range kernels.As[float64](t.Data) {
				narrow[i] = float32(x)
			}
			t.Data = kernels.Of(narrow)
		}
		params = append(params, t)
	}
	return params
}

// hashWeights returns a hash of the weights that is not 0.
func (sn *snapshot) hashWeights() (hash uint32) {
	for _, t := range sn.Params() {
		hash = kernels.CRC32C(hash, t.Data.Bytes)
	}
	return hash | 1
}

// saveEnded writes a checkpoint if the snapshot is at the end of a loop and the job keeps checkpoints. It is
// collective.
func (sn *snapshot) saveEnded(s *worker.Session) error {
	if p := sn.progress; p.Step == 0 || !p.loopEnded() || p.Implicit {
		return nil
	}
	return s.SaveHeld()
}
