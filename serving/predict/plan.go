// Package predict (implementation detail) runs batch inference over the rows of a file. The rows are divided into
// parts, and each part's predictions are written atomically to a separate file. An interrupted run therefore resumes
// where it stopped, and any number of processes can share the work without losing or duplicating rows. Start with
// [New], [NewWorker] and [Run].
//
//	out.csv.parts/plan.json       the input, model and options
//	out.csv.parts/part-00000003   predictions for rows 3·1024 to 4·1024−1
//	out.csv                       all parts joined, once they are complete
package predict

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/internal/storage/location"
	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/internal/rowinput"
	"github.com/gorun-ml/gorun/serving/signature"
	"github.com/gorun-ml/gorun/serving/tabular"
	"github.com/gorun-ml/gorun/serving/texts"
)

// PartRows is the number of input rows in a part, the unit of work that a batch prediction job distributes and
// saves. The last part of each input file may have fewer, and so do all parts if rows are large or slow to compute.
const PartRows = 1024

// Limits on the size of a part, for models that are not from gorun learn.
const (
	partBytes     = 32 << 20 // of the input and output tensors, which are in memory together
	tokenizedRows = 32       // a pretrained text model takes up to a second per row
)

// smallPartRows returns the number of rows per part for a model, or 0 if it is PartRows. A dynamic axis counts as 512.
func smallPartRows(specs []serving.Spec, prepared *bundle.Preprocessing) int {
	row := 0
	for _, s := range specs {
		bytes := s.Type.Bytes()
		for _, d := range s.Shape[1:] {
			if d == serving.Open {
				d = 512
			}
			bytes = min(bytes*d, partBytes)
		}
		row += bytes
	}
	rows := min(max(partBytes/max(row, 1), 1), PartRows)
	if prepared != nil && prepared.Tokenizer != nil {
		rows = min(rows, tokenizedRows)
	}
	return rows % PartRows
}

// partRows returns the number of rows in a full part.
func (p *Plan) partRows() int { return cmp.Or(p.smallParts, PartRows) }

// savedPlan is the format of plan.json.
type savedPlan struct {
	*Plan
	SmallParts int `json:"part_rows,omitempty"`
}

// A Plan describes a batch prediction job. All processes that work on the job use the same plan.
type Plan struct {
	Bundle  string   `json:"bundle"`
	Version int      `json:"version"`
	Model   string   `json:"model"` // digest of the model file
	Input   string   `json:"input"`
	Digest  string   `json:"digest"`            // digest of the input
	Columns []string `json:"columns,omitempty"` // table columns that feed the model, in order
	Rows    int      `json:"rows"`
	Offsets []int64  `json:"offsets,omitempty"` // byte offset of each part in a text file
	Output  string   `json:"output"`
	Batch   int      `json:"batch"`             // batch size in rows
	Engine  string   `json:"engine,omitempty"`  // inference engine; empty for gorun's own
	Answers []string `json:"answers,omitempty"` // predictions to write, such as Label; empty means Output
	Labels  []string `json:"labels,omitempty"`  // the model's class names
	Keep    []string `json:"keep,omitempty"`    // input columns to copy before the predictions

	Missing []string   `json:"missing,omitempty"` // replacements for missing values: one, or one per column
	Table   text.Table `json:"table,omitzero"`    // format of a text file
	Skips   []int64    `json:"skips,omitempty"`   // for other encodings, UTF-8 bytes to skip from each offset to the first row
	Keys    []string   `json:"keys,omitempty"`    // JSON keys that feed the model, in order
	Texts   bool       `json:"texts,omitempty"`   // rows are text, tokenized as the bundle describes
	Tabular bool       `json:"tabular,omitempty"` // the model is tabular; the bundle describes how cells are parsed
	Commas  bool       `json:"commas,omitempty"`  // Deprecated: Spellings has the decimal mark of each column.

	// Spellings holds the input file's decimal mark and date order, by column. It lists only the columns that are
	// written differently from the training data.
	Spellings   map[int]text.Spelling `json:"spellings,omitempty"`
	assumed     []string              // notes on the Spellings that are likely but not certain
	conventions text.Conventions
	testSet     bool     // a missing number is NaN
	label       []string // the label column of a test set, if any

	Verbatim bool     `json:"verbatim,omitempty"` // as in Request
	Names    []string `json:"names,omitempty"`    // column names for an input without a header
	OwnKeys  []string `json:"own_keys,omitempty"` // partition columns that the JSON Lines rows also contain

	// Files has a plan for each file if the input is a directory or a pattern. A part never spans two files.
	Files               []*Plan `json:"files,omitempty"`
	smallParts          int     // see smallPartRows
	firstPart, firstRow int     // set for an entry of Files

	// Notes tells the user what was skipped in the input and how ambiguous cells were interpreted.
	Notes []string `json:"-"`

	percent func(column string, mixed bool) bool // see tablefile.Options.Percent

	file  *tablefile.Reader
	head  *tablefile.Header
	empty text.Empty // which empty rows count as rows

	Reasons *Reasons `json:"reasons,omitempty"` // explanations to write after the predictions; nil for none
	reasons *reasons

	// Unseen lists the input's categories that a tabular model did not see in training.
	Unseen []*tabular.Unseen `json:"-"`

	reader  *tabular.Reader
	cells   cells    // opened by the scan, for a worker in the same process
	trained []string // columns that the bundle names

	// Counted indicates that the input's header is just consecutive numbers, so it may really be a row of data.
	Counted bool `json:"-"`

	// Guessed is set if neither the model nor the user named the input columns. It lists the columns that were
	// assumed instead, in the order in which they appear in the file.
	Guessed []string `json:"-"`

	encoding  string     // text encoding given by the user
	keptTypes []keptType // set by NewWorker, except for CSV output, which has no types
}

