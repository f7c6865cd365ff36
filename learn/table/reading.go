package table

import (
	"encoding/json"
	"errors"
	"os"

	"github.com/gorun-ml/gorun/learn/internal/ranks"
	"github.com/gorun-ml/gorun/worker"
)

// reading is the one time that the ranks parse all rows. Each writes its pieces as drafts, with codes of
// its own for categories. When all have been seen, it revises the drafts in place and makes them parts.
type reading struct {
	*source
	cache  *cache
	schema *schema

	first    int // this rank's first piece
	scanners []*scanner
	drafts   []*draft
	by       []int // for each draft, its scanner

	seen   *findings
	found  []found // in each piece
	groups []int32
}

// report is what a rank tells the others.
type report struct {
	Tallies []tally
	Blocks  [][]int32 // for each piece, the rows of its blocks
	Groups  [][]int32 // and of its groups
	Heads   []heads
	Indices int
	Skipped int
}

// mostReadings bounds how often the rows are read. Each reading but the last changes a field's type: after
// the guess, for the rows that a target's new type skips, and for the trial of a target.
const mostReadings = 6

// guess gives the fields the types of the first block, so that few tables are read twice.
func (r *reading) guess() {
	sc := newScanner(r.schema)
	_ = r.read(sc, 0, func(Block) error { return errEnough }) // the reading meets each error again
	seen := &findings{tallies: make([]tally, len(sc.tallies)), fields: sc.fields, rows: sc.rows}
	for k := range sc.tallies {
		seen.tallies[k].add(&sc.tallies[k])
	}
	r.schema.retype(seen, r.o)
}

// settle reads the rows until they were read as what they are. It is collective.
func (r *reading) settle(s *worker.Session) error {
	r.schema.Skip = r.o.SkipMissingTarget && r.schema.Target
	r.guess()
	for range mostReadings {
		if err := r.scan(s); err != nil || !r.schema.retype(r.seen, r.o) {
			return err
		}
	}
	return worker.BadInput(r.files[0].fail(errors.New("has columns whose type can't be decided: name those of categories in --categories, and the target's type by --task")))
}

// discard removes the drafts that have not become parts.
func (r *reading) discard() {
	for _, d := range r.drafts {
		if d != nil {
			os.Remove(d.path)
		}
	}
	r.drafts = nil
	r.rest()
}

// scan reads all pieces, and finds out what they have together. It is collective.
func (r *reading) scan(s *worker.Session) error {
	r.discard()
	first, end := portion(s.Rank(), s.Size(), len(r.pieces))
	r.first, r.drafts, r.by, r.scanners = first, make([]*draft, end-first), make([]int, end-first), nil
	for range min(threads(), end-first) {
		r.scanners = append(r.scanners, newScanner(r.schema))
	}
	mine := report{Tallies: make([]tally, len(r.schema.Fields)), Blocks: make([][]int32, end-first), Groups: make([][]int32, end-first), Heads: make([]heads, end-first)}
	if err := together(s, "reading "+title(r.files), first, end, len(r.scanners), func(thread, piece int) (err error) {
		i := piece - first
		r.by[i] = thread
		r.drafts[i], err = r.cache.write(func(d *draft) error {
			return r.read(r.scanners[thread], piece, func(b Block) error {
				mine.Blocks[i], mine.Groups[i] = append(mine.Blocks[i], int32(b.Rows)), appendRuns(mine.Groups[i], b.Group)
				d.add(b.arrays())
				return nil
			})
		})
		mine.Heads[i] = r.scanners[thread].heads
		return err
	}); err != nil {
		return err
	}
	r.rest()
	for _, sc := range r.scanners {
		for k := range sc.tallies {
			mine.Tallies[k].add(&sc.tallies[k])
		}
		mine.Indices, mine.Skipped = max(mine.Indices, len(sc.sparse.least)), mine.Skipped+sc.skipped
	}
	return r.exchange(s, mine)
}

// exchange adds up what all ranks have seen.
func (r *reading) exchange(s *worker.Session, mine report) error {
	sent, err := json.Marshal(mine)
	if err != nil {
		return err
	}
	all, err := ranks.Gather(s, sent)
	if err != nil {
		return err
	}
	seen := &findings{tallies: make([]tally, len(mine.Tallies)), whole: true}
	r.seen, r.groups = seen, nil
	piece, indices := 0, r.schema.Base+r.schema.Width
	var begun []heads
	for _, text := range all {
		var theirs report
		if err := json.Unmarshal(text, &theirs); err != nil {
			return err
		}
		for k := range theirs.Tallies {
			seen.tallies[k].add(&theirs.Tallies[k])
		}
		for i, blocks := range theirs.Blocks {
			r.found[piece] = found{blocks, int32(len(r.groups))}
			r.groups, piece = append(r.groups, theirs.Groups[i]...), piece+1
			for _, rows := range blocks {
				seen.rows += int(rows)
			}
		}
		seen.skipped += theirs.Skipped
		indices, begun = max(indices, theirs.Indices), append(begun, theirs.Heads...)
	}
	if err := r.apart(r.schema.Group, begun); err != nil {
		return worker.BadInput(err)
	}
	seen.sparse.stored = []int64{}
	seen.fields.grow(len(mine.Tallies))
	seen.sparse.grow(indices)
	for _, sc := range r.scanners {
		seen.fields.merge(&sc.fields)
		seen.sparse.merge(&sc.sparse)
	}
	if err := seen.fields.total(s); err != nil {
		return err
	}
	return seen.sparse.total(s)
}
