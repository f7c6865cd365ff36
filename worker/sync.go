package worker

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
	"github.com/gorun-ml/gorun/worker/internal/input"
)

// syncStatus describes the training state that a rank has at the start of a generation. The ranks exchange it to
// find the latest state.
type syncStatus struct {
	ready  bool
	torn   bool
	step   int
	digest uint64 // digest of the state's layout
	at     input.Position
	after  lastStepInfo
}

// newest returns the rank whose state all ranks adopt: the lowest rank with the most steps or, if none has state,
// the lowest that can initialize it. behind reports whether any rank needs that state.
func newest(all []syncStatus) (rank int, behind bool) {
	for r, s := range all {
		best := all[rank]
		if s.ready && (!best.ready || s.step > best.step) || best.torn && !s.torn {
			rank = r
		}
	}
	for _, s := range all {
		behind = behind || !s.ready || s.step != all[rank].step
	}
	return rank, behind
}

// synchronise gives all ranks the most recent training state that any of them has. If no rank has any state, one
// rank initializes it by calling the function first.
//
// A step is applied only after all ranks have contributed to it. So survivors of a failure differ by at most one
// step, and the most advanced one has that step's complete result.
func synchronise(c *collective.Comm, st *State, layout string, first func() error) error {
	st.boundNodes() // updates the bound nodes, since they may be sent to other ranks
	all, err := gather(c, syncStatus{ready: st.ready, torn: st.torn, step: st.step, digest: digest(layout), at: st.position, after: st.after})
	if err != nil {
		return err
	}
	if err := agree(c, all, layout); err != nil {
		return err
	}
	from, _ := newest(all)
	st.source, st.inherited = from, all[from].ready
	if st.held != nil {
		return st.held.join(c, st, all, from, first)
	}
	return st.joinReplicated(c, all, from, first)
}

// joinReplicated sends the state that every rank holds in full from the source rank (from) to the ranks that lack
// it. It is collective.
func (st *State) joinReplicated(c *collective.Comm, all []syncStatus, from int, first func() error) error {
	if st.ready && st.step == all[from].step {
		// Ranks may have seen different generations without steps, so their positions can differ. A rank that is
		// behind receives the position atomically with the state.
		st.position = all[from].at
		st.after.stage = agreedStage(all, st.step)
	}
	if _, behind := newest(all); behind {
		return catchUp(c, st, all, from, first)
	}
	return nil
}

// catchUp sends the state of rank from to the ranks that lack it. It is collective.
func catchUp(c *collective.Comm, st *State, all []syncStatus, from int, first func() error) (err error) {
	if c.Rank() == from && !st.ready {
		if err := first(); err != nil {
			return err
		}
		if st.torn {
			return errTorn
		}
	}
	group := takers(all, from)
	root := slices.Index(group, c.Rank())
	if root < 0 {
		return nil // this rank is up to date
	}
	root = slices.Index(group, from)
	if len(group) < c.Size() {
		if c, err = c.Sub(group); err != nil {
			return err
		}
	}
	err = stream(c, st, root, len(group) < len(all))
	if len(group) < len(all) {
		err = errors.Join(err, c.Close())
	}
	return err
}

// errTorn ends a process that is chosen to send its state to all other ranks, but whose state was partly
// overwritten by an interrupted transfer. The process that replaces it becomes the source instead.
var errTorn = errors.New("the job's state was lost with the ranks that had it, and there is no checkpoint")

// takers returns the ranks that take part in a state transfer, in rank order: the source (from) and all ranks that
// lack its state. The remaining ranks skip the transfer, which saves time and memory bandwidth.
func takers(all []syncStatus, from int) (group []int) {
	for r, s := range all {
		if r == from || !s.ready || s.step != all[from].step {
			group = append(group, r)
		}
	}
	return group
}

// stream broadcasts root's state to all ranks of c. A rank keeps its old state until the new one is complete,
// because root may be lost during the transfer. It keeps even untrained initial values, because they are needed if
// all ranks with trained state are lost.
//
// The argument spared is true if ranks outside c also have root's state. In that case, initial values are
// overwritten in place, because allocating a second copy would dominate recovery time.
func stream(c *collective.Comm, st *State, root int, spared bool) error {
	counts := st.counts()
	if err := c.Broadcast(kernels.Of(counts), root); err != nil {
		return err
	}
	apart := c.Rank() != root && (st.ready || !spared && !st.torn)
	st.torn = c.Rank() != root && !apart
	fresh := make([]kernels.Vector, len(st.all))
	for i, t := range st.all {
		fresh[i] = t.Data
		if apart {
			fresh[i].Bytes = make([]byte, len(t.Data.Bytes))
		}
		if err := c.Broadcast(fresh[i], root); err != nil {
			return fmt.Errorf("state %s: %w", t.Name, err)
		}
	}
	kept, err := st.kept.broadcast(c, root, int(counts[len(counts)-1]))
	if err != nil {
		return fmt.Errorf("Session.Keep data: %w", err)
	}
	st.kept = kept
	if apart {
		for i, t := range st.all {
			copy(t.Data.Bytes, fresh[i].Bytes)
		}
	}
	st.adopt(counts)
	return nil
}

// adopt marks the state as valid after this rank has received its tensors, and sets its counters from counts, as
// encoded by State.counts.
func (st *State) adopt(counts []int64) {
	st.ready, st.torn = true, false
	st.takeCounts(counts)
}

// takeCounts sets the step count, the position and the other counters from counts, which another rank encoded with
// State.counts.
func (st *State) takeCounts(counts []int64) {
	st.step = int(counts[0])
	k := &st.bad
	k.row, k.skipped, k.returns, k.bad = int(counts[1]), int(counts[2]), int(counts[3]), int(counts[4])
	st.scaling = gradsync.Scale{Exponent: int(counts[5]), Steps: int(counts[6])}
	st.position = input.PositionFromWords(counts[7:])
	st.after = aftermathFrom(counts[7+input.PositionWords:])
	st.lineage = textOf(counts[11+input.PositionWords:])
}

