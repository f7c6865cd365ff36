package dist

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// Tensor names and name prefixes in a snapshot. Weights have the names of their nodes, without a prefix.
const (
	solverPrefix = "optimizer."
	extraPrefix  = "extra."
	progressName = extraPrefix + "dist.progress"
)

// progress is the position in the user's program at which training continues: the loop over Batches, the epoch and
// the batch.
type progress struct {
	Step    int // completed steps, in all loops
	Updates int // steps in which a solver was called
	Loop    int // the call of Batches, from 1; 0 before the first

	Samples, BatchSize, Epochs int // the arguments of that call

	Epoch, Batch int // the next batch
	EpochsBefore int // epochs in earlier loops
	Ranks        int // world size of the last step

	// Left is set if the program has left the loop early. It is not saved in checkpoints, so a resumed job
	// continues the loop. This is because the program may have left it on an error.
	Left bool
}

// stored returns pointers to the fields of p that checkpoints hold, in their stored order.
func (p *progress) stored() []*int {
	return []*int{&p.Step, &p.Updates, &p.Loop, &p.Samples, &p.BatchSize, &p.Epochs, &p.Epoch, &p.Batch, &p.EpochsBefore, &p.Ranks}
}

// loopEnded reports whether the loop has no more steps.
func (p progress) loopEnded() bool { return p.Left || p.Epoch >= p.Epochs }

// snapshot is a copy of the program's weights, solver state and position between two steps. It is the same on all
// ranks, and implements worker.Replicated.
type snapshot struct {
	progress progress
	tensors  []worker.Tensor
	live     *state

	// role is the rank that Job.Rank returns outside a loop over Batches. Unlike a session's rank, it is not
	// renumbered after a rank is lost.
	role       int
	leaderLost bool // no process has role 0
}

// noRole is the value of snapshot.role, the stable rank number that Job.Rank returns outside a training loop, in a
// process that has not joined the job yet.
const noRole = -1

// take copies tensors into the snapshot, and reuses its memory.
func (sn *snapshot) take(p progress, tensors []worker.Tensor) {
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
	sn.progress, sn.tensors = p, copies
}

// allocate returns n bytes that are aligned for any element type.
func allocate(n int) []byte { return kernels.Of(make([]int64, (n+7)/8)).Bytes[:n] }

func (sn *snapshot) Held() (steps int, ok bool) { return sn.progress.Step, sn.progress.Loop > 0 }

func (sn *snapshot) Drop() { sn.progress, sn.tensors = progress{}, nil }

func (sn *snapshot) Reload() error {
	sn.live.discardGradients()
	return sn.live.load(sn.tensors)
}

func (sn *snapshot) Tensors() ([]worker.Tensor, error) {
	var numbers []int64
	for _, n := range sn.progress.stored() {
		numbers = append(numbers, int64(*n))
	}
	return append(slices.Clip(sn.tensors), worker.Tensor{Name: progressName, Shape: []int{len(numbers)}, Data: kernels.Of(numbers)}), nil
}

