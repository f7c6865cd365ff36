package tablefile

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/xuri/excelize/v2"
)

// sheet reads the typed cells of a worksheet. A date is stored as a number of days, and only its number format
// distinguishes it from other numbers.
type sheet struct {
	book     *excelize.File
	name     string
	from1904 bool
	styles   map[int]style
	merged   []area
}

// area is the range of rows and columns that a merged cell covers. The bounds are zero-based and inclusive.
type area struct{ top, left, bottom, right int }

// fill sets all cells of the merged range to value, except the top left one. It skips cells that the given rows
// don't have.
func (a area) fill(rows [][]string, value string) {
	for i := a.top; i <= min(a.bottom, len(rows)-1); i++ {
		for k := a.left; k <= min(a.right, len(rows[i])-1); k++ {
			if i > a.top || k > a.left {
				rows[i][k] = value
			}
		}
	}
}

// style records how a cell's Excel number format says to interpret its number: as a date, a time, a duration or a
// zero-padded code.
type style struct {
	date   bool
	clock  bool // a time of day or a duration
	span   bool // a duration: it has elapsed hours, or no hours at all
	digits int  // width of a zero-padded code, as with the format 00000
}

func openSheet(book *excelize.File, name string) (*sheet, error) {
	props, err := book.GetWorkbookProps()
	if err != nil {
		return nil, err
	}
	s := &sheet{book: book, name: name, from1904: props.Date1904 != nil && *props.Date1904, styles: map[int]style{}}
	merged, err := book.GetMergeCells(name, true)
	if err != nil {
		return nil, err
	}
	for _, m := range merged {
		left, top, badStart := excelize.CellNameToCoordinates(m.GetStartAxis())
		right, bottom, badEnd := excelize.CellNameToCoordinates(m.GetEndAxis())
		if err := cmp.Or(badStart, badEnd); err != nil {
			return nil, err
		}
		s.merged = append(s.merged, area{top - 1, left - 1, bottom - 1, right - 1})
	}
	// Otherwise the library searches all merged cells for each cell that is read.
	return s, book.UnmergeCell(name, "A1", "XFD1048576")
}

// value converts a worksheet cell to a JSON value. Dates and times of day become strings, durations become seconds,
// and errors such as #DIV/0! become null. column and row count from 1.
func (s *sheet) value(column, row int, raw string) (string, error) {
	cell, err := excelize.CoordinatesToCellName(column, row)
	if err != nil {
		return "", damagedWorkbook(err)
	}
	kind, err := s.book.GetCellType(s.name, cell)
	if err != nil {
		return "", damagedWorkbook(err)
	}
	if raw == "" && kind != excelize.CellTypeFormula { // which is the type of a formula whose result is a text
		if formula, _ := s.book.GetCellFormula(s.name, cell); formula != "" {
			return "", fmt.Errorf("cell %s has a formula without a result: open the workbook in a spreadsheet and save it", cell)
		}
	}
	x, err := strconv.ParseFloat(raw, 64)
	switch {
	case strings.TrimSpace(raw) == "", kind == excelize.CellTypeError:
		return "null", nil
	case kind == excelize.CellTypeBool:
		return strconv.FormatBool(raw == "1" || strings.EqualFold(raw, "true")), nil
	case err != nil, math.IsInf(x, 0), math.IsNaN(x), kind != excelize.CellTypeUnset && kind != excelize.CellTypeNumber:
		return string(appendQuoted(nil, raw)), nil
	}
	switch style, err := s.style(cell); {
	case err != nil:
		return "", damagedWorkbook(err)
	case style.date:
		return strconv.Quote(s.date(x)), nil
	case style.clock && !style.span && x >= 0 && x <= 1:
		return strconv.Quote(timeOfDay(x)), nil
	case style.clock:
		x = math.Round(x*86400e3) / 1e3
	case style.digits > 0 && x >= 0 && x == math.Trunc(x):
		return fmt.Sprintf(`"%0*.0f"`, style.digits, x), nil
	}
	return strconv.FormatFloat(x, 'f', -1, 64), nil
}

// date formats a serial date, including the time of day if it has one.
func (s *sheet) date(days float64) string {
	switch {
	case s.from1904:
		days += 1462
	case days > 0 && days < 60: // Excel counts a 29 February 1900
		days++
	}
	const epoch = 25569 // 1970-01-01
	t := time.UnixMilli(int64(math.Round((days - epoch) * 86400e3))).UTC()
	return strings.TrimSuffix(t.Format("2006-01-02 15:04:05.999"), " 00:00:00")
}

// timeOfDay formats a fraction of a day, which is how Excel stores a time, as 15:04:05.999.
func timeOfDay(fraction float64) string {
	t := time.UnixMilli(int64(math.Round(fraction * 86400e3))).UTC()
	if t.Day() > 1 {
		return "24:00:00"
	}
	return t.Format("15:04:05.999")
}

func (s *sheet) style(cell string) (style, error) {
	id, err := s.book.GetCellStyle(s.name, cell)
	if known, ok := s.styles[id]; ok || err != nil {
		return known, err
	}
	var found style
	switch described, err := s.book.GetStyle(id); {
	case err != nil: // a workbook may have no styles
	case described.CustomNumFmt != nil:
		found = styleOf(*described.CustomNumFmt)
	default: // ECMA-376 lists the built-in formats by number
		n := described.NumFmt
		found.span = n >= 45 && n <= 47
		found.clock = n >= 18 && n <= 21 || n == 32 || n == 33 || found.span
		found.date = !found.clock && (n >= 14 && n <= 22 || n >= 27 && n <= 36 || n >= 50 && n <= 58)
	}
	s.styles[id] = found
	return found, nil
}

var (
	// literals matches the parts of an Excel number format whose letters are not date or time codes.
	literals = regexp.MustCompile(`"[^"]*"|[\\_*].|\[[^\]]*\]|general|am/pm`)
	elapsed  = regexp.MustCompile(`\[(?:h+|m+|s+)\]`)
)

func styleOf(format string) style {
	format = strings.ToLower(format)
	if len(format) > 1 && strings.Trim(format, "0") == "" {
		return style{digits: len(format)}
	}
	codes := literals.ReplaceAllString(format, "")
	clock := elapsed.MatchString(format) || strings.ContainsAny(codes, "hs")
	if strings.ContainsAny(codes, "yd") || !clock && strings.Contains(codes, "m") {
		return style{date: true}
	}
	return style{clock: clock, span: clock && (elapsed.MatchString(format) || !strings.Contains(codes, "h"))}
}
