package tablefile

import (
	"archive/zip"
	"bytes"
	"errors"
	"io"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/xuri/excelize/v2"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// readBook returns the rows of a workbook without the empty lines, followed by the notes, or else the error.
func readBook(t *testing.T, content string, o Options) string {
	r, err := Open(saved(t, "a.xlsx", content), o)
	if err != nil {
		t.Fatal(err)
	}
	in, err := r.Content()
	if err != nil {
		return err.Error()
	}
	lines, _ := io.ReadAll(iotest.OneByteReader(in))
	return strings.Join(append(strings.Fields(strings.ReplaceAll(string(lines), `"`, "")), r.Notes(nil)...), " ")
}

func encoded(t *testing.T, book *excelize.File) string {
	file, err := book.WriteToBuffer()
	if err != nil {
		t.Fatal(err)
	}
	return file.String()
}

// rawBook returns a workbook with one sheet, from the XML of its rows, its shared strings and its settings.
func rawBook(t *testing.T, rows, shared string, settings ...string) string {
	var file bytes.Buffer
	z := zip.NewWriter(&file)
	for name, content := range map[string]string{
		"xl/workbook.xml":            `<workbook xmlns:r="r"><sheets><sheet name="a" r:id="one"/></sheets>` + strings.Join(settings, "") + "</workbook>",
		"xl/_rels/workbook.xml.rels": `<Relationships><Relationship Id="one" Type="t/worksheet" Target="/xl/Sheet.xml"/></Relationships>`,
		"xl/sharedStrings.xml":       "<sst>" + shared + "</sst>",
		"xl/sheet.xml":               `<x:worksheet xmlns:x="x"><x:sheetData>` + rows + "</x:sheetData></x:worksheet>",
	} {
		w, err := z.Create(name)
		if err != nil {
			t.Fatal(err)
		}
		io.WriteString(w, content)
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return file.String()
}

func TestSheetXML(t *testing.T) {
	const (
		shared = `<si><r><t>a</t></r><r><t>b</t></r><rPh><t>guide</t></rPh></si><si><t>c_x0026_d</t></si>`
		header = `<x:row><x:c t="s"><x:v>0</x:v></x:c><x:c t="s"><x:v>1</x:v></x:c></x:row>`
	)
	for rows, want := range map[string]string{
		`<row><c t="inlineStr"><is><t>x</t></is></c><c t="e"><v>#DIV/0!</v></c></row>`: `{ab:x,c\u0026d:null}`,
		`<row r="4"><c r="B4"><f>1+1</f><v>2</v></c><c r="XFD4" s="9"/></row>`:         `{ab:null,c\u0026d:2}`,
		`<row><c><v>1</v></c><c><f>1+1</f><v/></c></row>`:                              "cell B2 has a formula without a result",
		`<row><c t="s"><v>2</v></c></row>`:                                             "is a damaged workbook (the text of cell A2 is missing)",
		`<row><c r="XFE2"/></row>`:                                                     `is a damaged workbook ("XFE2" is not a cell)`,
		`<row><c><v>1</v>`:                                                             "is a damaged workbook",
	} {
		if got := readBook(t, rawBook(t, header+rows, shared), Options{}); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s, want %s", rows, got, want)
		}
	}
}

func TestPlaceholderResults(t *testing.T) {
	const (
		recalculate = `<calcPr fullCalcOnLoad="1"/>`
		header      = `<row><c t="str"><v>x</v></c><c t="str"><v>y</v></c></row>`
		one, two    = `<c><v>1</v></c>`, `<c><f>1+1</f><v>2</v></c>`
		zero, sum   = `<c><f>1-1</f><v>0</v></c>`, `<c><f>SUM(A2:A3)</f><v>0</v></c>`
	)
	for _, c := range []struct {
		rows           []string
		settings, want string
	}{
		{[]string{one + zero, one + zero}, recalculate, "cell B2 has a formula without a result: open the workbook in a spreadsheet, recalculate it and save it"},
		{[]string{one + zero, one + zero}, "", "{x:1,y:0} {x:1,y:0}"},
		{[]string{one + zero, one + two}, recalculate, "{x:1,y:0} {x:1,y:2}"},
		{[]string{one + one, one + one, sum}, recalculate, "{x:1,y:1} {x:1,y:1} row 4 is skipped as totals"},
		{[]string{two + zero}, recalculate, "{x:2,y:0} cell B2 and all other formulas in its column have the result 0, which may be a placeholder: " + recalculateAdvice},
	} {
		rows := header + "<row>" + strings.Join(c.rows, "</row><row>") + "</row>"
		if got := readBook(t, rawBook(t, rows, "", c.settings), Options{}); got != c.want {
			t.Errorf("%s with %q: %s\nwant %s", c.rows, c.settings, got, c.want)
		}
	}
}

func TestHiddenSheetsAreSkipped(t *testing.T) {
	for _, veryHidden := range []bool{false, true} {
		for want, rows := range map[string][][]any{`{x:1} the hidden sheet "Lists" is skipped`: {{"x"}, {1}}, "{code:7}": nil} {
			book := sheetOf(t, rows)
			_, err := book.NewSheet("Lists")
			if err := errors.Join(err, book.SetSheetCol("Lists", "A1", &[]any{"code", 7}), book.SetSheetVisible("Lists", false, veryHidden)); err != nil {
				t.Fatal(err)
			}
			if got := readBook(t, encoded(t, book), Options{}); got != want {
				t.Errorf("very hidden: %t: %s, want %s", veryHidden, got, want)
			}
		}
	}
}

func TestSheetMemoryPerCell(t *testing.T) {
	const rows, columns = 2000, 10
	row := "<row>" + strings.Repeat("<c><v>1.5</v></c>", columns) + "</row>"
	r, err := Open(saved(t, "a.xlsx", rawBook(t, strings.Repeat(row, rows), "")), Options{Names: []string{Rest}})
	if err != nil {
		t.Fatal(err)
	}
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	in, err := r.Content()
	runtime.GC()
	runtime.ReadMemStats(&after)
	if perCell := (int64(after.HeapAlloc) - int64(before.HeapAlloc)) / (rows * columns); err != nil || perCell > 2*cellBytes {
		t.Errorf("a cell takes %d bytes (%v), want at most %d", perCell, err, 2*cellBytes)
	}
	runtime.KeepAlive(in)
}

func TestPercentFormats(t *testing.T) {
	trained := func(unit string) Options {
		p := &bundle.Preprocessing{Columns: []string{"share"}, Table: &bundle.Table{Spellings: map[string]bundle.Spelling{"share": {Unit: unit}}}}
		return Options{Percent: PercentFor(p, []string{"x"})}
	}
	for _, c := range []struct {
		style excelize.Style
		want  string
	}{
		{excelize.Style{NumFmt: 9}, "{x:7%} {x:-1.2340%}"},
		{excelize.Style{NumFmt: 10}, "{x:7.00%} {x:-1.2340%}"},
		{excelize.Style{CustomNumFmt: new(`0.0\ %;[Red]\(0.0\ %\)`)}, "{x:7.0%} {x:-1.2340%}"},
		{excelize.Style{CustomNumFmt: new(`0.00"%"`)}, "{x:0.07%} {x:-0.01234%}"},
		{excelize.Style{CustomNumFmt: new(`0.00_%`)}, "{x:0.07} {x:-0.01234}"},
	} {
		book := sheetOf(t, [][]any{{"x"}, {0.07}, {-0.01234}})
		id, err := book.NewStyle(&c.style)
		if err := errors.Join(err, book.SetCellStyle("Sheet1", "A2", "A3", id)); err != nil {
			t.Fatal(err)
		}
		if got := readBook(t, encoded(t, book), trained("%")); got != c.want {
			t.Errorf("for a model of percentages: %s, want %s", got, c.want)
		}
		if got, want := readBook(t, encoded(t, book), trained("")), "{x:0.07} {x:-0.01234}"; got != want {
			t.Errorf("for a model of plain numbers: %s, want %s", got, want)
		}
	}
}

func TestTitlesAndTotalsAreSkipped(t *testing.T) {
	const data = "{town:Aue,x:1,y:4} {town:Ulm,x:2,y:5} {town:Hof,x:3,y:6} "
	table := [][]any{{"town", "x", "y"}, {"Aue", 1, 4}, {"Ulm", 2, 5}, {"Hof", 3, 6}}
	day := time.Date(2024, 1, 31, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		above, below [][]any
		want         string
	}{
		{above: [][]any{{"Exported:", day}}, want: data + `the title "Exported:" is skipped: the table begins in row 2`},
		{above: [][]any{{"Sales", nil, nil, nil, day}, {}}, want: data + `the title "Sales" is skipped: the table begins in row 3`},
		{above: [][]any{{"Sales"}, {"By", "Ann"}}, want: data + `the title "Sales" is skipped: the table begins in row 3`},
		{below: [][]any{{"Total:", 6, 15}}, want: data + "row 5 is skipped as totals"},
		{below: [][]any{{nil, 6, 15}}, want: data + "row 5 is skipped as totals"},
		{below: [][]any{{}, {"-", nil, "=SUM($C$2:$C$4)"}}, want: data + "row 6 is skipped as totals"},
		{below: [][]any{{"All", "=SUBTOTAL(109,Sales[x])"}}, want: data + "row 5 is skipped as totals"},
		{
			below: [][]any{{"Sum", "=SUM(B2:B4)"}, {"Mean", "=ROUND(AVERAGE(B2:B4),1)"}, {"Provisional"}},
			want:  data + "rows 5, 6 are skipped as totals row 7 is skipped as text below the totals",
		},
		{below: [][]any{{"East", "=SUM(B2:B4)"}, {"Kiel", 7, 8}}, want: data + "{town:Kiel,x:7,y:8} row 5 is skipped as totals"},
		{below: [][]any{{"Total", 6, 15}, {"Average", 2, 5}}, want: data + "rows 5, 6 are skipped as totals"},
		{below: [][]any{{"Mean:", 2, 5}, {"Sum:", 6, 15}}, want: data + "rows 5, 6 are skipped as totals"},
		{below: [][]any{{"All", 6, 15}}, want: data + "row 5 is skipped as totals"},
		{below: [][]any{{"All", 2, 5}}, want: data + "row 5 is skipped as totals"},
		{below: [][]any{{"All", 7, 9}}, want: data + `{town:All,x:7,y:9} row 5 is read as data, although it has the label "All"`},
		{below: [][]any{{"Max", 7, 9}}, want: data + "{town:Max,x:7,y:9}"},
		{below: [][]any{{"Max", 7, 9}, {"Total", 13, 24}}, want: data + "{town:Max,x:7,y:9} row 6 is skipped as totals"},
		{below: [][]any{{nil, 6, 9}}, want: data + "{town:null,x:6,y:9}"},
		{below: [][]any{{"Total", 7, 9}}, want: data + `{town:Total,x:7,y:9} row 5 is read as data, although it has the label "Total"`},
		{below: [][]any{{"Kiel", 7, "=SUM(C2:C4)"}}, want: "row 5 may be totals or data, because cell C5 sums its column"},
	} {
		book := sheetOf(t, slices.Concat(c.above, table, c.below))
		if got := readBook(t, encoded(t, book), Options{Empty: text.InnerEmpty}); !strings.HasPrefix(got, c.want) {
			t.Errorf("%v above and %v below: %s\nwant %s", c.above, c.below, got, c.want)
		}
	}
}
