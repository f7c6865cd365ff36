package dist

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker"
)

// A replacement rank or a resumed job runs the program from the top, without training the completed loops again.
// To reach the same point as the job, it must take the same branches. The job therefore records what the program
// may branch on: the results of Loss, Mean and Broadcast, the small variables of Keep, and the passes that ended
// in a break.

// scalars holds the values of the small variables that the program has passed to Keep, by name.
type scalars map[string][]byte

// maxScalarBytes is the size up to which a variable of Keep counts as small.
const maxScalarBytes = 256

// with returns s with a copy of t, if t is a small variable of Keep.
func (s scalars) with(t worker.Tensor) scalars {
	if len(t.Data.Bytes) > maxScalarBytes || !strings.HasPrefix(t.Name, keptName) {
		return s
	}
	return s.set(t.Name, t.Data.Bytes)
}

// set returns s with a copy of value, which overwrites the memory of the name's previous value.
func (s scalars) set(name string, value []byte) scalars {
	if s == nil {
		s = scalars{}
	}
	s[name] = append(s[name][:0], value...)
	return s
}

func scalarsIn(tensors []worker.Tensor) (s scalars) {
	for _, t := range tensors {
		s = s.with(t)
	}
	return s
}

// copyScalars returns s with the current values of the small variables.
func (st *state) copyScalars(s scalars) scalars {
	for _, v := range st.variables {
		s = s.with(v.Tensor)
	}
	return s
}

func (st *state) setScalars(s scalars) {
	for _, v := range st.variables {
		copy(v.Data.Bytes, s[v.Name])
	}
}

// passRecord is what a pass through a loop's body depended on, apart from the weights and the data. A repetition
// of the pass gets the same values, and so takes the same branches.
type passRecord struct {
	Loop         int      `json:"loop"`
	Step         int      `json:"step"`
	Epoch        int      `json:"epoch"`
	EpochsBefore int      `json:"epochs_before"`
	Sample       int      `json:"sample"`            // the start of rank 0's batch
	Scalars      scalars  `json:"scalars,omitempty"` // before the pass
	Results      []result `json:"results,omitempty"`
	Left         bool     `json:"left,omitempty"` // the pass left the loop
}

// loopRecord describes the end of a loop, and the code between that loop and the next. Loop 0 stands for the start
// of the program.
type loopRecord struct {
	Loop    int         `json:"loop"`
	Samples int         `json:"samples,omitempty"`
	Last    *passRecord `json:"last,omitempty"`    // only if it left the loop, Step follows the loop, or no earlier loop had as many samples
	Scalars scalars     `json:"scalars,omitempty"` // those that differ from the previous record
	Results []result    `json:"results,omitempty"`
}

// history holds the records of the completed loops. A loop with nothing to record takes no space.
type history struct {
	encoded []byte // JSON Lines, as stored in checkpoints
	records map[int]loopRecord
	samples map[int]bool
	latest  scalars
}

// parseHistory decodes a history, which takes ownership of encoded.
func parseHistory(encoded []byte) (history, error) {
	h := history{encoded: encoded}
	for line := range bytes.Lines(encoded) {
		var r loopRecord
		if err := json.Unmarshal(line, &r); err != nil {
			return history{}, err
		}
		h.index(r)
	}
	return h, nil
}

// add records a loop that has ended at position p with the given values, and the results of the calls after it. next is
// the position in the following loop.
func (h *history) add(p, next progress, values scalars, results []result) {
	maps.DeleteFunc(values, func(name string, value []byte) bool { return bytes.Equal(h.latest[name], value) })
	r := loopRecord{Loop: p.Loop, Scalars: values, Results: results}
	if p.Last != nil && p.Last.Loop == p.Loop && (p.Last.Left || next.Implicit || !h.samples[p.Samples]) {
		r.Last, r.Samples = p.Last, p.Samples
	}
	if r.Last == nil && len(values) == 0 && len(results) == 0 {
		return
	}
	line, _ := json.Marshal(r) // cannot fail for these types
	h.encoded = append(append(h.encoded, line...), '\n')
	h.index(r)
}

func (h *history) index(r loopRecord) {
	if h.records == nil {
		h.records, h.samples, h.latest = map[int]loopRecord{}, map[int]bool{}, scalars{}
	}
	h.records[r.Loop], h.samples[r.Samples] = r, true
	maps.Copy(h.latest, r.Scalars)
}

// takeResult removes the first result of call c from results, and returns it.
func takeResult(results *[]result, c call) (data []byte, ok bool) {
	i := slices.IndexFunc(*results, func(r result) bool { return r.Call == c })
	if i < 0 {
		return nil, false
	}
	data = (*results)[i].Data
	*results = slices.Concat((*results)[:i], (*results)[i+1:]) // the record keeps its slice
	return data, true
}
