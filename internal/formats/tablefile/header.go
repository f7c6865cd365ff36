package tablefile

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/worker/data/npy"
	"github.com/gorun-ml/gorun/worker/data/parquet"
)

// A Type is the declared type of a column.
type Type uint8

// The column types. An Untyped column holds strings whose type must be inferred.
const (
	Untyped Type = iota
	Number
	Boolean
	Date
	Time
	Text
	Duration
)

// A Header holds a file's metadata, which is available before its rows are read.
type Header struct {
	// Names lists the file's columns, followed by its Hive partition columns. A column of numeric lists becomes one
	// column per element: x[0], x[1] and so on.
	Names     []string
	Types     []Type   // type of each column in Names
	Constants []string // the values of the partition's columns
	Empty     bool     // the file has no rows

	Rows   int       // row count, for Parquet and NPY
	Leaves []Element // for Parquet, the location of each of the file's own columns

	Formats string   // Parquet's metadata under text.FormatsKey
	clocks  []string // Parquet's columns of times of day

	Table text.Table // encoding and CSV dialect of a text file
	Start text.Place // position of the first data row in a text file
	Line  int        // line number of that row
	First []string   // that row's fields, in CSV

	second int // the line of a second row of the header, if there seems to be one
}

// An Element locates a table column in a Parquet file. Leaf is the index of a Parquet leaf column. If each of its
// rows is a list of Width values, Offset selects one of them.
type Element struct {
	Leaf, Offset, Width int
	List                bool
	Stored              Type // the type if the file's Arrow schema is ignored
}

// Seconds is the value of text.Format.Unit for a model input column whose training data were durations, which are
// read as seconds.
const Seconds = "s"

// Reading returns the type as which to read column k of a Parquet file when it is the input of a trained model. f
// is the format that the column had in training, and must not be categorical. If the model expects dates, times or
// seconds, and the file's Arrow schema declares the same, Reading returns the type for such values, and declared is
// true. Otherwise it returns the type of the raw stored values, because those are what the model was trained on.
func (h *Header) Reading(k int, f text.Format) (t Type, declared bool) {
	switch t = h.Types[k]; {
	case t == Duration && (f.Unit == Seconds || f.Kind == text.Clock):
		return Number, true
	case (t == Date || t == Time) && (f.Kind == text.Date || f.Kind == text.Time):
		return t, true
	}
	return h.Leaves[k].Stored, false
}

// Own returns the number of columns stored in the file, excluding partition columns.
func (h *Header) Own() int { return len(h.Names) - len(h.Constants) }

// Header reads the file's header. It reads the whole of a text file if it needs to detect the encoding. For JSON
// Lines, whose columns may first occur in any row, call Columns afterwards.
func (r *Reader) Header() (*Header, error) {
	h := new(Header)
	var err error
	switch r.Format {
	case Parquet:
		err = r.parquetHeader(h)
	case NPY:
		err = r.arrayHeader(h)
	case CSV:
		err = r.csvHeader(h)
	default:
		err = r.linesHeader(h)
	}
	if h.Types == nil {
		h.Types = make([]Type, len(h.Names))
	}
	if r.Format == CSV || r.Format == Parquet {
		r.addPartition(h)
	}
	return h, err
}

// keys returns the Hive partition keys (key=value directories in the file's path) that are added to the table as
// columns. Keys marked Outer are included only if Options.Outer is set.
func (r *Reader) keys() []Key {
	return slices.DeleteFunc(slices.Clone(r.Partition), func(k Key) bool { return k.Outer && !r.options.Outer })
}

// addPartition appends the file's Hive partition columns to h, except those that the file itself contains.
func (r *Reader) addPartition(h *Header) {
	for _, key := range r.keys() {
		if text.Find(h.Names, key.Name) >= 0 {
			continue
		}
		t := Untyped
		if text.LeadingZero(key.Value) {
			t = Text
		}
		h.Names, h.Types, h.Constants = append(h.Names, key.Name), append(h.Types, t), append(h.Constants, key.Value)
	}
}

var parquetTypes = map[parquet.Holds]Type{
	parquet.HoldsNumbers: Number, parquet.HoldsBooleans: Boolean, parquet.HoldsDates: Date, parquet.HoldsTimes: Time, parquet.HoldsTexts: Text,
	parquet.HoldsDurations: Duration,
}

// mostRows is the largest plausible row count in a Parquet file's metadata. A file that claims more is damaged.
const mostRows = 1 << 40

func (r *Reader) parquetHeader(h *Header) error {
	path, err := r.Local()
	if err != nil {
		return err
	}
	c, err := parquet.OpenCursor(path)
	if err != nil {
		return err
	}
	defer c.Close()
	if h.Rows, h.Empty = c.Rows, c.Rows == 0; int64(h.Rows) > mostRows {
		return fmt.Errorf("is damaged: it counts %d rows", h.Rows)
	}
	h.Formats = c.Metadata(text.FormatsKey)
	holds, err := c.Declared()
	if err != nil {
		return err
	}
	for k, leaf := range c.Leaves {
		if c.TimeOfDay(k) {
			h.clocks = append(h.clocks, leaf.Name)
		}
		for i := range max(leaf.List, 1) {
			name := leaf.Name
			if leaf.List > 0 {
				name += "[" + strconv.Itoa(i) + "]"
			}
			h.Names, h.Types = append(h.Names, name), append(h.Types, parquetTypes[holds[k]])
			h.Leaves = append(h.Leaves, Element{Leaf: k, Offset: i, Width: max(leaf.List, 1), List: leaf.List > 0, Stored: parquetTypes[leaf.Holds]})
		}
	}
	return nil
}

func (r *Reader) arrayHeader(h *Header) error {
	path, err := r.Local()
	if err != nil {
		return err
	}
	a, err := npy.Open(path)
	if err != nil {
		return errors.New(strings.TrimPrefix(err.Error(), "data file "+path+": "))
	}
	h.Rows, h.Empty = a.Len(), a.Len() == 0
	for c := range a.Width() {
		h.Names, h.Types = append(h.Names, strconv.Itoa(c)), append(h.Types, Number)
	}
	if a.File != nil {
		return a.File.Close()
	}
	return nil
}

func (r *Reader) linesHeader(h *Header) (err error) {
	if r.Stored != XLSX {
		in, err := r.Content()
		if err != nil {
			return err
		}
		defer in.Close()
		if h.Table.Form, err = text.Survey(in, r.options.Encoding); err != nil {
			return err
		}
	}
	lines, err := r.Lines(h, text.Place{})
	if err != nil {
		return err
	}
	defer lines.Close()
	if _, err = lines.Read(); errors.Is(err, io.EOF) {
		h.Empty = true
		return nil
	}
	h.Start, h.Line = lines.Place(), lines.Line()
	return err
}
