package table

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
)

// Open reads a table from CSV, JSON Lines, Parquet, xlsx, libsvm or NPY files, optionally gzip-compressed. A path
// may be a file, a directory, a glob pattern or an object store URL. Hive partition keys become columns, and
// book.xlsx#Sheet2 selects a sheet. The files must have the same content on every host.
//
// Each rank parses its share of the rows into a cache on its host. After a failure or resize, rows that a host has
// already cached are not parsed again. Open is collective. The first call counts as one training step and stores
// the table's description in the job's checkpointed state.
func Open(s *worker.Session, o Options, paths ...string) (*Table, error) {
	if err := o.conventions().Check(); err != nil {
		return nil, worker.BadInput(err)
	}
	settings, like := o, ""
	settings.Like = nil
	if o.Like != nil {
		like = o.Like.id
	}
	name := "table " + digest(optionsKey(settings), like, paths)
	kept, err := s.Kept(name)
	if err != nil {
		return nil, err
	}
	src := &source{o: &o}
	var c *cache
	if err := everywhere(s, func() (err error) {
		if c, err = cacheOf(s); err == nil {
			err = src.list(paths)
		}
		return err
	}); err != nil {
		return nil, err
	}
	if kept != nil {
		return src.reopen(s, c, kept)
	}
	t, kept, err := src.readAll(s, c)
	if err != nil {
		return nil, err
	}
	return t, s.Sum(nil, func() worker.Progress {
		s.Keep(name, kept)
		return worker.Progress{What: "rows read", Done: t.Rows(), Of: t.Rows(), NoLoss: true, Samples: t.Rows()}
	})
}

// readAll parses and validates the input files when a table is first opened, and caches this rank's rows on the
// host. It returns the table and its serialized manifest, the description that checkpoints store. It is collective.
func (src *source) readAll(s *worker.Session, c *cache) (*Table, []byte, error) {
	mark := src.mark(c)
	m, sc, notes, err := src.inspect(s, c)
	if err != nil {
		return nil, nil, err
	}
	r := &reading{source: src, cache: c, schema: sc, found: make([]found, len(src.pieces))}
	defer r.discard()
	if err := r.settle(s); err != nil {
		return nil, nil, err
	}
	v := &validator{schema: sc, seen: r.seen, o: src.o, files: src.files}
	switch {
	case r.seen.rows == 0 && r.seen.skipped > 0:
		return nil, nil, worker.BadInput(v.whole(fmt.Errorf("has no target in any of its %d rows: name another column", r.seen.skipped)))
	case r.seen.rows == 0:
		return nil, nil, worker.BadInput(v.whole(errNoRows))
	case sc.Sparse && len(r.seen.sparse.least) == 1 && r.seen.sparse.stored[0] == 0 && sc.Width == 0:
		return nil, nil, worker.BadInput(v.whole(errors.New("has no index:value in any line: is it libsvm?")))
	}
	final, err := v.judge()
	if err != nil {
		return nil, nil, worker.BadInput(err)
	}
	for _, note := range slices.Concat(notes, numbersAsText(final), v.notes) {
		s.Log("note: %s: %s", title(src.files), note)
	}
	m.LeftOut = v.leftOut
	m.complete(r, final)
	kept, err := json.Marshal(m)
	if err != nil {
		return nil, nil, err
	}
	t := m.table(src, c, kept)
	if err := r.publish(s, t.id, final, m.Schema.Base < sc.Base); err != nil {
		return nil, nil, err
	}
	_ = os.WriteFile(mark+t.id, nil, 0o600) // on failure, the files are just checked again
	return t, kept, nil
}

// inspect does all the work that precedes parsing rows. It checksums the files, makes decompressed UTF-8 copies
// where needed, determines the schema, and splits the files into pieces to parse in parallel. It is collective.
func (src *source) inspect(s *worker.Session, c *cache) (m *manifest, sc *schema, notes []string, err error) {
	counted, err := takeCensus(s, src.files, src.o)
	if err != nil {
		return nil, nil, nil, err
	}
	m = &manifest{Sums: counted.sums(), Encoding: src.o.Encoding}
	if err := everywhere(s, func() error {
		for i, f := range src.files {
			if plain, err := f.isPlain(counted.spans[i], src.o); err != nil {
				return f.fail(err)
			} else if !plain {
				m.Copied, m.Percent = append(m.Copied, i), m.Percent || f.workbook()
			}
		}
		if err := src.copy(s, c, m); err != nil {
			return err
		}
		sc, notes, err = src.choose()
		return err
	}); err != nil {
		return nil, nil, nil, err
	}
	if m.Copied != nil {
		if counted, err = takeCensus(s, src.files, src.o); err != nil {
			return nil, nil, nil, err
		}
	}
	src.pieces, err = divide(s, src.files, counted, src.o)
	return m, sc, notes, err
}

// copy redirects each file that cannot be parsed directly, such as a compressed one, to a decompressed UTF-8 copy
// on this host. It creates the copies if necessary. Each rank starts with a different file, to spread the work.
func (src *source) copy(s *worker.Session, c *cache, m *manifest) error {
	first, _ := portion(s.Rank(), s.Size(), len(m.Copied))
	for _, i := range slices.Concat(m.Copied[first:], m.Copied[:first]) {
		f := src.files[i]
		if f.size > 100e6 {
			s.Log("unpacking %s", f.name)
		}
		if err := f.makePlain(c, m.Sums[i], m, src.o); err != nil {
			return err
		}
	}
	return nil
}

// mark returns the path of a marker file, to which the caller appends a table ID. The marker records that this
// host's input files were verified against that table. The path changes whenever the files are modified.
func (src *source) mark(c *cache) string { return filepath.Join(c.dir, "checked-"+stampOf(src.files)) }

// reopen rebuilds a table that was first opened before a failure, resize or resume. kept is its serialized
// manifest. The files' checksums are verified again if a host is new or the files have been modified.
func (src *source) reopen(s *worker.Session, c *cache, kept []byte) (*Table, error) {
	m := new(manifest)
	if err := json.Unmarshal(kept, m); err != nil {
		return nil, fmt.Errorf("decoding the stored table manifest: %w", err)
	}
	t := m.table(src, c, kept)
	mark, unchecked := src.mark(c)+t.id, []int64{0}
	if _, err := os.Stat(mark); err != nil {
		unchecked[0] = 1
	}
	if err := s.AllSum(kernels.Of(unchecked)); err != nil {
		return nil, err
	}
	if unchecked[0] > 0 {
		counted, err := takeCensus(s, src.files, src.o)
		if err != nil {
			return nil, err
		}
		if len(src.files) != len(m.Sums) {
			return nil, worker.BadInput(fmt.Errorf("the table was %d files when the job began, and is %d now: "+
				"restore them, or start over without --resume", len(m.Sums), len(src.files)))
		}
		for i, sum := range counted.sums() {
			if sum != m.Sums[i] {
				return nil, worker.BadInput(src.files[i].fail(errChanged))
			}
		}
		_ = os.WriteFile(mark, nil, 0o600) // on failure, the files are just checked again
	}
	if m.Copied != nil {
		if err := everywhere(s, func() error { return src.copy(s, c, m) }); err != nil {
			return nil, err
		}
	}
	return t, nil
}