// A Request specifies a batch prediction job: a bundle's model, an input file and an output file.
type Request struct {
	Bundle  string
	Version int            // 0 for the newest
	Trusted signature.Keys // if not empty, one of these keys must have signed the bundle
	Input   string
	Columns []string // table columns that feed the model, in order; nil for all
	Output  string
	Batch   int
	Engine  string   // engine name to pass to the ranks
	Answers []string // Output, Label, Probability or Probabilities; nil means Output
	Keep    []string // input columns to copy before the predictions
	// Missing holds the values to substitute for missing ones: either a single value for all columns, or one per
	// column. If it is empty, a missing value is an error.
	Missing  []string
	Encoding string // text encoding; detected if empty
	// Names gives the column names of an input file that has no header. The special name "..." is a placeholder for
	// any number of columns, as in {"id", "...", "y"}.
	Names []string
	// Decimal and DateOrder resolve ambiguous cells for a tabular model. Decimal is "point" or "comma", and
	// DateOrder is "dmy", "mdy" or "ymd".
	Decimal, DateOrder string
	// Strict makes a category that was not seen in training an error instead of a missing value.
	Strict bool
	// Verbatim writes strings to CSV unchanged, even if a spreadsheet would evaluate them as formulas.
	Verbatim bool
	// Reasons requests explanations, which are written after the predictions. It may be nil.
	Reasons *Reasons
}

// New validates the request, scans the input and returns the plan. open loads the model with the chosen engine.
func New(r Request, open engine.Opener) (*Plan, error) {
	p, err := plan(r, open)
	if err != nil || r.Reasons == nil {
		return p, err
	}
	m, err := load(p, open) // reload, now that it is known whether the rows are text
	if err != nil {
		return nil, err
	}
	p.Reasons = r.Reasons
	if _, err := p.initReasons(m); err != nil {
		return nil, err
	}
	_, _, err = p.encoder(m.Outputs())
	return p, err
}

