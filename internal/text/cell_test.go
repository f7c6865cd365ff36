package text

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const january31 = 19753 // of 2024, in days since 1970

func TestCellsOfEachKind(t *testing.T) {
	for _, c := range []struct {
		kind   Kind
		unit   string
		want   float64
		fields string
	}{
		{Number, "", 1234.5, "1234.5|1,234.5|1.234,5|1 234,5|1\u00a0234,5|1'234.5|+1234,5|1.2345e3|1,2345E+3|１２３４．５| 1234.5 "},
		{Number, "", 1234567, "1.234.567|1,234,567|12,34,567|1 234 567|1234567."},
		{Number, "", -0.5, "-.5|\u22120.5|(0.50)|0,5-|-0,500"},
		{Number, "", math.Inf(-1), "-inf|-Infinity|-1e39"},
		{Number, "$", -10.5, "-$10.50|$-10.50|($10.50)|$ (10.50)|10.5$-"},
		{Number, "€", 1234.5, "1.234,50 €|€1,234.50|1234,5\u00a0€"},
		{Number, "$", 0, " $-   |$ -|$0.00"},
		{Number, "€", 0, " -   € |€ –"},
		{Number, "R$", 3, "R$ 3,00"},
		{Number, "CHF", 1200, "CHF 1'200|1200 CHF"},
		{Number, "%", 0.25, "0.25%|0,25 %|.25%|%0,25"},
		{Number, "kg", 12, "12 kg|12kg"},
		{Boolean, "", 1, "true|TRUE"},
		{Date, "", january31, "2024-01-31|2024/1/31|2024.01.31|31.01.2024|31.1.2024|31.01.24|31/01/2024|1/31/2024|1/31/24|01-31-2024|2024年1月31日|2024-Jan-31|" +
			"31 Jan 2024|31-Jan-24|31JAN2024|Jan 31 2024|January 31st, 2024|Jan. 31, 2024|Wednesday, January 31, 2024|31. Januar 2024|31 janv. 2024|31 de enero de 2024"},
		{Date, "", january31 - 30, "2024-01|2024/01|01/2024|Jan 2024|January-2024|2024-Q1|2024Q1|01/01/2024|Jan-24|janv.-24|Jan/24|Jan '24"},
		{Time, "", january31*86400 + 48640, "2024-01-31T13:30:40Z|2024-01-31 14:30:40+01:00|2024-01-31 08:30:40 -0500|1/31/2024 1:30:40 PM|" +
			"Wed, 31 Jan 2024 13:30:40 GMT|31/Jan/2024:13:30:40 +0000|Jan 31, 2024, 1:30:40 pm|31.01.2024 13:30:40"},
		{Clock, "", 49500, "13:45|13:45:00.000|1:45 PM|01:45pm"},
		{Clock, "", 0, "0:00|12:00 AM|12 am"},
		{None, "", 0, `|NA|n/a|NaN|NULL|None|\N|<NA>|NaT|#N/A|#DIV/0!|#VALUE!|#NAME?|#WERT!|#NV|-|(null)`},
		{Words, "", 0, "about 5|5²|12,34,56|1,234,5|1.234.5|3A|5m|1st|2024_01|0x10|$|$$|$5€|--5|(5|5+|1-2|1.2.10|10.0.0.1|30.02.2024|13/13/2024|2024-13|1234-05|2024-1|" +
			"May|May 5|May 15|May-5|$--|USD|25:00|13:45 PM|2:1|#5|#hash!|555-12-1234|Jan 32 2024|2024-01-31 noon"},
	} {
		for field := range strings.SplitSeq(c.fields, "|") {
			cell := Parse(field)
			if cell.Kind != c.kind || cell.Unit != c.unit {
				t.Errorf("%q is a %s in %q, want a %s in %q", field, cell.Kind.Noun(), cell.Unit, c.kind.Noun(), c.unit)
			} else if c.kind != None && c.kind != Words {
				if got, _, err := (Format{c.kind, Spelling{Unit: c.unit}}).Read(field); err != nil || got != float32(c.want) {
					t.Errorf("%q is %v (%v), want %v", field, got, err, float32(c.want))
				}
			}
		}
	}
}

// settled reads the first of some columns, after all have been settled.
func settled(f Format, given Conventions, columns ...[]string) string {
	formats, evidence := make([]Format, len(columns)), make([]Evidence, len(columns))
	for k, column := range columns {
		for line, field := range column {
			evidence[k].See(Parse(field), 0, line)
		}
	}
	formats[0] = f
	formats, assumptions := Settle(formats, evidence, given)
	if _, err := evidence[0].Check(formats[0]); err != nil {
		return "refused: " + err.Error()
	}
	var values []float32
	for _, field := range columns[0] {
		v, _, _ := formats[0].Read(field)
		values = append(values, v)
	}
	slices.Sort(values)
	if assumptions[0] != "" {
		return fmt.Sprint(values, " assumed")
	}
	return fmt.Sprint(values)
}

