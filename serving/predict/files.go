package predict

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"sort"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/internal/rowinput"
)

// fail prefixes an error with the path of the plan's input.
func (p *Plan) fail(err error) error { return fmt.Errorf("%s: %w", p.Input, err) }

// openFile opens the input file f, stores its reader in the plan, and reads its header.
func (p *Plan) openFile(f tablefile.File, encoding string) (err error) {
	p.file, err = tablefile.Open(f, tablefile.Options{Encoding: encoding, Names: p.Names, Empty: p.empty, Outer: true, Percent: p.percent})
	if err == nil {
		p.head, err = p.file.Header()
		p.file.Release()
	}
	if err != nil {
		return p.fail(p.head.Explain(err))
	}
	if stored := p.file.Stored; len(p.Names) > 0 && stored != tablefile.CSV && stored != tablefile.XLSX {
		return fmt.Errorf("%s is %s, and --names is for CSV and xlsx without a header: omit it, or use --columns", p.Input, stored)
	}
	p.Table = p.head.Table
	return nil
}

// scanFiles calls count for each non-empty file of the input. count receives the plan itself if the input is a
// single file, and otherwise the file's entry in Files.
func (p *Plan) scanFiles(count func(*Plan) error) error {
	files, skipped, err := tablefile.List(p.Input)
	if err != nil {
		return err
	}
	if skipped != nil {
		p.Notes = append(p.Notes, tablefile.Skipped(skipped))
	}
	path, _ := tablefile.CutSheet(p.Input)
	if files[0].Name == path {
		err = p.scanFile(files[0], count)
	} else {
		err = p.scanMany(files, count)
	}
	if err == nil && p.Rows == 0 {
		err = fmt.Errorf("%s has no rows", p.Input)
	}
	return err
}

func (p *Plan) scanFile(f tablefile.File, count func(*Plan) error) (err error) {
	if err := p.openFile(f, p.encoding); err != nil {
		return err
	}
	defer p.file.Release()
	for _, note := range p.file.Notes(p.head) {
		p.Notes = append(p.Notes, p.Input+": "+note)
	}
	if p.Digest, err = bundle.FileDigest(f.Path); err != nil {
		return err
	}
	return p.head.Explain(count(p))
}

func (p *Plan) scanMany(files []tablefile.File, count func(*Plan) error) error {
	like := *p
	like.Labels, like.Answers, like.Notes = nil, nil, nil // only the top-level plan stores these
	for _, listed := range files {
		f := like
		f.Input = listed.Name
		if err := f.scanFile(listed, func(f *Plan) error {
			if f.head.Empty { // some writers produce empty part files
				return nil
			}
			return count(f)
		}); err != nil {
			return err
		}
		if f.Rows == 0 {
			continue
		}
		p.Files, p.Rows, p.Notes = append(p.Files, &f), p.Rows+f.Rows, append(p.Notes, f.Notes...)
		p.Counted = p.Counted || f.Counted
		p.Guessed = append(p.Guessed, f.Guessed...) // the first file names the columns for all
	}
	p.number()
	return nil
}

// number computes, for each file of a multi-file input, the job-wide index of its first row and of its first part
// (see PartRows).
func (p *Plan) number() {
	part, row := 0, 0
	for _, f := range p.Files {
		f.firstPart, f.firstRow, f.smallParts = part, row, p.smallParts
		part, row = part+f.Parts(), row+f.Rows
	}
}

// fileOf maps a job-wide part number (see PartRows) to the index of the input file that contains the part, and the
// part's number within that file.
func (p *Plan) fileOf(part int) (file, local int) {
	file = sort.Search(len(p.Files), func(k int) bool { return p.Files[k].firstPart > part }) - 1
	return file, part - p.Files[file].firstPart
}

// reopen opens the input files of a plan that another process has scanned and saved. It does nothing if they are
// already open.
func (p *Plan) reopen() error {
	plans := p.Files
	if plans == nil {
		plans = []*Plan{p}
	}
	if plans[0].file != nil {
		return nil
	}
	files, _, err := tablefile.List(p.Input)
	if err != nil {
		return err
	}
	named := map[string]tablefile.File{p.Input: files[0]}
	for _, f := range files {
		named[f.Name] = f
	}
	for _, f := range plans {
		listed, ok := named[f.Input]
		if !ok {
			return f.fail(errors.New("was removed after the prediction began"))
		}
		f.reader, f.empty, f.percent = p.reader, p.empty, p.percent
		if err := f.openFile(listed, cmp.Or(f.Table.Encoding, "utf-8")); err != nil {
			return err
		}
	}
	return nil
}

// joined reads an input that consists of several files as if it were one.
type joined struct {
	plan    *Plan
	readers []cells
}

func openJoined(p *Plan) (cells, error) {
	j := &joined{plan: p}
	for _, f := range p.Files {
		r, err := openCells(f)
		if err != nil {
			return nil, err
		}
		j.readers = append(j.readers, r)
	}
	return j, nil
}

// find returns the index of the input file that contains a part (see PartRows), and the part's number within that
// file. Parts are read in ascending order, so it also releases the resources of earlier files.
func (j *joined) find(part int) (file, local int) {
	file, local = j.plan.fileOf(part)
	for k := max(file-runtime.GOMAXPROCS(0), 0); k < file; k++ {
		j.plan.Files[k].file.Release()
		if s, ok := j.readers[k].(*parquetCells); ok {
			s.model.release()
			s.kept.release()
		}
	}
	return file, local
}

func (j *joined) add(part int, to *rowinput.Rows) error {
	file, part := j.find(part)
	return j.readers[file].add(part, to)
}

func (j *joined) keep(part int, columns []string) ([][]string, error) {
	file, part := j.find(part)
	return j.readers[file].keep(part, columns)
}
