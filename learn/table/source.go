package table

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/internal/text"
)

// source holds this host's copies of a table's input files, and their division into pieces for parsing.
type source struct {
	o       *Options
	files   []*file
	pieces  []piece
	skipped []string // files in the directories that are not part of the table

	mu     sync.Mutex
	parked map[int]seeker // open readers, keyed by the piece that they would read next
}

// seeker is a row iterator that can seek to the next piece of its file faster than a new iterator could open it.
type seeker interface {
	rows
	seek(piece) error
}

// wanted returns the clause, such as "which the training table has", that an error about a missing column uses to
// explain why the column is expected.
func (src *source) wanted() string {
	if src.o.Like != nil {
		return "which the training table has"
	}
	return "which " + src.files[0].name + " has"
}

// choose reads all headers and returns the schema, or an error if the files are incompatible.
func (src *source) choose() (sc *schema, notes []string, err error) {
	for _, f := range src.files {
		if err := f.describe(src.o); err != nil {
			return nil, nil, err
		}
	}
	src.unite()
	var first *file
	for _, f := range src.files {
		switch {
		case f.head.Empty: // some writers produce empty files
			continue
		case first == nil:
			first = f
			sc, notes, err = src.schemaOf(f)
		case (f.format == formatLibsvm) != sc.Sparse:
			err = fmt.Errorf("is %s, and %s is %s: give all files of a table one format", f.format, first.name, first.format)
		}
		if err == nil {
			err = sc.admit(f, src.wanted())
		}
		if err == nil && src.o.Like == nil && !sc.Sparse && !slices.Equal(f.names, first.names) {
			err = src.surplus(f, first)
		}
		if err != nil {
			return nil, nil, f.fail(err)
		}
	}
	if first == nil {
		return nil, nil, src.files[0].fail(errNoRows)
	}
	for _, f := range src.files {
		for _, note := range slices.Concat(f.notes, f.reader.Notes(f.head)) {
			if len(src.files) > 1 {
				note = "in " + f.name + ", " + note
			}
			notes = append(notes, note)
		}
	}
	if src.skipped != nil {
		notes = append(notes, tablefile.Skipped(src.skipped))
	}
	if len(src.o.Names) > 0 && src.o.Like == nil && first.format != formatCSV && !first.workbook() {
		notes = append(notes, fmt.Sprintf("--names is not used, because the table is %s", first.format))
	}
	for _, key := range first.listed.Partition {
		if !key.Outer && (first.format == formatLibsvm || first.format == formatNPY) {
			notes = append(notes, fmt.Sprintf("the partition %q is left out, because %s has no named columns", key.Name, first.format))
		}
	}
	return sc, notes, nil
}

// admit returns an error if file f lacks a column of the schema or stores it with an incompatible type. It also
// sets field.numbered for each column that f stores with a numeric type. The argument wanted is as for
// schema.places.
func (sc *schema) admit(f *file, wanted string) error {
	places, _, err := sc.places(f, wanted)
	for k, at := range places {
		if !f.format.text() && f.head.Types[at] == tablefile.Number {
			sc.Fields[k].numbered = true
		}
	}
	return err
}

// unite reconciles the column lists of the input files. Every JSON Lines file gets the keys of all such files as
// its columns, because writers omit null values. A column that one file declares as text is treated as text in all
// files. The exception is a column for which some file's metadata gives a number or date format.
func (src *source) unite() {
	var keys []string
	known, texts := map[string]bool{}, map[string]bool{}
	for _, f := range src.files {
		for at, kind := range f.kinds {
			name := f.names[at]
			texts[name] = texts[name] || kind == written && !f.head.Empty
			if f.format == formatJSONL && !known[name] {
				keys, known[name] = append(keys, name), true
			}
		}
	}
	maps.DeleteFunc(texts, func(name string, is bool) bool { return !is || src.formatted(name) })
	for _, f := range src.files {
		if f.format == formatJSONL && len(f.names) < len(keys) {
			x, _ := indexOf(f.names) // keys differ
			for _, key := range keys {
				if _, has := x.places[key]; !has {
					f.names, f.kinds = append(f.names, key), append(f.kinds, Number)
				}
			}
		}
		for at := range f.kinds {
			if texts[f.names[at]] {
				f.kinds[at] = written
			}
		}
	}
}

