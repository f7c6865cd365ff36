package predict

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/rowinput"
)

// csvCells reads delimited text with a header and one row per line.
type csvCells struct {
	plan *Plan
	at   []int // the model's column for each of the file's, or -1
}

// headless reports whether the first line of a CSV file is data rather than a header. The arguments are the fields
// of the first and second lines.
func headless(names, second []string) bool {
	numbers := !slices.ContainsFunc(names, func(name string) bool {
		_, err := strconv.ParseFloat(name, 64)
		return err != nil
	})
	return numbers && (!rowinput.Counted(names) || slices.Equal(names, second)) || !numbers && text.Headless(names, second)
}

func (p *Plan) scanCSV() error {
	names := p.head.Names
	if len(names) == 0 {
		return fmt.Errorf("%s is empty", p.Input)
	}
	rows, err := p.file.Records(p.head, text.Place{}, 0)
	if err != nil {
		return p.fail(err)
	}
	defer rows.Close()
	named := len(p.Names) > 0 || rowinput.Named(p.reader, names)
	var marks []text.Decimals
	var at []int
	empty := 0 // number of trailing rows without any value
	for {
		fields, err := rows.Read()
		if err != nil && !errors.Is(err, io.EOF) {
			return p.fail(err)
		}
		if p.Rows == 0 {
			if !named && headless(names, fields) {
				return fmt.Errorf("%s begins with a row of numbers: add a header line with the column names", p.Input)
			}
			if at, err = p.numeric(); err != nil {
				return err
			}
			p.Counted = !named && rowinput.Counted(names)
			if p.Counted && fields == nil {
				return fmt.Errorf("%s begins with a row of numbers: add a header line with the column names", p.Input)
			}
			marks = make([]text.Decimals, len(at))
		}
		if fields == nil {
			break
		}
		if p.Rows%p.partRows() == 0 {
			p.addPartStart(rows.Place())
		}
		if !p.Table.Commas() {
			for i, k := range at {
				marks[i].See(fields[k], rows.Line(k))
			}
		}
		if slices.ContainsFunc(fields[:p.head.Own()], func(field string) bool { return field != "" }) {
			empty = 0
		} else {
			empty++
		}
		p.Rows++
	}
	if empty > 0 {
		p.Notes = append(p.Notes, fmt.Sprintf("%s ends with rows that have no value (%d): each gets the prediction for missing values", p.Input, empty))
	}
	if n := rows.Dropped(); n > 0 {
		p.Notes = append(p.Notes, fmt.Sprintf("the empty lines at the end of %s (%d) are not treated as rows and get no prediction", p.Input, n))
	}
	for i, m := range marks {
		if err := m.Mixed(); err != nil {
			return fmt.Errorf("%s, column %q: %w", p.Input, names[at[i]], err)
		}
	}
	if err := text.Differ(marks); err != nil {
		return fmt.Errorf("%s: %w", p.Input, err)
	}
	return nil
}

// each passes the fields of each CSV row in the given part (a range of up to PartRows rows) to the callback.
func (s csvCells) each(part int, do func(fields []string) error) error {
	rows, err := s.plan.file.Records(s.plan.head, s.plan.place(part), 1)
	if err != nil {
		return s.plan.fail(err)
	}
	defer rows.Close()
	for row, hi := s.plan.span(part); row < hi; row++ {
		fields, err := rows.Read()
		if err == nil {
			err = do(fields)
			if row == 0 {
				err = s.plan.head.Explain(err)
			}
		}
		if err != nil {
			return s.plan.inRow(row, err)
		}
	}
	return nil
}

func (s csvCells) add(part int, to *rowinput.Rows) error {
	return s.each(part, func(fields []string) error { return to.Fields(s.at, fields) })
}

func (s csvCells) keep(part int, columns []string) ([][]string, error) {
	at, names := make([]int, len(columns)), s.plan.head.Names
	for i, name := range columns {
		if at[i] = slices.Index(names, name); at[i] < 0 {
			return nil, fmt.Errorf("%s has no column %q%s: it has %q", s.plan.Input, name, s.plan.toKeep(), names)
		}
	}
	kept := make([][]string, len(columns))
	return kept, s.each(part, func(fields []string) error {
		for i, k := range at {
			kept[i] = append(kept[i], untyped(strings.Clone(fields[k])))
		}
		return nil
	})
}

// numeric checks that a CSV file has the model's columns, and returns the indexes of those whose decimal marks must
// agree. There are none for a tabular model, for which scanCells determines each column's mark.
func (p *Plan) numeric() (at []int, err error) {
	columns, err := p.bind()
	if err != nil || p.Tabular {
		return nil, err
	}
	for k, c := range columns {
		if _, input, _, _ := rowinput.InputOf(p.reader, max(c, 0)); c >= 0 && input.Type != serving.BYTES {
			at = append(at, k)
		}
	}
	return at, nil
}
