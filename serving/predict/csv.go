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
)

// csvSource reads delimited text with a header and one row per line.
type csvSource struct {
	plan  *Plan
	specs []serving.Spec
	names []string
	at    []int // indexes of the model's columns; for a tabular model, the model index of each file column
}

// counted reports whether a CSV header's column names are just consecutive numbers from 0 or 1, as some tools write
// them.
func counted(names []string) bool {
	from0, from1 := true, true
	for i, name := range names {
		from0, from1 = from0 && name == strconv.Itoa(i), from1 && name == strconv.Itoa(i+1)
	}
	return from0 || from1
}

// headless reports whether the first line of a CSV file is data rather than a header. The arguments are the fields
// of the first and second lines.
func headless(names, second []string) bool {
	numbers := !slices.ContainsFunc(names, func(name string) bool {
		_, err := strconv.ParseFloat(name, 64)
		return err != nil
	})
	return numbers && (!counted(names) || slices.Equal(names, second)) || !numbers && text.Headless(names, second)
}

func (p *Plan) scanCSV(specs []serving.Spec) error {
	names := p.head.Names
	if len(names) == 0 {
		return fmt.Errorf("%s is empty", p.Input)
	}
	rows, err := p.file.Records(p.head, text.Place{}, 0)
	if err != nil {
		return p.fail(err)
	}
	defer rows.Close()
	if err := p.adopt(names, specs); err != nil {
		return err
	}
	named := p.Tabular || len(p.Names) > 0 || len(p.Columns) > 0 || includes(names, columnNames(specs))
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
			if at, err = p.numeric(names, specs); err != nil {
				return err
			}
			p.Counted = !named && counted(names)
			if p.Counted && fields == nil {
				return fmt.Errorf("%s begins with a row of numbers: add a header line with the column names", p.Input)
			}
			marks = make([]text.Decimals, len(at))
		}
		if fields == nil {
			break
		}
		if p.Rows%PartRows == 0 {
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

// openCSV finds the model's input columns in a CSV file.
func openCSV(p *Plan, specs []serving.Spec) (s *csvSource, err error) {
	s = &csvSource{plan: p, specs: specs, names: p.head.Names}
	if p.Tabular {
		s.at, err = p.reader.Find(s.names)
		return s, p.absent(err)
	}
	s.at, err = choose(p.Input, s.names, p.Columns, specs)
	return s, err
}

// each passes the fields of each CSV row in the given part (a range of up to PartRows rows) to the callback.
func (s *csvSource) each(part int, do func(fields []string) error) error {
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

func (s *csvSource) read(part int) ([]serving.Tensor, error) {
	lo, hi := s.plan.span(part)
	in := empty(s.specs, hi-lo)
	return in, s.each(part, func(fields []string) (err error) {
		column := 0
		for k, spec := range s.specs {
			for range spec.Row() {
				field := strings.TrimSpace(fields[s.at[column]])
				if in[k].Data, err = s.plan.appendField(in[k].Data, field, column, spec.Type); err != nil {
					return fmt.Errorf("column %q: %w", s.names[s.at[column]], err)
				}
				column++
			}
		}
		return nil
	})
}

// numeric returns the indexes of the CSV columns that feed the model, given the column names in the header. A
// tabular model finds its columns by name itself, so for such a model numeric only checks that they are all
// present.
func (p *Plan) numeric(names []string, specs []serving.Spec) (at []int, err error) {
	if !p.Tabular {
		return choose(p.Input, names, p.Columns, specs)
	}
	_, err = p.reader.Find(names)
	return nil, p.absent(err) // scanCells determines the decimal marks
}
