package tablefile

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/xuri/excelize/v2"

	"github.com/gorun-ml/gorun/internal/text"
)

// readSheet converts a workbook's sheet to JSON Lines. Line n has the sheet's row n, so that messages name
// the right row.
func (r *Reader) readSheet() (lines []byte, err error) {
	defer func() { // a damaged file may make the library panic
		if p := recover(); p != nil {
			err = damagedWorkbook(p)
		}
	}()
	budget, err := checkSize(r.Path)
	if err != nil {
		return nil, err
	}
	book, err := excelize.OpenFile(r.Path, excelize.Options{RawCellValue: true})
	if err != nil {
		return nil, damagedWorkbook(err)
	}
	defer book.Close()
	name, err := r.chooseSheet(book)
	if err != nil || name == "" {
		return nil, err
	}
	var rows [][]string // of stored values, and then of JSON values
	if err := eachRow(book, name, func(raw []string) (more bool, err error) {
		rows = append(rows, raw)
		return true, budget.spend(raw...)
	}); err != nil {
		return nil, err
	}
	s, err := openSheet(book, name)
	if err != nil {
		return nil, damagedWorkbook(err)
	}
	for i, row := range rows {
		for k, raw := range row {
			if row[k], err = s.value(k+1, i+1, raw); err != nil {
				return nil, err
			}
		}
	}
	return r.objects(rows, s.merged, budget)
}

func damagedWorkbook(cause any) error {
	return fmt.Errorf("is a damaged workbook (%v): save it again", cause)
}

// eachRow calls do with the raw values of each row, until do returns false or an error.
func eachRow(book *excelize.File, sheet string, do func(raw []string) (more bool, err error)) error {
	rows, err := book.Rows(sheet)
	if err != nil {
		return damagedWorkbook(err)
	}
	defer rows.Close()
	for rows.Next() {
		raw, err := rows.Columns(excelize.Options{RawCellValue: true})
		if err != nil {
			return damagedWorkbook(err)
		}
		if more, err := do(raw); !more || err != nil {
			return err
		}
	}
	return rows.Error()
}

// chooseSheet returns the sheet that the user named, or the only one with values; "" if none has any.
func (r *Reader) chooseSheet(book *excelize.File) (string, error) {
	all := book.GetSheetList()
	if r.Sheet != "" {
		if k := text.Find(all, r.Sheet); k >= 0 {
			return all[k], nil
		}
		return "", fmt.Errorf("has no sheet %q, only %q", r.Sheet, all)
	}
	var filled []string
	for _, name := range all {
		if err := eachRow(book, name, func(raw []string) (bool, error) {
			if strings.TrimSpace(strings.Join(raw, "")) == "" {
				return true, nil
			}
			filled = append(filled, name)
			return false, nil
		}); err != nil {
			return "", err
		}
	}
	if len(filled) > 1 {
		return "", fmt.Errorf("has %d sheets with values, %q: name one, as in %q", len(filled), filled, r.Name+"#"+filled[0])
	}
	return strings.Join(filled, ""), nil
}

func hasValue(cell string) bool { return cell != "null" }

func anyValue(row []string) bool { return slices.ContainsFunc(row, hasValue) }

