package text

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

// read is a table's names and rows, with their lines.
func read(file string) (string, error) {
	f := strings.NewReader(file)
	t, err := SurveyTable(f, "", 0)
	if err != nil {
		return "", err
	}
	rows, err := t.Rows(f, Place{})
	if err != nil {
		return "", err
	}
	names, err := rows.Header()
	out := fmt.Sprintf("%q", names)
	for err == nil {
		var fields []string
		if fields, err = rows.Read(); err == nil {
			out += fmt.Sprintf(" %d", rows.Line(0))
			for _, f := range fields {
				out += fmt.Sprintf(" %q", Clean(f))
			}
			again, err := t.Rows(strings.NewReader(file), rows.Place())
			if err != nil {
				return "", err
			}
			again.Expect(len(names))
			if second, err := again.Read(); err != nil || strings.Join(second, "\x00") != strings.Join(fields, "\x00") {
				return "", fmt.Errorf("the row at %v is %q, want %q (%w)", rows.Place(), second, fields, err)
			}
		}
	}
	if !errors.Is(err, io.EOF) {
		return out, err
	}
	return out, nil
}

func TestTables(t *testing.T) {
	const (
		clean = "city,people\nKöln,1.5\n\"Bonn, am Rhein\",2\n"
		want  = `["city" "people"] 2 "Köln" "1.5" 3 "Bonn, am Rhein" "2"`
	)
	for name, file := range map[string]string{
		"clean":               clean,
		"with a mark":         "\ufeff\"city\",\"people\"\nKöln,1.5\n\"Bonn, am Rhein\",2\n",
		"UTF-16 with tabs":    "\xff\xfe" + encode16("city\tpeople\r\nKöln\t1.5\r\nBonn, am Rhein\t2\r\n", false),
		"semicolons":          "city;people\nKöln;1.5\nBonn, am Rhein;2\n",
		"bars":                "city|people\nKöln|1.5\nBonn, am Rhein|2\n",
		"spaces":              "city , people\nKöln, 1.5\n\"Bonn, am Rhein\", 2",
		"quotes after spaces": "\"city\", \"people\"\n\"Köln\", \"1.5\"\n\"Bonn, am Rhein\", \"2\"",
		"empty rows below":    clean + ",\n,\n  \n\n",
		"an empty column":     "city,people,\nKöln,1.5,\n\"Bonn, am Rhein\",2,\n",
		"two characters":      "city,people\nKo\u0308ln,1.5\n\"Bonn, am\u00a0Rhein\",2\n",
		"an old Mac":          strings.ReplaceAll(clean, "\n", "\r"),
		"Windows-1252":        strings.ReplaceAll(clean, "ö", "\xf6"),
	} {
		if got, err := read(file); err != nil || got != want {
			t.Errorf("%s: %s (%v), want %s", name, got, err, want)
		}
	}
	moved := strings.NewReplacer(" 2 \"", " 4 \"", " 3 \"", " 5 \"").Replace(want)
	for name, file := range map[string]string{
		"a title and an empty line": "Cities of 2024\n\n" + clean,
		"a title in a spreadsheet":  "Cities of 2024,\n,\n" + clean,
		"comments":                  "# exported\n# from Bonn\n" + clean,
		"a title of two cells":      "Exported:,2024-01-31\n\n" + clean,
		"a heading and a label":     "Cities,\nAuthor:,Ann\n" + clean,
		"a hint for Excel":          "sep=;\n\n" + "city;people\nKöln;1.5\nBonn, am Rhein;2\n",
	} {
		if got, err := read(file); err != nil || got != moved {
			t.Errorf("%s: %s (%v), want %s", name, got, err, moved)
		}
	}
	for file, want := range map[string]string{
		"x\n1\n\"\"\n \n3\n":                     `["x"] 2 "1" 3 "" 5 "3"`, // quotes alone are a missing value
		",a\n0,5\n":                              `["" "a"] 2 "0" "5"`,
		"x;y\n1,5;2,5\n3,5;4,5\n":                `["x" "y"] 2 "1,5" "2,5" 3 "3,5" "4,5"`,
		"a,b\n1,2,3\n":                           "line 2 has 3 fields, want 2",
		"a,b,c\nx,y,2\nx,z,3\nTotal,,4\n":        "line 4 has totals (Total), not data: remove it",
		"a,2020\nx,1\ny,2\nSumme,3\n,\n\n":       "line 4 has totals (Summe), not data: remove it",
		"a,b\nx,30\ny,20\nTotal,45\n":            `["a" "b"] 2 "x" "30" 3 "y" "20" 4 "Total" "45"`,
		"a,b\nTotal,1\nx,2\nTotal,3\n":           `["a" "b"] 2 "Total" "1" 3 "x" "2" 4 "Total" "3"`,
		"a,b,c\nx,1,y\ntotal,1,z\n":              `["a" "b" "c"] 2 "x" "1" "y" 3 "total" "1" "z"`,
		"a,b,c\n1,x,$2\n2,y,$3\n,Total:,$5\n":    "line 4 has totals (Total:), not data: remove it",
		"a,b\nx,2\ny,3\nTotal sales,5\n":         "line 4 has totals (Total sales), not data: remove it",
		"a,b,c\nx,1,4\ny,2,5\nz,3,6\n,6,15\n":    "line 5 has totals (the sums of the columns), not data: remove it",
		"a,b\nx,1\ny,2\n,3\n":                    `["a" "b"] 2 "x" "1" 3 "y" "2" 4 "" "3"`,
		"a,b,c\nx,1,p\ny,2,q\nTotal Recall,7,\n": `["a" "b" "c"] 2 "x" "1" "p" 3 "y" "2" "q" 4 "Total Recall" "7" ""`,
		"a,b\ny,1\nx,2\nAll,3\n":                 "line 4 has totals (All), not data: remove it",
		"a,b\nz,0\nx,2\ny,7\nAll,3\n":            "line 5 has totals (All), not data: remove it",
		"a,b\n8,1\n9,2\n10,7\nAll,4\n":           "line 5 has totals (All), not data: remove it",
		"a,b,c\ny,7,1\nx,8,2\nx,7,7\nAll,,4\n":   "line 5 has totals (All), not data: remove it",
		"a,b\nx,1\nz,2\ny,7\nAll,4\n":            `["a" "b"] 2 "x" "1" 3 "z" "2" 4 "y" "7" 5 "All" "4"`,
		"a,b\nAll,1\nx,2\nAll,3\n":               `["a" "b"] 2 "All" "1" 3 "x" "2" 4 "All" "3"`,
		"a,b\nBP,1\nEni,2\nOMV,7\nTotal,4\n":     `["a" "b"] 2 "BP" "1" 3 "Eni" "2" 4 "OMV" "7" 5 "Total" "4"`,
		"a,b\nTotal,2\nx,3\n":                    `["a" "b"] 2 "Total" "2" 3 "x" "3"`,
		"a,b\n1,2\n\n3\n":                        "line 4 has 1 fields, want 2",
		"a,b\n1,\"2\n":                           `line 2, character 6: extraneous or missing " in quoted-field`,
		"name,,\nAnn,5,3\nBo,1,2\n":              "line 2 has 3 fields, want 1",
		"name,,\nAnn,x,y\nBo,z,w\n":              "line 2 has 3 fields, want 1",
		"Report;;\na;b;c\n1;2;3\n":               `["a" "b" "c"] 3 "1" "2" "3"`,
		// Separators within texts say nothing, on however many lines.
		"id;text\n7;\"Hi,\nyes,\nok,\nbye\"\n": `["id" "text"] 2 "7" "Hi,\nyes,\nok,\nbye"`,
		"id,text\n7,\"a;b\nc;d\ne;f\"\n8,g\n":  `["id" "text"] 2 "7" "a;b\nc;d\ne;f" 5 "8" "g"`,
	} {
		got, err := read(file)
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%q: %s, want %s", file, got, want)
		}
	}
}