var errNoRows = errors.New("has no rows")

// surplus returns an error if file f has a feature column that the table's first file lacks.
func (src *source) surplus(f, first *file) error {
	if len(src.o.Columns) > 0 {
		return nil
	}
	x, err := indexOf(f.names)
	if err != nil {
		return err
	}
	known := make([]bool, len(f.names))
	for _, name := range slices.Concat(first.names, src.o.Ignore, rowNumbers) {
		places, _ := x.find(name, "")
		for _, at := range places {
			known[at] = true
		}
	}
	if at := slices.Index(known, false); at >= 0 {
		return fmt.Errorf("has the column %q, which %s lacks: give all files the same columns, or choose some with --columns", f.names[at], first.name)
	}
	return nil
}

// open returns an iterator that starts at the first row of piece i of the input files. It reuses the iterator of
// the previous piece if that is still open.
func (src *source) open(sc *schema, i int) (rows, error) {
	p := src.pieces[i]
	f := src.files[p.File]
	src.mu.Lock()
	r, ok := src.parked[i]
	delete(src.parked, i)
	src.mu.Unlock()
	if f.format == formatJSONL {
		return f.openJSON(p, sc)
	}
	if !ok {
		places, group, err := sc.places(f, src.wanted())
		switch {
		case err != nil:
		case f.format == formatCSV:
			return f.openCSV(p, places, group)
		case f.format == formatLibsvm:
			return f.openLibsvm(p)
		case f.format == formatParquet:
			r, err = f.openParquet(sc, places, group)
		default:
			r, err = f.openNPY(places, group)
		}
		if err != nil {
			return nil, err
		}
	}
	if err := r.seek(p); err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

// read parses piece i of the input files with sc, and passes each block to emit. Errors include the file name.
func (src *source) read(sc *scanner, i int, emit func(Block) error) error {
	p := src.pieces[i]
	f := src.files[p.File]
	if err := f.describe(src.o); err != nil {
		return err
	}
	r, err := src.open(sc.schema, i)
	if err != nil {
		return f.fail(err)
	}
	err = sc.scan(r, p, i == 0 || src.pieces[i-1].File != p.File, emit)
	if s, ok := r.(seeker); ok && err == nil && i+1 < len(src.pieces) && src.pieces[i+1].File == p.File {
		src.park(s, i+1)
	} else {
		r.close()
	}
	if e, ok := errors.AsType[*cellError](err); ok {
		return f.cell(e)
	}
	return f.fail(err)
}

func (src *source) park(r seeker, before int) {
	src.mu.Lock()
	defer src.mu.Unlock()
	if other, ok := src.parked[before]; ok {
		other.close()
	}
	if src.parked == nil {
		src.parked = map[int]seeker{}
	}
	src.parked[before] = r
}

// closeReaders closes the row iterators that were kept open to continue with their next piece.
func (src *source) closeReaders() {
	src.mu.Lock()
	defer src.mu.Unlock()
	for _, r := range src.parked {
		r.close()
	}
	src.parked = nil
}

// numbersAsText returns a note to the user for each column that a file declares as text, although nearly all of
// its values are numbers, and some have a decimal mark, thousands separators or a unit. Plain integers may be codes.
func numbersAsText(fields []field) (notes []string) {
	for _, f := range fields {
		if !f.Verbatim {
			continue
		}
		example, numbers, others := "", 0, 0
		for _, name := range f.Categories {
			switch c := text.Parse(name); c.Kind {
			case text.None:
			case text.Number:
				if numbers++; example == "" && (c.Unit != "" || strings.ContainsAny(name, ".,")) {
					example = name
				}
			default:
				others++
			}
		}
		if example != "" && (others == 0 || few(others, numbers)) {
			notes = append(notes, fmt.Sprintf("column %q has categories such as %q, because the file stores it as text: "+
				"if they are numbers, save them as numbers", f.Name, short(example)))
		}
	}
	return notes
}
