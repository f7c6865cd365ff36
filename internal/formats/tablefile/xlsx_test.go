package tablefile

import (
	"errors"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xuri/excelize/v2"

	"github.com/gorun-ml/gorun/internal/text"
)

// salesBook has a table below a title. The second sheet is empty.
func salesBook(t *testing.T, from1904 bool) *excelize.File {
	book := excelize.NewFile()
	_, err := book.NewSheet("More")
	err = errors.Join(err, book.SetWorkbookProps(&excelize.WorkbookPropsOptions{Date1904: &from1904}))
	for cell, row := range map[string][]any{
		"B1": {"Sales"},
		"B3": {"code", "x", "day", "ok", "zip", "share"},
		"B4": {"007", 1.5, time.Date(2024, 1, 31, 0, 0, 0, 0, time.UTC), true, 501, 0.25},
		"B6": {"1.0", 2, time.Date(2024, 2, 1, 18, 30, 0, 0, time.UTC), false},
	} {
		err = errors.Join(err, book.SetSheetRow("Sheet1", cell, &row))
	}
	for cell, format := range map[string]string{"D6": "dd/mm/yyyy hh:mm", "F4": "00000", "G4": `[Red]0.0% "daily"`} {
		id, bad := book.NewStyle(&excelize.Style{CustomNumFmt: &format})
		err = errors.Join(err, bad, book.SetCellStyle("Sheet1", cell, cell, id))
	}
	if err != nil {
		t.Fatal(err)
	}
	return book
}

// converted is a workbook's content, or the error.
func converted(t *testing.T, book *excelize.File, sheet string) string {
	path := filepath.Join(t.TempDir(), "a.xlsx")
	if err := book.SaveAs(path); err != nil {
		t.Fatal(err)
	}
	files, _, err := List(path + sheet)
	if err != nil {
		t.Fatal(err)
	}
	r, err := Open(files[0], Options{Empty: text.InnerEmpty})
	if err != nil {
		t.Fatal(err)
	}
	in, err := r.Content()
	if err != nil {
		return err.Error()
	}
	content, _ := io.ReadAll(in)
	return string(content)
}

func TestWorkbooks(t *testing.T) {
	const want = `


{"code":"007","x":1.5,"day":"2024-01-31","ok":true,"zip":"00501","share":0.25}
{"code":null,"x":null,"day":null,"ok":null,"zip":null,"share":null}
{"code":"1.0","x":2,"day":"2024-02-01 18:30:00","ok":false,"zip":null,"share":null}
`
	for _, from1904 := range []bool{false, true} {
		if got := converted(t, salesBook(t, from1904), ""); got != want {
			t.Errorf("dates from 1904: %t: %s\nwant %s", from1904, got, want)
		}
	}
	book := salesBook(t, false)
	if err := book.SetCellValue("More", "A9", "x"); err != nil {
		t.Fatal(err)
	}
	for sheet, want := range map[string]string{
		"": `has 2 sheets with values, ["Sheet1" "More"]`, "#sheet1": want, "#Less": `has no sheet "Less"`,
	} {
		if got := converted(t, book, sheet); !strings.HasPrefix(got, want) {
			t.Errorf("sheet %q: %s\nwant %s", sheet, got, want)
		}
	}
}

// sheetOf has rows from A1 on, and merges ranges such as A2:A3.
func sheetOf(t *testing.T, rows [][]any, merged ...string) *excelize.File {
	book := excelize.NewFile()
	var err error
	for i, row := range rows {
		for k, value := range row {
			if formula, _ := value.(string); strings.HasPrefix(formula, "=") {
				err = errors.Join(err, book.SetCellFormula("Sheet1", cellName(k, i), formula[1:]))
			} else {
				err = errors.Join(err, book.SetCellValue("Sheet1", cellName(k, i), value))
			}
		}
	}
	for _, cells := range merged {
		first, last, _ := strings.Cut(cells, ":")
		err = errors.Join(err, book.MergeCell("Sheet1", first, last))
	}
	if err != nil {
		t.Fatal(err)
	}
	return book
}

func TestMergedAndHiddenCells(t *testing.T) {
	book := sheetOf(t, [][]any{{"Sales"}, {"town", "x", "y"}, {"Aue", 1, 5}, {nil, 2}, {"Ulm", 3, 6}}, "A1:C1", "A3:A4", "C3:C4")
	if err := errors.Join(book.SetRowVisible("Sheet1", 5, false), book.SetColVisible("Sheet1", "B", false)); err != nil {
		t.Fatal(err)
	}
	const want = `

{"town":"Aue","x":1,"y":5}
{"town":"Aue","x":2,"y":5}
{"town":"Ulm","x":3,"y":6}
`
	if got := converted(t, book, ""); got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
	for _, book := range []*excelize.File{
		sheetOf(t, [][]any{{"id", "size"}, {nil, "low", "high"}, {"a", 1, 2}}, "B1:C1"),
		sheetOf(t, [][]any{{"id", "size"}, {nil, "m"}, {"a", 1}}, "A1:A2"),
	} {
		if got := converted(t, book, ""); !strings.HasPrefix(got, "has a header of two rows, 1 and 2") {
			t.Errorf("a header of two rows: %s", got)
		}
	}
}

func TestSmallWorkbooksDontTakeGigabytes(t *testing.T) {
	long := strings.Repeat("x", 30000)
	shared := sheetOf(t, slices.Repeat([][]any{{long}}, 6000))
	stray := sheetOf(t, [][]any{{long, "b"}, {1, 2}})
	if err := stray.SetCellValue("Sheet1", "B6000", 3); err != nil {
		t.Fatal(err)
	}
	for name, book := range map[string]*excelize.File{"shared texts": shared, "a stray cell": stray} {
		if got := converted(t, book, ""); got != errTooLarge.Error() {
			t.Errorf("%s: %.60q", name, got)
		}
	}
}

func TestEarlyDatesAndClocks(t *testing.T) {
	book := sheetOf(t, [][]any{{"day", "at"}, {59, 0.75}, {61, 1.5}})
	for cell, format := range map[string]int{"A2": 14, "A3": 14, "B2": 20, "B3": 46} {
		id, err := book.NewStyle(&excelize.Style{NumFmt: format})
		if err := errors.Join(err, book.SetCellStyle("Sheet1", cell, cell, id)); err != nil {
			t.Fatal(err)
		}
	}
	const want = `
{"day":"1900-02-28","at":"18:00:00"}
{"day":"1900-03-01","at":129600}
`
	if got := converted(t, book, ""); got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
}

func TestTimesOfDayAreNoDurations(t *testing.T) {
	book := excelize.NewFile()
	err := errors.Join(book.SetSheetRow("Sheet1", "A1", &[]any{"a", "b", "c", "d"}), book.SetSheetRow("Sheet1", "A2", &[]any{19.0 / 24, 0.25, 0.25, 1.0 / 1440}))
	for cell, style := range map[string]*excelize.Style{
		"A2": {NumFmt: 21}, "B2": {CustomNumFmt: new("h:mm AM/PM")}, "C2": {CustomNumFmt: new("[h]:mm")}, "D2": {NumFmt: 45},
	} {
		id, bad := book.NewStyle(style)
		err = errors.Join(err, bad, book.SetCellStyle("Sheet1", cell, cell, id))
	}
	const want = `{"a":"19:00:00","b":"06:00:00","c":21600,"d":60}`
	if got := strings.TrimSpace(converted(t, book, "")); err != nil || got != want {
		t.Errorf("%s (%v), want %s", got, err, want)
	}
}