// plan validates request r, scans its input and returns the Plan. It does all of [New]'s work except setting up
// explanations.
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
	p := &Plan{
		Version: version, Names: r.Names, Columns: r.Columns, Missing: r.Missing, encoding: r.Encoding,
		Batch: r.Batch, Engine: r.Engine, Model: contents[bundle.ModelFile(version)],
	}
	if p.Model == "" {
		return nil, fmt.Errorf("bundle %s has no version %d", dir, version)
	}
	for _, path := range []struct {
		to   *string
		from string
	}{{&p.Bundle, dir}, {&p.Input, r.Input}, {&p.Output, r.Output}} {
		var err error
		if *path.to, err = filepath.Abs(path.from); err != nil { // ranks have their own working directories
			return nil, err
		}
	}
	m, err := load(p, open)
	if err != nil {
		return nil, err
	}
	for _, s := range slices.Concat(m.Inputs(), m.Outputs()) {
		if !s.Batched() {
			return nil, fmt.Errorf("bundle %s, version %d: %s has the shape %v, "+
				"whose first dimension is not a dynamic batch dimension: use gorun serve instead", dir, version, s.Name, s.Shape)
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
		return nil, errors.New("--decimal and --date-order are for models from gorun learn: omit them")
	}
	p.Keep, p.Verbatim = r.Keep, r.Verbatim
	// Trailing empty rows get predictions too, but only if missing values are allowed. Otherwise a spreadsheet's
	// unused rows would cause an error.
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
	if _, _, err := p.encoder(m.Outputs()); err != nil && r.Reasons == nil { // Reasons change the output columns; New checks those
		return nil, err
	}
	if err := checkMissing(p.Missing, m.Inputs()); err != nil {
		return nil, err
	}
	if p.Tabular {
		return p, p.planTable(r.Strict)
	}
	p.smallParts = smallPartRows(slices.Concat(m.Inputs(), m.Outputs()), prepared)
	if m, err = p.scanFor(m, texts.For(prepared, m.Inputs())); err != nil {
		return nil, err
	}
	if reading, ok := m.(texts.Engine); ok {
		err = p.noteTruncation(reading.Reader)
	} else if first, bad := p.collect(p.cells, 0); bad == nil && rowinput.Warning(first) != "" { // computing reports errors
		p.Notes = append(p.Notes, p.Input+": "+rowinput.Warning(first))
	}
	return p, cmp.Or(err, p.checkKeep())
}

// place returns the position in a text input file at which the given part (see PartRows) begins.
func (p *Plan) place(part int) text.Place {
	place := text.Place{File: p.Offsets[part]}
	if len(p.Skips) > 0 {
		place.Skip = p.Skips[part]
	}
	return place
}

// addPartStart records the position in a text input file at which the next part (see PartRows) begins.
func (p *Plan) addPartStart(at text.Place) {
	p.Offsets = append(p.Offsets, at.File)
	if p.Table.Encoding != "" {
		p.Skips = append(p.Skips, at.Skip)
	}
}

// Parts returns the number of parts, each of up to [PartRows] rows, into which the input is divided.
func (p *Plan) Parts() int {
	if n := len(p.Files); n > 0 {
		return p.Files[n-1].firstPart + p.Files[n-1].Parts()
	}
	return (p.Rows + p.partRows() - 1) / p.partRows()
}

// RowsDone returns the number of rows whose predictions are already on disk. It counts only the parts (see
// [PartRows]) numbered 0 to parts-1.
func (p *Plan) RowsDone(parts int) (rows int) {
	for part := range parts {
		if p.Done(part) {
			lo, hi := p.span(part)
			rows += hi - lo
		}
	}
	return rows
}

// span returns the range [lo, hi) of input rows in the given part (see PartRows).
func (p *Plan) span(part int) (lo, hi int) {
	if p.Files != nil {
		file, local := p.fileOf(part)
		f := p.Files[file]
		lo, hi = f.span(local)
		return f.firstRow + lo, f.firstRow + hi
	}
	return part * p.partRows(), min(p.Rows, (part+1)*p.partRows())
}

func (p *Plan) folder() string { return p.Output + ".parts" }

// File names in the job's working directory, OUTPUT.parts.
const (
	planName = "plan.json"
	partName = "part-" // prefix of part files
	newName  = ".new-" // prefix of temporary files, which may be incomplete
)

