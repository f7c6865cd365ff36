// Package predict computes a model's answers to the rows of a file, in parts. A part is done
// when its file is there, whole: so work that was interrupted goes on where it was, and any
// number of processes share it without a row lost or twice.
//
//	out.csv.parts/plan.json       what is computed, of which input, by which model
//	out.csv.parts/part-00000003   the answers to rows 3·1024 to 4·1024−1
//	out.csv                       all parts, one after the other, once they are there
package predict

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/location"
	"github.com/gorun-ml/gorun/internal/tablefile"
	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/signature"
	"github.com/gorun-ml/gorun/serving/tabular"
	"github.com/gorun-ml/gorun/serving/texts"
)

// PartRows is the number of rows of a part, but for the last one of each file.
const PartRows = 1024

// Plan is what is to be computed, the same for all who work on it.
type Plan struct {
	Bundle  string   `json:"bundle"`
	Version int      `json:"version"`
	Model   string   `json:"model"` // the digest of its file
	Input   string   `json:"input"`
	Digest  string   `json:"digest"`            // of the input
	Columns []string `json:"columns,omitempty"` // of a table that go to the model, in order
	Rows    int      `json:"rows"`
	Offsets []int64  `json:"offsets,omitempty"` // of the parts in a text
	Output  string   `json:"output"`
	Batch   int      `json:"batch"`             // rows that go through the model at once
	Engine  string   `json:"engine,omitempty"`  // that computes; empty for gorun's own
	Answers []string `json:"answers,omitempty"` // that are written: Label and so on; none are the outputs
	Labels  []string `json:"labels,omitempty"`  // of the model's classes
	Keep    []string `json:"keep,omitempty"`    // columns of the input that are written before the answers

	Missing []string   `json:"missing,omitempty"` // numbers that stand for missing values: one, or one for each column
	Table   text.Table `json:"table,omitzero"`    // how a text is written
	Skips   []int64    `json:"skips,omitempty"`   // bytes of UTF-8 from the offsets of parts to their rows, in other encodings
	Keys    []string   `json:"keys,omitempty"`    // of JSON objects, whose values go to the model, in order
	Texts   bool       `json:"texts,omitempty"`   // the rows are texts, of which the bundle says how they are read
	Tabular bool       `json:"tabular,omitempty"` // the model is a table's, and its bundle says how cells are read
	Commas  bool       `json:"commas,omitempty"`  // Deprecated: Spellings has the decimal mark of each column.

	// Spellings are the decimal marks and date orders of such a table's columns, where they differ from training's.
	Spellings   map[int]text.Spelling `json:"spellings,omitempty"`
	assumed     []string              // explains those of them that are likely but not certain
	conventions text.Conventions

	Verbatim bool     `json:"verbatim,omitempty"` // as in Request
	Names    []string `json:"names,omitempty"`    // of the columns of an input without a header
	OwnKeys  []string `json:"own_keys,omitempty"` // columns of a partition that its JSON Lines have themselves

	// Files has a plan for each file of an input that is a folder or a pattern. No part has rows of two files.
	Files               []*Plan `json:"files,omitempty"`
	firstPart, firstRow int     // of one of those

	// Notes say what the input has that is left out, and how ambiguous cells are read.
	Notes []string `json:"-"`

	file  *tablefile.Reader
	head  *tablefile.Header
	empty text.Empty // which rows without any value count

	Reasons *Reasons `json:"reasons,omitempty"` // that are written after the answers; nil for none
	reasons *reasons

	// Unseen is what the input has that the training of a table's model never saw.
	Unseen []*tabular.Unseen `json:"-"`

	reader  *tabular.Reader // of a table's model
	cells   cells           // by surveyCells, for a worker in the same process
	trained []string        // columns that the bundle names

	// Counted says that the input's header only counts the columns: it may be a row of numbers.
	Counted bool `json:"-"`

	// Guessed are columns that go to the model in their order, though neither it nor the user names
	// them.
	Guessed []string `json:"-"`

	encoding string // of a text, as the user says
	opened   *table // by survey, for a worker in the same process
}

// Request is what is asked for: the answers of a bundle's model to the rows of a file.
type Request struct {
	Bundle  string
	Version int            // 0 for the newest
	Trusted signature.Keys // one must have signed the bundle, if there are any
	Input   string
	Columns []string // of a table that go to the model, in order; nil for all
	Output  string
	Batch   int
	Engine  string   // as ranks are to know it
	Answers []string // to write: Output, Label, Probability or Probabilities; nil for the outputs
	Keep    []string // columns of the input to write before them
	// Missing are the numbers that stand for missing values: one, or one for each column. Without
	// any, a missing value is an error.
	Missing  []string
	Encoding string // of a text, where it isn't found out
	// Names are those of the columns of an input without a header. "..." stands for any number of them.
	Names []string
	// Decimal and DateOrder settle the cells that a table's model could read in two ways: "point" or
	// "comma", and "dmy", "mdy" or "ymd".
	Decimal, DateOrder string
	// Strict refuses a category that training never saw, which is a missing value otherwise.
	Strict bool
	// Verbatim writes texts to CSV as they are, even those that a spreadsheet would run as formulas.
	Verbatim bool
	// Reasons are written after the answers; nil for none.
	Reasons *Reasons
}

