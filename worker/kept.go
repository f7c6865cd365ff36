package worker

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// kept is the part of a state whose size isn't known beforehand, such as the trees grown so far.
// The entry that was changed last comes last. One without data is a name that the program has asked for.
type kept []keptEntry

type keptEntry struct {
	name string
	data []byte
}

// Where a checkpoint has what is kept: tensors under a prefix, and the order of all names in a note.
const (
	keptPrefix = "kept."
	keptNote   = "kept"
)

func (k kept) find(name string) int {
	return slices.IndexFunc(k, func(e keptEntry) bool { return e.name == name })
}

// Kept returns what steps have kept under a name, in this generation or an earlier one; nil at first.
// All ranks must ask for the same names in the same order.
//
// A name should tell the settings of the work apart. A job that resumes with others then asks for a new
// name before it has asked for the checkpoint's newest, which ends the session.
func (s *Session) Kept(name string) ([]byte, error) {
	if s.err != nil {
		return nil, s.err
	}
	k := s.st.kept
	at := k.find(name)
	if last := len(k) - 1; at < 0 && last >= 0 && k[last].data != nil && !slices.Contains(s.asked, k[last].name) {
		return nil, s.fail(BadInput(fmt.Errorf("step %d was reached with other data or settings (%s, and this run has %s): resume with the same, or start without --resume", s.st.step, k[last].name, name)))
	}
	if !slices.Contains(s.asked, name) {
		s.asked = append(s.asked, name)
	}
	if at < 0 {
		return nil, nil
	}
	return k[at].data, nil
}

// Keep makes data a part of the state: it travels to newcomers, and is in checkpoints. Only the apply of
// Sum may call it, with the same bytes on all ranks. Only a later apply may change data.
func (s *Session) Keep(name string, data []byte) {
	if !s.applying {
		s.fail(errors.New("Keep was called between steps: call it in the function that Sum applies"))
		return
	}
	k := s.st.kept
	if at := k.find(name); at >= 0 {
		k = slices.Delete(k, at, at+1)
	}
	if len(data) == 0 {
		data = nil
	}
	s.st.kept = append(k, keptEntry{name, data})
	if !slices.Contains(s.asked, name) {
		s.asked = append(s.asked, name)
	}
}

// including is k with all of these names.
func (k kept) including(names []string) kept {
	for _, name := range names {
		if k.find(name) < 0 {
			k = slices.Insert(k, 0, keptEntry{name: name})
		}
	}
	return k
}

// tensors is k as checkpoints have it, aliasing the live memory.
func (k kept) tensors() (ts []checkpoint.Tensor) {
	for _, e := range k {
		if e.data != nil {
			ts = append(ts, checkpoint.Tensor{Name: keptPrefix + e.name, Shape: []int{len(e.data)}, Data: kernels.Of(e.data)})
		}
	}
	return ts
}

func (k kept) names() []byte {
	names := make([]string, len(k))
	for i, e := range k {
		names[i] = e.name
	}
	text, _ := json.Marshal(names) // only strings
	return text
}

func keptNamed(text []byte) (kept, error) {
	var names []string
	err := json.Unmarshal(text, &names)
	k := make(kept, len(names))
	for i, name := range names {
		k[i].name = name
	}
	return k, err
}

// keptIn takes what was kept out of a checkpoint's tensors.
func keptIn(m checkpoint.Meta, all []checkpoint.Tensor) (k kept, rest []checkpoint.Tensor, err error) {
	text, ok := m.Extra[keptNote]
	if !ok {
		return nil, all, nil
	}
	if k, err = keptNamed([]byte(text)); err != nil {
		return nil, nil, fmt.Errorf("the names of what its steps have kept: %w", err)
	}
	for _, t := range all {
		name, prefixed := strings.CutPrefix(t.Name, keptPrefix)
		if at := k.find(name); prefixed && at >= 0 {
			k[at].data = slices.Clone(t.Data.Bytes)
		} else {
			rest = append(rest, t)
		}
	}
	return k, rest, nil
}

// broadcast returns root's k on all ranks, and leaves theirs as it is. Root's has so many entries.
func (k kept) broadcast(c *collective.Comm, root, entries int) (kept, error) {
	if entries == 0 {
		return nil, nil
	}
	var names []byte
	lengths := make([]int64, entries+1)
	if c.Rank() == root {
		names = k.names()
		for i, e := range k {
			lengths[i] = int64(len(e.data))
		}
		lengths[entries] = int64(len(names))
	}
	if err := c.Broadcast(kernels.Of(lengths), root); err != nil {
		return nil, err
	}
	if c.Rank() != root {
		names = make([]byte, lengths[entries])
	}
	err := c.Broadcast(kernels.Of(names), root)
	if err == nil && c.Rank() != root {
		k, err = keptNamed(names)
	}
	for i := 0; i < entries && err == nil; i++ {
		if lengths[i] == 0 {
			continue
		}
		if c.Rank() != root {
			k[i].data = make([]byte, lengths[i])
		}
		err = c.Broadcast(kernels.Of(k[i].data), root)
	}
	return k, err
}