func (sn *snapshot) Restore(tensors []worker.Tensor) error {
	var p progress
	fields := p.stored()
	i := slices.IndexFunc(tensors, func(t worker.Tensor) bool { return t.Name == progressName })
	if i < 0 || tensors[i].Data.Type != kernels.Int64 || tensors[i].Data.Len() != len(fields) {
		return fmt.Errorf("%w: it was not written by a program that uses package dist: give each program its own directory", checkpoint.ErrMismatch)
	}
	for k, n := range kernels.As[int64](tensors[i].Data) {
		*fields[k] = int(n)
	}
	sn.take(p, slices.Delete(slices.Clone(tensors), i, i+1))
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

// synchronize gives all ranks the newest snapshot that any of them has, at the start of the job and after each
// membership change. It is collective.
func (sn *snapshot) synchronize(s *worker.Session) error {
	s.Waiting(true)
	defer s.Waiting(false)
	own := []int64{int64(sn.role), int64(sn.progress.Step), int64(sn.progress.Loop), 0}
	if sn.progress.Left {
		own[3] = 1
	}
	flat := make([]int64, len(own)*s.Size())
	if err := s.Comm().AllGather(kernels.Of(flat), kernels.Of(own)); err != nil {
		return err
	}
	var roles []int
	var ages [][]int64
	for entry := range slices.Chunk(flat, len(own)) {
		roles, ages = append(roles, int(entry[0])), append(ages, entry[1:])
	}
	fillRoles(roles)
	sn.role, sn.leaderLost = roles[s.Rank()], !slices.Contains(roles, 0)
	newest := slices.MaxFunc(ages, slices.Compare)
	if slices.Compare(slices.MinFunc(ages, slices.Compare), newest) != 0 {
		source := slices.IndexFunc(ages, func(age []int64) bool { return slices.Equal(age, newest) })
		if err := sn.broadcast(s.Comm(), source); err != nil {
			return err
		}
	}
	return sn.saveEnded(s) // in case the last generation was interrupted while it saved
}

// fillRoles assigns stable rank numbers (roles) to the processes that have just joined. It replaces each noRole
// entry with the lowest number that no process holds, so that a replacement inherits the number of a lost process.
func fillRoles(roles []int) {
	taken := map[int]bool{}
	for _, role := range roles {
		taken[role] = true
	}
	free := 0
	for rank, role := range roles {
		if role != noRole {
			continue
		}
		for taken[free] {
			free++
		}
		roles[rank], taken[free] = free, true
	}
}

// saveEnded writes a checkpoint if the snapshot is at the end of a loop over Batches and the job keeps checkpoints.
// It is collective.
func (sn *snapshot) saveEnded(s *worker.Session) error {
	if sn.progress.Step == 0 || !sn.progress.loopEnded() {
		return nil
	}
	return s.SaveHeld()
}

// header describes a snapshot to the ranks that receive it.
type header struct {
	Progress progress
	Tensors  []tensorHeader
}

type tensorHeader struct {
	Name  string
	Shape []int
	Type  kernels.Type
	Bytes int
}

// broadcast replaces the snapshot with root's. If it fails, the snapshot is unchanged. It is collective.
func (sn *snapshot) broadcast(c *collective.Comm, root int) error {
	h := header{Progress: sn.progress}
	for _, t := range sn.tensors {
		h.Tensors = append(h.Tensors, tensorHeader{t.Name, t.Shape, t.Data.Type, len(t.Data.Bytes)})
	}
	h, err := broadcastValue(c, root, h)
	if err != nil {
		return err
	}
	tensors := sn.tensors
	if c.Rank() != root {
		tensors = make([]worker.Tensor, len(h.Tensors))
		for i, t := range h.Tensors {
			tensors[i] = worker.Tensor{Name: t.Name, Shape: t.Shape, Data: kernels.Vector{Type: t.Type, Bytes: allocate(t.Bytes)}}
		}
	}
	for _, t := range tensors {
		if err := c.Broadcast(t.Data, root); err != nil {
			return fmt.Errorf("state %s: %w", t.Name, err)
		}
	}
	sn.progress, sn.tensors = h.Progress, tensors
	return nil
}

// broadcastValue returns root's value on all ranks. It is collective.
func broadcastValue[T any](c *collective.Comm, root int, value T) (received T, err error) {
	text, err := json.Marshal(value)
	if err != nil {
		return received, err
	}
	length := []int64{int64(len(text))}
	if err := c.Broadcast(kernels.Of(length), root); err != nil {
		return received, err
	}
	if c.Rank() != root {
		text = make([]byte, length[0])
	}
	if err := c.Broadcast(kernels.Of(text), root); err != nil {
		return received, err
	}
	err = json.Unmarshal(text, &received)
	return received, err
}
