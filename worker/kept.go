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

// kept holds the named data that the program has stored with Session.Keep. This is training state whose size is not
// known in advance, such as the trees of a gradient boosting model. The most recently changed entry is last. An
// entry without data stands for a name that the program has asked for with Session.Kept.
type kept []keptEntry

type keptEntry struct {
	name string
	data []byte
}

// A checkpoint stores the data from Session.Keep as tensors whose names start with keptPrefix. The order of the
// entries is in its metadata, under the key keptNote.
const (
	keptPrefix = "kept."
	keptNote   = "kept"
)

func (k kept) find(name string) int {
	return slices.IndexFunc(k, func(e keptEntry) bool { return e.name == name })
}

// Kept returns the data that Keep stored under name, in this or an earlier generation, or nil if there is none. All
// ranks must request the same names in the same order.
//
// The name should encode the settings of the computation, so that a job that resumes with different settings
// requests a different name. Kept then fails instead of mixing the results. Specifically, it fails if an unknown
// name is requested before the name that was stored most recently.
func (s *Session) Kept(name string) ([]byte, error) {
	if s.err != nil {
		return nil, s.err
	}
	k := s.st.kept
	at := k.find(name)
	if last := len(k) - 1; at < 0 && last >= 0 && k[last].data != nil && !slices.Contains(s.asked, k[last].name) {
		return nil, s.fail(BadInput(fmt.Errorf("step %d was reached with different data or settings (%s, but this run has %s): "+
			"resume with the same ones, or start without --resume", s.st.step, k[last].name, name)))
	}
	if !slices.Contains(s.asked, name) {
		s.asked = append(s.asked, name)
	}
	if at < 0 {
		return nil, nil
	}
	return k[at].data, nil
}

// Keep adds data to the state under name, so that it is sent to new ranks and saved in checkpoints. It may be
// called only from the apply function of Sum, with the same bytes on all ranks. Only a later apply function may
// modify data.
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

// including returns k with an entry for each of the names.
func (k kept) including(names []string) kept {
	for _, name := range names {
		if k.find(name) < 0 {
			k = slices.Insert(k, 0, keptEntry{name: name})
		}
	}
	return k
}

// tensors returns k as checkpoint tensors that alias the live memory.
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
	text, _ := json.Marshal(names) // cannot fail for strings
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

// keptIn separates the data stored with Session.Keep from a checkpoint's other tensors.
func keptIn(m checkpoint.Meta, all []checkpoint.Tensor) (k kept, rest []checkpoint.Tensor, err error) {
	text, ok := m.Extra[keptNote]
	if !ok {
		return nil, all, nil
	}
	if k, err = keptNamed([]byte(text)); err != nil {
		return nil, nil, fmt.Errorf("reading the names of the Session.Keep data: %w", err)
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

// broadcast returns root's k on all ranks. It does not modify k on any rank. entries is the length of root's k.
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
