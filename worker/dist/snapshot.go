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
	"github.com/gorun-ml/gorun/worker/internal/tensor"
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
	tensors  []worker.Tensor // moments are stale until live.resident has downloaded them
	history  history
	journal  journal

	roster   roster
	live     *state
	attached bool // the program has continued from this snapshot
	encoded  encodedSnapshot

	neverRestored bool // the job has no checkpoints, no recovery and no rollback
}

// encodedSnapshot is the memory for the result of snapshot.Tensors, which ranks compare in every step.
type encodedSnapshot struct {
	tensors  []worker.Tensor
	counters []int64
	details  bytes.Buffer
	lengths  []int // backs the shapes of the tensors that add appends
}

// add appends a one-dimensional tensor.
func (e *encodedSnapshot) add(name string, data kernels.Vector) {
	n := len(e.lengths)
	e.lengths = append(e.lengths, data.Len())
	e.tensors = append(e.tensors, worker.Tensor{Name: name, Shape: slices.Clip(e.lengths[n:]), Data: data})
}

// take copies tensors into the snapshot, and reuses its memory. If p is in the next loop, the current one becomes
// part of the history.
func (sn *snapshot) take(p progress, tensors []worker.Tensor) {
	if p.Loop > sn.progress.Loop {
		sn.history.add(sn.progress, p, scalarsIn(sn.tensors), sn.journal.values(0, nil))
	}
	sn.live.resident.DiscardSaved()
	clear(sn.tensors[min(len(tensors), len(sn.tensors)):]) // frees their memory
	sn.tensors = resize(sn.tensors, len(tensors))
	for i, t := range tensors {
		held := &sn.tensors[i]
		if held.Name != t.Name || len(held.Data.Bytes) != len(t.Data.Bytes) || !slices.Equal(held.Shape, t.Shape) {
			held.Name, held.Shape, held.Data.Bytes = t.Name, slices.Clone(t.Shape), allocate(len(t.Data.Bytes))
		}
		held.Data.Type = t.Data.Type
		sn.live.resident.Save(held.Data.Bytes, t.Data.Bytes)
	}
	sn.moveTo(p)
}

// moveTo sets the snapshot's position without changing its tensors.
func (sn *snapshot) moveTo(p progress) {
	p.Serial = sn.progress.Serial
	sn.progress = p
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

func (sn *snapshot) NeverRestored() { sn.neverRestored = true }

func (sn *snapshot) Drop() { *sn = snapshot{roster: sn.roster, live: sn.live} }

func (sn *snapshot) Reload() error {
	if err := sn.live.resident.MoveAllToHost(); err != nil {
		return err
	}
	tensors := indexByName(sn.tensors)
	maps.DeleteFunc(tensors, func(name string, _ worker.Tensor) bool { return strings.HasPrefix(name, undoPrefix) })
	maps.Copy(tensors, sn.ownGradients())
	return sn.live.load(tensors, sn.progress.Resumed)
}

func (sn *snapshot) Tensors() ([]worker.Tensor, error) {
	if err := sn.live.resident.DownloadSaved(); err != nil {
		return nil, err
	}
	return sn.ListTensors()
}

func (sn *snapshot) DownloadRange(t tensor.Tensor, lo, hi int) {
	sn.live.resident.DownloadSavedRange(t.Data.Bytes, lo, hi)
}

func (sn *snapshot) ListTensors() ([]worker.Tensor, error) {
	e := &sn.encoded
	e.tensors, e.counters, e.lengths = append(e.tensors[:0], sn.tensors...), e.counters[:0], e.lengths[:0]
	for _, n := range sn.progress.counters() {
		e.counters = append(e.counters, int64(*n))
	}
	e.add(progressName, kernels.Of(e.counters))
	e.details.Reset()
	err := json.NewEncoder(&e.details).Encode(&sn.progress.loopDetails)
	e.add(detailsName, kernels.Of(bytes.TrimSpace(e.details.Bytes())))
	if len(sn.history.encoded) > 0 {
		e.add(historyName, kernels.Of(sn.history.encoded))
	}
	return e.tensors, err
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