func TestAColumnSettlesItsCells(t *testing.T) {
	const february1, january2 = "19754", "19724"
	dates, german := Format{Kind: Date}, Format{Spelling: Spelling{Decimal: ",", Grouped: true}}
	for _, c := range []struct {
		known         Format
		given         Conventions
		column, other string
		want          string
	}{
		{known: dates, column: "01/02/2024|31/01/2024", want: "[19753 " + february1 + "]"},
		{known: dates, column: "01-02-2024|01-31-2024", want: "[" + january2 + " 19753]"},
		{known: dates, column: "01.02.2024|01.31.2024", want: "[" + january2 + " 19753]"},
		{known: dates, column: "01.02.2024", want: "[" + february1 + "]"},
		{known: dates, column: "01/02/24|31/01/24", want: "[19753 " + february1 + "] assumed"},
		{known: dates, column: "24-01-31|24-01-02", want: "may begin with its day or its"},
		{known: dates, column: "01/02/2024|03/04/2024", want: "may begin with its day or its month"},
		{known: Format{Date, Spelling{Order: "ymd"}}, column: "Jan-00|Feb-70", want: "[31 10957]"},
		{known: dates, column: "31/01/2024|01/31/2024", want: "does not fit"},
		{known: dates, given: Conventions{DateOrder: "mdy"}, column: "01/02/2024", want: "[" + january2 + "]"},
		{known: dates, given: Conventions{DateOrder: "ymd"}, column: "24/01/02", want: "[" + january2 + "]"},
		{known: dates, given: Conventions{DateOrder: "mdy"}, column: "31/01/2024", want: "does not fit"},
		{known: Format{Date, Spelling{Order: "mdy"}}, column: "01/02/2024", want: "[" + january2 + "]"},
		{known: Format{Date, Spelling{Order: "mdy"}}, column: "01.02.2024", want: "[" + february1 + "]"},
		{known: Format{Date, Spelling{Order: "mdy"}}, column: "01/02/2024|31/01/2024", want: "[19753 " + february1 + "]"},
		{column: "1,234|5", want: "may be thousands or a fraction"},
		{column: "1,234|5", given: Conventions{Decimal: "point"}, want: "[5 1234]"},
		{column: "1,234|5", given: Conventions{Decimal: "comma"}, want: "[1.234 5]"},
		{column: "1,234|2,000.5", want: "[1234 2000.5]"},
		{column: "1,234|0.5", want: "[0.5 1234] assumed"},
		{column: "1,234|0,5", want: "[0.5 1.234]"},
		{column: "1,234", other: "0,5", want: "[1.234]"},
		{column: "1.234|5", want: "[1.234 5]"},
		{column: "1.234|2.000,5", want: "[1234 2000.5]"},
		{column: "1.234", other: "0,5", want: "[1234] assumed"},
		{column: "1.234", other: "0,5|0.5", want: "may be thousands"},
		{column: "0.5|0,5", want: "has a decimal comma"},
		{known: german, column: "1.234", other: "0.5", want: "[1234]"},
		{known: german, column: "1.234|0.5", want: "[0.5 1.234]"},
		{known: Format{Spelling: Spelling{Unit: "$"}}, column: "$1,234|5", want: "[5 1234]"},
		{known: Format{Spelling: Spelling{Unit: "$"}}, column: "$1|€2", want: `"€2" is in €, but the column is in $`},
		{known: Format{Spelling: Spelling{Unit: "%"}}, column: "12%|0", want: "[0 12]"},
		{known: Format{Spelling: Spelling{Unit: "%"}}, column: "12%|0.12", want: "a percentage or a fraction"},
		{column: "12%", want: "have no unit"},
	} {
		column := strings.Split(c.column, "|")
		for range 2 {
			got := settled(c.known, c.given, column, strings.Split(c.other, "|"))
			if got != c.want && (c.want[0] == '[' || !strings.Contains(got, c.want)) {
				t.Errorf("%q beside %q, known as %v, given %v: %s, want %s", column, c.other, c.known, c.given, got, c.want)
			}
			slices.Reverse(column)
		}
	}
}

// The fast path agrees with the parser and with strconv, and no field makes a format panic.
func FuzzCell(f *testing.F) {
	for _, seed := range []string{
		"0", "1", "-0.1", "16777216", "16777217", "20240131", "0.0012345678901234567", "1e-3", "1,5", "1.234", "-1,234", "0,123", "12.", ",5", "+7",
		"007", "00", "-07", "+07", "007.5", "016777217", "$-", "Jan-00",
		"($1,200.50)", "2024-01-31T10:00:00+01:00", "1/2/24 1:00 PM", "31 janv. 2024",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, field string) {
		c := Parse(field)
		for _, order := range Orders {
			_, _ = Format{Time, Spelling{Order: order}}.Value(c)
		}
		got, signs, ok := Float(field)
		if plain := c.Kind == Number && c.Unit == ""; ok != plain || ok && (got != c.Float() || signs != c.Signs) {
			t.Errorf("%q: Float gives %v, %b, %t, and Parse %+v", field, got, signs, ok, c)
		}
		if want, err := strconv.ParseFloat(field, 32); ok && err == nil && got != float32(want) {
			t.Errorf("%q is %v, want %v", field, got, want)
		}
	})
}