func TestEmptyRows(t *testing.T) {
	for _, c := range []struct {
		file    string
		keep    Empty
		want    string // each row's line and fields
		dropped int
	}{
		{"a,b\n1,2\n,\n\n3,4\n,\n", SkipEmpty, "2:1|2 5:3|4", 0},
		{"a,b\n1,2\n,\n\n3,4\n,\n", InnerEmpty, "2:1|2 3:| 5:3|4", 1},
		{"a,b\n,\n\"\",\"\"\n3,4\n,\n\n", AllEmpty, "2:| 3:| 4:3|4 5:|", 0},
		{"x\r\n\r\n1\r\n\r\n \r\n3\r\n\"\"\r\n\r\n", AllEmpty, "2: 3:1 4: 5: 6:3 7:", 1},
	} {
		rows, err := Table{}.Rows(strings.NewReader(c.file), Place{})
		if err == nil {
			_, err = rows.Header()
		}
		var got []string
		for rows.Keep(c.keep); err == nil; {
			var fields []string
			if fields, err = rows.Read(); err == nil {
				got = append(got, fmt.Sprintf("%d:%s", rows.Line(0), strings.Join(fields, "|")))
				if line := 1 + strings.Count(c.file[:rows.Place().File], "\n"); line != rows.Line(0) {
					t.Errorf("%q: the place of line %d is in line %d", c.file, rows.Line(0), line)
				}
			}
		}
		if !errors.Is(err, io.EOF) || strings.Join(got, " ") != c.want || rows.Dropped() != c.dropped {
			t.Errorf("%q: %q and %d dropped (%v), want %s and %d", c.file, got, rows.Dropped(), err, c.want, c.dropped)
		}
	}
}

func TestHeadless(t *testing.T) {
	for _, c := range []struct {
		first, second string
		want          bool
	}{
		{"6,148,72,1", "1,85,66,0", true},
		{"5.1,3.5,1.4,setosa", "4.9,3,1.4,setosa", true},
		{"height,weight", "1,2", false},
		{"0,1,2", "3,4,5", false}, // as pandas names columns
		{",0", "0,5", false},
		{"country,2019,2020,2021", "Chad,5,3,8", false},
		{"1,2", "3,4", true},
		{"1,2,3", "5,1,7", false},
		{"city,2020", "Bonn,5", false},
		{"Bonn,5", "Köln,7", true},
	} {
		if got := Headless(strings.Split(c.first, ","), strings.Split(c.second, ",")); got != c.want {
			t.Errorf("%s above %s: %t, want %t", c.first, c.second, got, c.want)
		}
	}
}
