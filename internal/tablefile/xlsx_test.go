package tablefile

import (
	"errors"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/xuri/excelize/v2"

	"github.com/gorun-ml/gorun/internal/text"
)

// workbook has a table below a title. The second sheet is empty.
func workbook(t *testing.T, from1904 bool) *excelize.File {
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
		if got := converted(t, workbook(t, from1904), ""); got != want {
			t.Errorf("dates from 1904: %t: %s\nwant %s", from1904, got, want)
		}
	}
	book := workbook(t, false)
	if err := errors.Join(book.SetCellValue("More", "A9", "x"), book.SetCellFormula("More", "A10", "1+1")); err != nil {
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
