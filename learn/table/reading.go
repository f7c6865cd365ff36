package table

import (
	"encoding/json"
	"errors"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/learn/internal/ranks"
	"github.com/gorun-ml/gorun/worker"
)

// reading holds the state of the initial parse of a table's files. Each rank parses its pieces of the files into
// temporary cache files, using thread-local category codes. Once all rows have been seen, it rewrites those files
// in place with the final codes and publishes them in the host's cache.
type reading struct {
	*source
	cache  *cache
	schema *schema

	first     int // this rank's first piece
	scanners  []*scanner
	tempParts []*tempPart
	by        []int // for each temporary file, its scanner

	seen   *findings
	found  []found // the blocks found in each piece
	groups []int32
}

// report holds the column statistics, block sizes and group sizes that one rank found while parsing its pieces of
// the files. The ranks all-gather their reports.
type report struct {
	Tallies []tally
	Blocks  [][]int32 // for each piece, the rows of its blocks
	Groups  [][]int32 // for each piece, the row count of each ranking group
	Heads   []heads
	Indices int
	Skipped int
}

// mostReadings limits the number of passes over the rows during type inference. Another pass is needed only if a
// field's type changes, which happens in these cases:
//
//   - The initial guess was wrong.
//   - The target's new type changes which rows are skipped.
//   - The target is reread as text, to test whether it holds classes (see the type trial).
const mostReadings = 6

// guess infers the field types from the first block, so that few tables need a second pass. Every rank does this, so
// it reads no rows of a Parquet file that declares the types of all columns.
func (r *reading) guess() {
	sc := newScanner(r.schema)
	if f := r.files[r.pieces[0].File]; f.format != formatParquet || len(f.head.Constants) > 0 {
		_ = r.read(sc, 0, func(Block) error { return errEnough }) // the full pass reports any error again
	}
	seen := &findings{tallies: make([]tally, len(sc.tallies)), fields: sc.fields, rows: sc.rows}
	for k := range sc.tallies {
		seen.tallies[k].add(&sc.tallies[k])
	}
	r.schema.retype(seen, r.o)
}

// settle parses all rows, and parses them again until the inferred column types stop changing. It is collective.
func (r *reading) settle(s *worker.Session) error {
	r.schema.Skip = r.o.SkipMissingTarget && r.schema.Target
	if err := r.schema.limitColumns(s); err != nil {
		return err
	}
	r.guess()
	for range mostReadings {
		if err := r.scan(s); err != nil || !r.schema.retype(r.seen, r.o) {
			return err
		}
	}
	return worker.BadInput(r.files[0].fail(errors.New("has columns whose type can't be decided: " +
		"name the categorical columns in --categories, and set the target's type with --task")))
}

// discard removes the temporary files that were not published.
func (r *reading) discard() {
	for _, d := range r.tempParts {
		if d != nil {
			d.file.Discard()
		}
	}
	r.tempParts = nil
	r.closeReaders()
}

// scan parses this rank's pieces of the files into temporary cache files, and combines the column statistics of all
// ranks in r.seen. It is collective.
func (r *reading) scan(s *worker.Session) error {
	r.discard()
	first, end := portion(s.Rank(), s.Size(), len(r.pieces))
	r.first, r.tempParts, r.by, r.scanners = first, make([]*tempPart, end-first), make([]int, end-first), nil
	for range min(parallel.Threads(), end-first) {
		r.scanners = append(r.scanners, newScanner(r.schema))
	}
	mine := report{
		Tallies: make([]tally, len(r.schema.Fields)),
		Blocks:  make([][]int32, end-first), Groups: make([][]int32, end-first), Heads: make([]heads, end-first),
	}
	if err := together(s, "reading "+title(r.files), first, end, len(r.scanners), func(thread, piece int) (err error) {
		i := piece - first
		r.by[i] = thread
		r.tempParts[i], err = r.cache.write(func(d *tempPart) error {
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
	r.closeReaders()
	for _, sc := range r.scanners {
		for k := range sc.tallies {
			mine.Tallies[k].add(&sc.tallies[k])
		}
		mine.Indices, mine.Skipped = max(mine.Indices, len(sc.sparse.least)), mine.Skipped+sc.skipped
	}
	return r.exchange(s, mine)
}

// exchange all-gathers every rank's parse report, and combines the reports into r.seen, r.found and r.groups. It is
// collective.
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