// objects converts a sheet's rows, whose cells are JSON values, to JSON Lines with one object per row. It omits a
// title above the table and the empty columns around it.
func (r *Reader) objects(rows [][]string, merged []area, budget *budget) (lines []byte, err error) {
	for _, a := range merged { // LibreOffice may keep the values that a merged cell covers
		a.fill(rows, "null")
	}
	for len(rows) > 0 && !anyValue(rows[len(rows)-1]) {
		rows = rows[:len(rows)-1]
	}
	if len(rows) == 0 {
		return nil, nil
	}
	used := usedColumns(rows)
	cells := func(row []string) (values, texts []string) {
		for _, k := range used {
			value := "null"
			if k < len(row) {
				value = row[k]
			}
			values, texts = append(values, value), append(texts, Cell(value))
		}
		return values, texts
	}
	first := slices.IndexFunc(rows, anyValue)
	var names []string
	if len(r.options.Names) > 0 {
		if names, err = named(r.options.Names, len(used)); err == nil && len(names) > len(used) {
			err = fmt.Errorf("has %d columns, and --names has %d", len(used), len(names))
		}
	} else {
		// A title has nothing to the right of the table's first column.
		first = max(first, slices.IndexFunc(rows, func(row []string) bool { return anyValue(row[min(used[0]+1, len(row)):]) }))
		values, texts := cells(rows[first])
		_, second := cells(rows[min(first+1, len(rows)-1)])
		names, err = sheetNames(values, texts, second)
		var sample [][]string
		for _, row := range rows[first:min(first+sampled, len(rows))] {
			_, texts := cells(row)
			sample = append(sample, texts)
		}
		if slices.ContainsFunc(merged, func(a area) bool { return a.top == first && a.bottom > first }) || err != nil && twoRows(sample) {
			err = fmt.Errorf("has a header of two rows, %d and %d: join them into one row of names", first+1, first+2)
		}
		first++
	}
	if err != nil {
		return nil, err
	}
	for _, a := range merged { // a merged cell of data counts for all that it covers, as in pandas' MultiIndex
		if a.top < first || a.top >= len(rows) || a.left >= len(rows[a.top]) {
			continue
		}
		for i := a.top; i <= min(a.bottom, len(rows)-1); i++ {
			padding := slices.Repeat([]string{"null"}, max(min(a.right, used[len(used)-1])+1-len(rows[i]), 0))
			if err := budget.spend(padding...); err != nil {
				return nil, err
			}
			rows[i] = append(rows[i], padding...)
		}
		a.fill(rows, rows[a.top][a.left])
	}
	keys := make([][]byte, len(names))
	for k, name := range names {
		keys[k] = append(appendQuoted(nil, name), ':')
	}
	var totals text.Totals
	for i, row := range rows {
		if i >= first && (r.options.Empty != text.SkipEmpty || anyValue(row)) {
			values, texts := cells(row)
			if i < len(rows)-1 {
				totals.Add(texts)
			} else if err := totals.Check(texts); err != nil {
				return nil, fmt.Errorf("row %d %w", i+1, err)
			}
			lines = append(lines, '{')
			for k, value := range values {
				if len(lines) > budget.left {
					return nil, errTooLarge
				}
				lines = append(append(append(lines, keys[k]...), value...), ',')
			}
			lines[len(lines)-1] = '}'
		}
		lines = append(lines, '\n')
	}
	return lines, nil
}

// usedColumns returns the columns in which any row has a value.
func usedColumns(rows [][]string) (used []int) {
	filled := make([]bool, excelize.MaxColumns)
	for _, row := range rows {
		for k, cell := range row {
			filled[k] = filled[k] || hasValue(cell)
		}
	}
	for k, is := range filled {
		if is {
			used = append(used, k)
		}
	}
	return used
}

// sheetNames returns the column names from a sheet's header row, whose cells are given both as JSON values and as
// plain text. second is the next row, which helps to detect a missing header.
func sheetNames(values, texts, second []string) (names []string, err error) {
	if text.Headless(values, second) { // a text cell keeps its quotes here, so it does not parse as a number
		return nil, errors.New("begins with a row of numbers, not of names: name the columns in a row above it, or by --names")
	}
	for k, name := range texts {
		if name = text.Clean(name); name == "" && k > 0 {
			return nil, fmt.Errorf("has values in a column without a name, after column %q: name it, or remove it", names[k-1])
		}
		if slices.Contains(names, name) {
			return nil, fmt.Errorf("two columns are called %q: give each a unique name", name)
		}
		names = append(names, name)
	}
	return names, nil
}
