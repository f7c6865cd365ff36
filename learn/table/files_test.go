package table

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/gorun-ml/gorun/worker"
)

func folder(t *testing.T, files map[string]string) string {
	dir := filepath.Dir(saved(t, "_SUCCESS", ""))
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestFoldersAsSparkWritesThem(t *testing.T) {
	dir := folder(t, map[string]string{
		"year=2020/part-0.csv": "", "year=2020/part-1.csv": "x,y\n1,b\n", "year=2020/.part-1.csv.crc": "\x00\x01",
		"year=2021/part-0.csv": "x,y\n", "year=2021/part-1.csv": "y;x\na;2", "_temporary/part-0.csv": "x,y\n9,c\n",
	})
	for _, path := range []string{dir, dir + "/*", dir + "/year=*/*.csv"} {
		expect(t, 3, []string{"x=1 year=2020 y=b", "x=2 year=2021 y=a"}, opening(Options{Target: "y"}, path))
	}
	for want, second := range map[string][2]string{
		`b.csv: has no column "y"`:      {"b.csv", "x\n1\n"},
		`b.csv: has the column "z"`:     {"b.csv", "x,y,z\n1,2,3\n"},
		"all files of a table one form": {"b.svm", "1 1:2\n"},
		"rows that were deleted":        {"_delta_log/0.json", "{}"},
	} {
		refused(t, want, opening(Options{}, folder(t, map[string]string{"a.csv": "x,y\n1,2\n", second[0]: second[1]})))
	}
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	const plain = "x,town,y\n1.5,Köln,a\n2,Aue,b\n"
	var little, big []byte
	for _, u := range utf16.Encode([]rune("\ufeff" + strings.NewReplacer(",", "\t", "\n", "\r\n").Replace(plain))) {
		little, big = append(little, byte(u), byte(u>>8)), append(big, byte(u>>8), byte(u))
	}
	for name, content := range map[string]string{
		"UTF-16LE": string(little), "UTF-16BE": string(big), "UTF-16 without a mark": string(little[2:]),
		"Windows-1252": strings.ReplaceAll(plain, "ö", "\xf6"), "decomposed": strings.ReplaceAll(plain, "ö", "o\u0308"),
		"returns": strings.ReplaceAll(plain, "\n", "\r"), "spaces": strings.ReplaceAll(plain, ",", ", "),
		"sep": "sep=;\n" + strings.NewReplacer(",", ";", ".", ",").Replace(plain), "empty lines": "\n" + plain + "\n\n",
		"empty rows": plain + ",,\n,,\n", "empty column": strings.ReplaceAll(plain, "\n", ",\n"),
	} {
		t.Run(name, func(t *testing.T) {
			expect(t, 2, []string{"x=1.5 town=Köln y=a", "x=2 town=Aue y=b"}, opening(Options{Target: "y"}, saved(t, "a.csv", content)))
		})
	}
}

func TestValidationIsReadAsTraining(t *testing.T) {
	like := func(name, training, validation string, o Options) func(*worker.Session) (*Table, error) {
		a, b := saved(t, name, training), saved(t, name, validation)
		return func(s *worker.Session) (*Table, error) {
			first, err := Open(s, o, a)
			if err != nil {
				return nil, err
			}
			return Open(s, Options{Like: first}, b)
		}
	}
	const training = "x,town,zip,y\n1,Ulm,10,0\n2,Aue,20,1\n3,Hof,10,2\n"
	o := Options{Target: "y", Categories: []string{"zip"}}
	expect(t, 2, []string{"x=5 town=Ulm zip=20 y=2", "x=NaN town=NaN zip=NaN y=2"}, like("a.csv", training, "y,more,zip,town,x\n2.0,a,20.0,Ulm,5\n2,b,30,Bonn,\n", o))
	refused(t, `line 2, column "y": "7" is not one of the training classes`, like("a.csv", training, "x,town,zip,y\n1,Ulm,10,7\n", o))
	refused(t, `has no column "town", which the training table has`, like("a.csv", training, "x,zip,y\n1,10,1\n", o))
	refused(t, `line 2, column "x": "one" is not a number`, like("a.csv", training, "x,town,zip,y\none,Ulm,10,1\n", o))
	expect(t, 2, []string{"2=5 label=1"}, like("a.svm", "-1 0:1\n1 2:1\n", "+1 2:5 7:1\n", Options{}))
}

func TestBadWeightsAreNamed(t *testing.T) {
	for w, want := range map[string]string{
		"-1": `line 3, column "w": the weight is -1`, "": `line 3, column "w": the weight is missing`,
		"much": `line 3, column "w": "much" is not a number`, "inf": `line 3, column "w": is infinite`, "0": "all weights are 0",
	} {
		refused(t, want, opening(Options{Weight: "w"}, saved(t, "a.csv", "x,w\n1,0\n2,"+w+"\n")))
	}
}

func TestScatteredGroupsAreRefused(t *testing.T) {
	var rows strings.Builder
	for i := range 3000 {
		fmt.Fprintf(&rows, "1 qid:%d 1:1\n", i/10)
	}
	for _, piece := range []int64{0, 4 << 10} {
		refused(t, `line 3001, column "qid": the group "5" is not contiguous`, opening(Options{pieceBytes: piece}, saved(t, "a.svm", rows.String()+"0 qid:5 1:1\n")))
	}
	dir := folder(t, map[string]string{"a.svm": "1 qid:1 1:1\n", "b.svm": "0 qid:1 1:2\n"})
	refused(t, `b.svm: line 1, column "qid": the group "1" is in `+filepath.Join(dir, "a.svm"), opening(Options{}, dir))
	refused(t, "row 2: the group 4 is not contiguous", func(*worker.Session) (*Table, error) {
		return Of(Memory{Columns: make([]Column, 1), Dense: []float32{1, 2, 3}, Group: []int32{4, 5, 4}})
	})
}

// Pieces are cut by counting quotes, so those after a bare one begin in the midst of rows.
func TestABareQuoteIsNamedBeforeWhatFollowsFromIt(t *testing.T) {
	content := "x,note\n1,a\n1,5\" disk\n" + strings.Repeat("2,\"a\n3,b\"\n", 2500)
	refused(t, "line 3", opening(Options{pieceBytes: 4 << 10}, saved(t, "a.csv", content)))
}

func TestPartitionsAreColumns(t *testing.T) {
	for name, content := range map[string]string{"part.csv": "x,y\n1,a\n", "part.jsonl": `{"x": 1, "y": "a"}`} {
		dir := folder(t, map[string]string{
			"run=1/zip=7/town=New%20York/" + name:                  content,
			"run=1/zip=07/town=__HIVE_DEFAULT_PARTITION__/" + name: strings.Replace(content, "a", "b", 1),
		}) + "/run=1"
		want := []string{"x=1 zip=07 town=NaN y=b", "x=1 zip=7 town=New York y=a"}
		for _, paths := range [][]string{{dir}, {dir + "/*/*/part.*"}, {dir + "/zip=07", dir + "/zip=7", dir + "/_SUCCESS"}} {
			expect(t, 2, want, opening(Options{Target: "y"}, paths...))
		}
	}
}

func TestJSONLines(t *testing.T) {
	var first strings.Builder
	var want []string
	for i := range 2500 {
		fmt.Fprintf(&first, `{"x": %d, "zip": "%d", "at": {"v": [NaN]}, "y": "0%d"}`+"\n", i+1, 10+i%3, i%2)
		want = append(want, fmt.Sprintf("x=%d zip=%d at.v[0]=NaN late=NaN y=0%d", i+1, 10+i%3, i%2))
	}
	dir := folder(t, map[string]string{"a.jsonl": first.String(), "b.ndjson": `{"late":5,"y":"01","at":{"v":[2]},"zip":null}`})
	expect(t, 3, append(want, "x=NaN zip=NaN at.v[0]=2 late=5 y=01"), opening(Options{Target: "y", pieceBytes: 8 << 10}, dir))
	refused(t, "line 3 is not JSON", opening(Options{}, saved(t, "a.jsonl", "{\"x\":1}\n\n{\"x\":\n")))
}

func TestSomeNamesAreEnough(t *testing.T) {
	path := saved(t, "a.txt", "1,2,3,0\n4,5,6,1\n")
	want := []string{"id=1 column_2=2 column_3=3 y=0", "id=4 column_2=5 column_3=6 y=1"}
	expect(t, 1, want, opening(Options{Names: []string{"id", "...", "y"}, Target: "y"}, path))
	refused(t, "has 4 columns, and --names has 1", opening(Options{Names: []string{"y"}}, path))
}

func TestNumbersStoredAsTextGetANote(t *testing.T) {
	notes := numbersAsText([]field{
		{Name: "zip", Verbatim: true, Categories: []string{"007", "12"}},
		{Name: "price", Verbatim: true, Categories: []string{"1", "2.50"}},
		{Name: "version", Verbatim: true, Categories: []string{"1.2", "1.2.3"}},
	})
	for _, price := range []string{"$4.99", "4,99", "5 €", "1,200"} {
		if numbersAsText([]field{{Verbatim: true, Categories: []string{"3", "n/a", "free", price}}}) == nil {
			t.Errorf("categories such as %s get no note", price)
		}
	}
	if len(notes) != 1 || !strings.Contains(notes[0], `"price" has categories such as "2.50"`) {
		t.Errorf("the notes are %q, want one about price", notes)
	}
}

func TestAJSONArrayAndAHeaderOfTwoRows(t *testing.T) {
	var objects, want []string
	for i := range 1500 {
		objects, want = append(objects, fmt.Sprintf("{\n\"x\": %d\n}", i+1)), append(want, fmt.Sprint("x=", i+1))
	}
	expect(t, 2, want, opening(Options{pieceBytes: 8 << 10}, saved(t, "a.json", "["+strings.Join(objects, ",\n")+"]")))
	for _, header := range []string{"a,b\nm,kg\n", "a,a\nx,y\n", "a,\nx,y\n"} {
		refused(t, "two rows: join line 2", opening(Options{}, saved(t, "a.csv", header+strings.Repeat("1.5,2\n", 30))))
	}
}
