package table

import (
	"math"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/worker"
)

// revision holds the edits that finalize the blocks that one thread has parsed. The edits drop columns, replace the
// thread's own category codes with the table-wide ones, and renumber sparse column indices and ranking groups.
type revision struct {
	which   Block       // mask: non-empty in the slices that change
	columns []int       // indices of the features that are kept
	codes   [][]float32 // per field, maps the scanner's codes to final codes; nil if there are none
	classes map[float32]float32
}

func (r *reading) revision(sc *scanner, final []field, shift bool) *revision {
	features := r.schema.features()
	v := &revision{codes: make([][]float32, len(final))}
	for k, f := range final {
		for _, name := range sc.tallies[k].names {
			v.codes[k] = append(v.codes[k], float32(f.codes[name]))
		}
		if k < features && f.settled {
			v.columns = append(v.columns, k)
		}
		if k < features && (!f.settled || v.codes[k] != nil) {
			v.which.Dense = []float32{0}
		}
	}
	if r.schema.Target && final[features].Text && r.schema.Fields[features].codes == nil {
		v.classes = map[float32]float32{}
		for code, to := range v.codes[features] {
			v.classes[float32(code)] = to
		}
		for _, value := range r.seen.tallies[features].Distinct {
			v.classes[value] = float32(final[features].codes[r.schema.Fields[features].class(value)])
		}
		for from, to := range v.classes {
			if math.Float32bits(from) != math.Float32bits(to) { // the labels 0, 1, 2 and so on are final already
				v.which.Target = []float32{0}
			}
		}
	}
	if shift {
		v.which.Index = []int32{0}
	}
	if r.schema.Group != "" {
		v.which.Group = []int32{0}
	}
	return v
}

func (v *revision) apply(b Block, features int, firstGroup int32) {
	to := 0
	for from := 0; from < len(b.Dense); from += features {
		for _, k := range v.columns {
			x := b.Dense[from+k]
			if codes := v.codes[k]; codes != nil && !missing(x) {
				x = codes[int(x)]
			}
			b.Dense[to], to = x, to+1
		}
	}
	for i, x := range b.Target {
		b.Target[i] = v.classes[x]
	}
	for i := range b.Index {
		b.Index[i]++
	}
	for i := range b.Group {
		b.Group[i] += firstGroup
	}
}

// publish rewrites this rank's temporary cache files into their final form, and renames them so that they become
// the cached parts of table id. shift is set if sparse indices turned out to start at 0. It is collective.
func (r *reading) publish(s *worker.Session, id string, final []field, shift bool) error {
	var revisions []*revision
	for _, sc := range r.scanners {
		revisions = append(revisions, r.revision(sc, final, shift))
	}
	return together(s, "storing "+title(r.files), 0, len(r.tempParts), parallel.Threads(), func(_, i int) error {
		d, v, piece := r.tempParts[i], revisions[r.by[i]], r.first+i
		err := d.revise(v.which, func(b Block) { v.apply(b, r.schema.features(), r.found[piece].Group) })
		if err == nil {
			err = d.file.Commit(r.cache.path(id, piece))
		}
		if err != nil {
			return r.cache.failed(err)
		}
		r.tempParts[i] = nil
		return nil
	})
}