// New plans it. Open is the engine's.
func New(r Request, open engine.Opener) (*Plan, error) {
	p, err := plan(r, open)
	if err != nil || r.Reasons == nil {
		return p, err
	}
	m, err := load(p, open) // only now is it known whether the rows are texts
	if err != nil {
		return nil, err
	}
	p.Reasons = r.Reasons
	if _, err := p.explaining(m); err != nil {
		return nil, err
	}
	_, _, err = p.encoder(m.Outputs())
	return p, err
}

// plan is New without the reasons.
func plan(r Request, open engine.Opener) (*Plan, error) {
	dir, version := r.Bundle, r.Version
	contents, err := signature.Verify(dir, r.Trusted)
	if err != nil {
		return nil, err
	}
	if version == 0 {
		numbers, err := bundle.Versions(dir)
		if err != nil {
			return nil, err
		}
		if len(numbers) == 0 {
			return nil, fmt.Errorf("bundle %s has no version", dir)
		}
		version = numbers[len(numbers)-1]
	}
	p := &Plan{Version: version, Names: r.Names, Columns: r.Columns, Missing: r.Missing, encoding: r.Encoding, Batch: r.Batch, Engine: r.Engine, Model: contents[bundle.ModelFile(version)]}
	if p.Model == "" {
		return nil, fmt.Errorf("bundle %s has no version %d", dir, version)
	}
	for _, path := range []struct {
		to   *string
		from string
	}{{&p.Bundle, dir}, {&p.Input, r.Input}, {&p.Output, r.Output}} {
		var err error
		if *path.to, err = filepath.Abs(path.from); err != nil { // ranks have folders of their own
			return nil, err
		}
	}
	m, err := load(p, open)
	if err != nil {
		return nil, err
	}
	for _, s := range slices.Concat(m.Inputs(), m.Outputs()) {
		if !s.Batched() {
			return nil, fmt.Errorf("bundle %s, version %d: %s has the shape %v, whose first dimension is not any number of rows: ask gorun serve instead", dir, version, s.Name, s.Shape)
		}
	}
	prepared, err := bundle.Prepared(p.Bundle, p.Version)
	if err != nil {
		return nil, err
	}
	if err := p.adoptTable(prepared, m.Inputs()); err != nil {
		return nil, err
	}
	p.conventions = text.Conventions{Decimal: r.Decimal, DateOrder: r.DateOrder}
	if err := p.conventions.Check(); err != nil {
		return nil, err
	}
	if !p.Tabular && p.conventions != (text.Conventions{}) {
		return nil, errors.New("--decimal and --date-order are for models of gorun learn: leave them out")
	}
	p.Keep, p.Verbatim = r.Keep, r.Verbatim
	// Empty rows below a table are answered too, unless that would refuse a spreadsheet's unused rows.
	p.empty = text.InnerEmpty
	if len(p.Missing) > 0 || p.Tabular && !prepared.Table.Complete {
		p.empty = text.AllEmpty
	}
	p.Answers = r.Answers
	if prepared != nil {
		if p.Tabular && len(p.Answers) == 0 && len(prepared.Labels) > 0 {
			p.Answers = []string{Label, Probabilities}
		}
		p.trained = prepared.Columns
		if len(p.Answers) > 0 {
			p.Labels = prepared.Labels
		}
	}
	if _, _, err := p.encoder(m.Outputs()); err != nil && r.Reasons == nil { // which change what is written
		return nil, err
	}
	if err := checkMissing(p.Missing, m.Inputs()); err != nil {
		return nil, err
	}
	if p.Tabular {
		return p, p.planTable(r.Strict)
	}
	m, err = p.surveyFor(m, texts.For(prepared, m.Inputs()))
	if err != nil || len(p.Keep) == 0 {
		return p, err
	}
	s, err := openInput(p, m.Inputs())
	if err != nil {
		return nil, err
	}
	return p, p.checkKeep(s)
}

// place is where a part begins in a text.
func (p *Plan) place(part int) text.Place {
	place := text.Place{File: p.Offsets[part]}
	if len(p.Skips) > 0 {
		place.Skip = p.Skips[part]
	}
	return place
}

// begins notes that a part does so at a place.
func (p *Plan) begins(at text.Place) {
	p.Offsets = append(p.Offsets, at.File)
	if p.Table.Encoding != "" {
		p.Skips = append(p.Skips, at.Skip)
	}
}

// Parts is their number.
func (p *Plan) Parts() int {
	if n := len(p.Files); n > 0 {
		return p.Files[n-1].firstPart + p.Files[n-1].Parts()
	}
	return (p.Rows + PartRows - 1) / PartRows
}