// isPlanFile reports whether a file in the job's working directory, OUTPUT.parts, could have been written by this
// package.
func isPlanFile(name string) bool {
	return name == planName || strings.HasPrefix(name, partName) || strings.HasPrefix(name, newName)
}

func (p *Plan) partFile(part int) string {
	return filepath.Join(p.folder(), fmt.Sprintf("%s%08d", partName, part))
}

// Done reports whether the predictions for the given part (see [PartRows]) have been written to disk.
func (p *Plan) Done(part int) bool {
	_, err := os.Stat(p.partFile(part))
	return err == nil
}

// Begin creates the job's working directory, OUTPUT.parts, or resumes from an existing one that has the same plan.
// It returns the number of completed parts (see [PartRows]) and a lock that excludes other jobs until it is closed.
func (p *Plan) Begin() (done int, c *Claim, err error) {
	if err := location.CheckFile(p.Output); err != nil {
		return 0, nil, err
	}
	if _, err := os.Stat(p.Output); !errors.Is(err, fs.ErrNotExist) {
		if err == nil {
			err = p.errOutputExists()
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
	if done, err = p.saveOrCompare(); err != nil {
		return 0, nil, errors.Join(err, c.Close())
	}
	return done, c, nil
}

// errOutputExists returns the error for an output file that already exists.
func (p *Plan) errOutputExists() error {
	return fmt.Errorf("%s exists: remove it, or choose another output", p.Output)
}

// saveOrCompare writes the plan to the job's working directory, OUTPUT.parts. It returns an error if the directory
// holds predictions from a different plan, and otherwise the number of parts that are already complete.
func (p *Plan) saveOrCompare() (done int, err error) {
	now, err := json.MarshalIndent(savedPlan{p, p.smallParts}, "", "\t")
	if err != nil {
		return 0, err
	}
	path := filepath.Join(p.folder(), planName)
	before, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err := p.checkUnused(); err != nil {
			return 0, err
		}
		return 0, write(path, now)
	case err != nil:
		return 0, err
	case string(before) != string(now) && !p.begun(): // for example, the input has since been corrected
		return 0, write(path, now)
	case string(before) != string(now):
		return 0, fmt.Errorf("%s holds parts from a different input, model or option: remove it, or choose another output", p.folder())
	}
	for part := range p.Parts() {
		if p.Done(part) {
			done++
		}
	}
	return done, nil
}

// checkUnused returns an error if the working directory OUTPUT.parts, which has no plan yet, holds anything but
// temporary files, since the origin of such files is unknown.
func (p *Plan) checkUnused() error {
	files, err := os.ReadDir(p.folder())
	if err != nil {
		return err
	}
	for _, f := range files {
		if !strings.HasPrefix(f.Name(), newName) {
			return fmt.Errorf("%s holds %s but no %s: remove the directory, or choose another output", p.folder(), f.Name(), planName)
		}
	}
	return nil
}

// remove deletes the job's files from OUTPUT.parts, and also that directory unless it holds unrelated files. The
// part files are deleted before the plan, so that a part never exists without its plan.
func (p *Plan) remove() error {
	files, err := os.ReadDir(p.folder()) // sorted by name, so the plan comes last
	if err != nil {
		return err
	}
	kept := false
	for _, f := range files {
		if !isPlanFile(f.Name()) {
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

// begun reports whether the working directory, OUTPUT.parts, already holds a file of predictions, from this plan or
// another.
func (p *Plan) begun() bool {
	files, err := os.ReadDir(p.folder())
	return err != nil || slices.ContainsFunc(files, func(f fs.DirEntry) bool { return strings.HasPrefix(f.Name(), partName) })
}

// Read loads the plan that [Plan.Begin] saved for the given output file.
func Read(output string) (*Plan, error) {
	path := filepath.Join(output+".parts", planName)
	file, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("%w: all hosts must see the output's directory", err)
	}
	p := &Plan{empty: text.AllEmpty} // Rows determines where the table ends
	saved := savedPlan{Plan: p}
	if err := json.Unmarshal(file, &saved); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	p.smallParts = saved.SmallParts
	p.number()
	return p, nil
}