// counts encodes the step count, the position and the other parts of the state that are not tensors, for sending to
// other ranks.
func (st *State) counts() []int64 {
	k := st.bad
	return slices.Concat(
		[]int64{int64(st.step), int64(k.row), int64(k.skipped), int64(k.returns), int64(k.bad)},
		[]int64{int64(st.scaling.Exponent), int64(st.scaling.Steps)},
		st.position.Words(), st.after.words(), wordsOf(st.lineage), []int64{int64(len(st.kept))})
}

// nameWords is the number of int64 words that encode the name of a run.
const nameWords = 8

func wordsOf(name string) []int64 {
	text := make([]byte, 8*nameWords)
	copy(text, name)
	words := make([]int64, nameWords)
	for i := range words {
		words[i] = int64(binary.LittleEndian.Uint64(text[8*i:]))
	}
	return words
}

func textOf(words []int64) string {
	var text []byte
	for _, w := range words[:nameWords] {
		text = binary.LittleEndian.AppendUint64(text, uint64(w))
	}
	return strings.TrimRight(string(text), "\x00")
}

// gather all-gathers each rank's syncStatus, which describes the training state that the rank has.
func gather(c *collective.Comm, s syncStatus) ([]syncStatus, error) {
	own := append([]int64{0, int64(s.step), int64(s.digest), int64(s.after.stage), 0}, s.at.Words()...)
	if s.after.led {
		own[4] = 1
	}
	switch {
	case s.ready:
		own[0] = 1
	case s.torn:
		own[0] = 2
	}
	flat := make([]int64, len(own)*c.Size())
	if err := c.AllGather(kernels.Of(flat), kernels.Of(own)); err != nil {
		return nil, err
	}
	all := make([]syncStatus, c.Size())
	for r := range all {
		f := flat[r*len(own):]
		all[r] = syncStatus{
			ready: f[0] == 1, torn: f[0] == 2, step: int(f[1]), digest: uint64(f[2]),
			at: input.PositionFromWords(f[5:]), after: lastStepInfo{stage: stage(f[3]), led: f[4] == 1},
		}
	}
	return all, nil
}

// agree checks that all ranks have the same layout, the text that lists their tensors and settings. If the digests
// differ, the ranks exchange their full layouts, so that the error can name the tensor.
func agree(c *collective.Comm, all []syncStatus, layout string) error {
	other := -1
	for r, s := range all {
		if s.digest != all[0].digest && other < 0 {
			other = r
		}
	}
	if other < 0 {
		return nil
	}
	lengths := make([]int64, c.Size())
	if err := c.AllGather(kernels.Of(lengths), kernels.Of([]int64{int64(len(layout))})); err != nil {
		return err
	}
	counts, total := make([]int, c.Size()), 0
	for r, n := range lengths {
		counts[r] = int(n)
		total += int(n)
	}
	joined := make([]uint8, total)
	if err := c.AllGatherV(kernels.Of(joined), counts, kernels.Of([]uint8(layout))); err != nil {
		return err
	}
	layouts := make([]string, c.Size())
	for r, n := range counts {
		layouts[r], joined = string(joined[:n]), joined[n:]
	}
	// If rank 0 is the only one that differs, blame it.
	odd, ref := other, 0
	if c.Size() > 2 && layouts[c.Size()-1] != layouts[0] && layouts[1] == layouts[c.Size()-1] {
		odd, ref = 0, 1
	}
	a, b := firstDifference(layouts[odd], layouts[ref])
	return disagreement{odd, fmt.Errorf("rank %d has %s, rank %d has %s: start all ranks with the same program and flags", odd, a, ref, b)}
}

// firstDifference returns the first line in which two layouts differ.
func firstDifference(a, b string) (string, string) {
	x, y := strings.Split(a, "\n"), strings.Split(b, "\n")
	for i := range max(len(x), len(y)) {
		var l, r string
		if i < len(x) {
			l = x[i]
		}
		if i < len(y) {
			r = y[i]
		}
		if l != r {
			return orNothing(l), orNothing(r)
		}
	}
	return "the same", "the same"
}

func orNothing(s string) string {
	if s == "" {
		return "nothing there"
	}
	return s
}

// layout describes everything that must match between ranks: one tensor per line, and then the gradient order.
func (st *State) layout() string {
	if st.roles != nil {
		return st.roles.layout() // data-parallel peers compare their tensors once they have a role
	}
	var b strings.Builder
	for _, t := range st.all {
		fmt.Fprintf(&b, "%s %v%v\n", t.Name, t.Data.Type, t.Shape)
	}
	if st.Model == nil {
		return b.String()
	}
	fmt.Fprintf(&b, "backward order %v in buckets of %d bytes, %d parts a step\n", st.Model.BackwardOrder(), st.BucketBytes, st.Accumulate)
	if _, base := st.base(); base != "" {
		fmt.Fprintf(&b, "the frozen weights %s\n", base)
	}
	if sparse := sparseParams(st.Model); len(sparse) > 0 {
		fmt.Fprintf(&b, "sparse gradients of %v\n", sparse)
	}
	if st.held != nil {
		b.WriteString(st.held.layout())
	}
	if st.Wire != 0 && st.Wire != kernels.Float32 {
		fmt.Fprintf(&b, "gradients sent as %v\n", st.Wire)
	}
	return b.String()
}

func digest(layout string) uint64 {
	sum := sha256.Sum256([]byte(layout))
	return binary.LittleEndian.Uint64(sum[:])
}
