package table

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/internal/text"
)

type format tablefile.Format

const (
	formatCSV     = format(tablefile.CSV)
	formatJSONL   = format(tablefile.JSONL)
	formatParquet = format(tablefile.Parquet)
	formatLibsvm  = format(tablefile.Libsvm)
	formatNPY     = format(tablefile.NPY)
)

func (f format) text() bool { return tablefile.Format(f).Text() }

// file is one of a table's input files.
type file struct {
	name  string // as given by the user
	path  string // local path; points to the plain UTF-8 copy once one exists
	size  int64
	stamp string // changes if the file is replaced or may have been modified

	listed  tablefile.File
	percent func(column string, mixed bool) bool // see tablefile.Options.Percent
	notes   []string                             // what the plain copy omits

	once sync.Once
	header
	err error
}

// header holds a file's format and its column names and types, which are read before its rows.
type header struct {
	reader *tablefile.Reader
	head   *tablefile.Header

	format format
	names  []string // column names; a numeric list has one per element
	kinds  []Kind   // column kinds, if the file declares them

	formats map[string]text.Format // formats of some columns, from Parquet metadata

	grouped bool // the rows of a libsvm file have a qid
}

// written is the Kind of a column that a file with column types, such as Parquet, declares as text. Such a column
// is categorical regardless of its content.
const written Kind = "text"

var kindOf = map[tablefile.Type]Kind{tablefile.Boolean: Boolean, tablefile.Date: Date, tablefile.Time: Time, tablefile.Text: written}

// durations reports whether the file declares that the column with index at holds durations. Only Parquet files
// can. Durations are read as seconds.
func (f *file) durations(at int) bool {
	return f.format == formatParquet && f.head.Types[at] == tablefile.Duration
}

// fail returns err prefixed with the file's name, or nil if err is nil.
func (f *file) fail(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("data file %s: %w", f.name, f.head.Explain(cause(err)))
}

// list expands paths, which may be directories or glob patterns, into src.files. It downloads files from object
// stores.
func (src *source) list(paths []string) error {
	if len(paths) == 0 {
		return errors.New("a table needs a file: name one")
	}
	found, skipped, err := tablefile.List(paths...)
	if err != nil {
		return fmt.Errorf("data file %w", err)
	}
	for _, f := range found {
		whole, _ := filepath.Abs(f.Path)
		stamp := fmt.Sprint(whole, f.Info.Size(), f.Info.ModTime().UnixNano())
		src.files = append(src.files, &file{name: f.Name, path: f.Path, size: f.Info.Size(), stamp: stamp, listed: f})
	}
	src.skipped = skipped
	return nil
}

// read reads a byte range, truncated at the end of the file. It reuses buffer if that is large enough.
func (f *file) read(buffer []byte, at, length int64) ([]byte, error) {
	in, err := os.Open(f.path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	length = max(min(length, f.size-at), 0)
	buffer = slices.Grow(buffer[:0], int(length))[:length]
	n, err := in.ReadAt(buffer, at)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return buffer[:n], err
}

// headBytes is the number of bytes used to detect a file's encoding.
const headBytes = 128 << 10

// open opens the file, or its decompressed UTF-8 copy if makePlain has created one. It assumes that text is UTF-8.
func (f *file) open(o *Options) (*tablefile.Reader, error) {
	at := f.listed
	at.Path = f.path
	return tablefile.Open(at, tablefile.Options{Encoding: "utf-8", Comma: o.Comma, Names: o.Names, Outer: o.Like != nil, Percent: f.percent})
}

// percent reports whether a workbook's percentages in the named column are read as shown (45%) and not as stored
// (0.45). Training reads them as it would read the sheet's CSV export, unless the column has other numbers too
// (mixed). Validation follows training.
func (o *Options) percent(column string, mixed bool) bool {
	if o.Like == nil {
		return !mixed
	}
	columns := o.Like.columns
	if o.Like.target != nil {
		columns = append(slices.Clip(columns), *o.Like.target)
	}
	for _, c := range columns {
		if text.Fold(c.Name) == text.Fold(column) {
			return tablefile.InPercent(c.Spelling.Unit, c.Categories)
		}
	}
	return !mixed
}

// workbook reports whether the original file is an Excel workbook (xlsx). Such a file is read from a JSON Lines
// copy.
func (f *file) workbook() bool {
	r, _ := tablefile.Open(f.listed, tablefile.Options{})
	return r.Stored == tablefile.XLSX
}

// describe reads the file's header into f on the first call. Later calls return the same error.
func (f *file) describe(o *Options) error {
	f.once.Do(func() { f.err = f.fail(f.readHeader(o)) })
	return f.err
}

func (f *file) readHeader(o *Options) (err error) {
	if f.reader, err = f.open(o); err != nil {
		return err
	}
	if f.head, err = f.reader.Header(); err != nil {
		return err
	}
	switch f.format = format(f.reader.Format); {
	case f.format == formatLibsvm:
		return f.describeLibsvm()
	case f.format == formatJSONL:
		err = f.reader.Columns(f.head)
	case f.format == formatCSV && len(o.Names) == 0 && !f.head.Empty && text.Headless(f.head.Names[:f.head.Own()], f.head.First):
		err = fmt.Errorf("line 1 has numbers (%s), not names: name the columns in a line above it, or by --names, as in --names %s,y",
			short(strings.Join(f.head.Names[:f.head.Own()], ", ")), tablefile.Rest)
	}
	f.names = slices.Clone(f.head.Names)
	for _, t := range f.head.Types {
		f.kinds = append(f.kinds, kindOf[t])
	}
	if err != nil {
		return err
	}
	return f.readFormats()
}