// RowsDone counts the rows of those of the first so many parts that are done.
func (p *Plan) RowsDone(parts int) (rows int) {
	for part := range parts {
		if lo, hi := p.span(part); p.Done(part) {
			rows += hi - lo
		}
	}
	return rows
}

// span is the rows of a part.
func (p *Plan) span(part int) (lo, hi int) {
	if p.Files != nil {
		file, local := p.fileOf(part)
		f := p.Files[file]
		lo, hi = f.span(local)
		return f.firstRow + lo, f.firstRow + hi
	}
	return part * PartRows, min(p.Rows, (part+1)*PartRows)
}

func (p *Plan) folder() string { return p.Output + ".parts" }

// What the folder of the parts holds.
const (
	planName = "plan.json"
	partName = "part-" // begins the names of parts
	newName  = ".new-" // begins those of files that are being written, or never were to the end
)

// ours says whether a file in that folder can be a plan's.
func ours(name string) bool {
	return name == planName || strings.HasPrefix(name, partName) || strings.HasPrefix(name, newName)
}

func (p *Plan) partFile(part int) string {
	return filepath.Join(p.folder(), fmt.Sprintf("%s%08d", partName, part))
}

// Done says whether a part is there.
func (p *Plan) Done(part int) bool {
	_, err := os.Stat(p.partFile(part))
	return err == nil
}

// Begin makes the folder of the parts, or takes the one that is there if it is of the same
// plan, and says how many parts are done. Nobody else works on it until the claim is closed.
func (p *Plan) Begin() (done int, c *Claim, err error) {
	if err := location.CheckFile(p.Output); err != nil {
		return 0, nil, err
	}
	if _, err := os.Stat(p.Output); !errors.Is(err, fs.ErrNotExist) {
		if err == nil {
			err = p.exists()
		}
		return 0, nil, err
	}
	if err := p.makeHeatMaps(); err != nil {
		return 0, nil, err
	}
	if err := os.MkdirAll(p.folder(), 0o755); err != nil {
		return 0, nil, err
	}
	if c, err = claim(p.folder()); err != nil {
		return 0, nil, err
	}
	if done, err = p.note(); err != nil {
		return 0, nil, errors.Join(err, c.Close())
	}
	return done, c, nil
}

// exists says that the output does.
func (p *Plan) exists() error {
	return fmt.Errorf("%s exists: remove it, or name another output", p.Output)
}

// note leaves the plan in the folder of the parts, or compares it with the one that is there.
func (p *Plan) note() (done int, err error) {
	now, err := json.MarshalIndent(p, "", "\t")
	if err != nil {
		return 0, err
	}
	path := filepath.Join(p.folder(), planName)
	before, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err := p.unused(); err != nil {
			return 0, err
		}
		return 0, write(path, now)
	case err != nil:
		return 0, err
	case string(before) != string(now) && !p.begun(): // as of an input that has been mended since
		return 0, write(path, now)
	case string(before) != string(now):
		return 0, fmt.Errorf("%s holds parts of something else (another input, model or option): remove it, or name another output", p.folder())
	}
	for part := range p.Parts() {
		if p.Done(part) {
			done++
		}
	}
	return done, nil
}

// unused refuses a folder without a plan that holds more than a plan which never came to be:
// nobody knows what those files are, or whose.
func (p *Plan) unused() error {
	files, err := os.ReadDir(p.folder())
	if err != nil {
		return err
	}
	for _, f := range files {
		if !strings.HasPrefix(f.Name(), newName) {
			return fmt.Errorf("%s holds %s, and no %s that says of what: remove the folder, or name another output", p.folder(), f.Name(), planName)
		}
	}
	return nil
}

// remove takes away what the plan has left, and the folder unless others keep files there. Parts
// go before the plan, so that none is ever there without it.
func (p *Plan) remove() error {
	files, err := os.ReadDir(p.folder()) // by name, of which the plan's is the last
	if err != nil {
		return err
	}
	kept := false
	for _, f := range files {
		if !ours(f.Name()) {
			kept = true
		} else if err := os.Remove(filepath.Join(p.folder(), f.Name())); err != nil {
			return err
		}
	}
	if kept {
		return nil
	}
	return os.Remove(p.folder())
}

// begun reports whether the folder holds parts, of whatever plan.
func (p *Plan) begun() bool {
	files, err := os.ReadDir(p.folder())
	return err != nil || slices.ContainsFunc(files, func(f fs.DirEntry) bool { return strings.HasPrefix(f.Name(), partName) })
}

// Read is the plan of an output that was begun.
func Read(output string) (*Plan, error) {
	path := filepath.Join(output+".parts", planName)
	file, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("%w: all hosts must see the output's folder", err)
	}
	p := &Plan{empty: text.AllEmpty} // Rows says where the table ends
	if err := json.Unmarshal(file, p); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	p.number()
	return p, nil
}
