package table

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/worker"
)

// described opens a table with the column x on two ranks, and says how x was read, or why it was refused.
func described(t *testing.T, o Options, cells []string) (about string) {
	t.Helper()
	path := saved(t, "a.tsv", "z\tx\n1\t"+strings.Join(cells, "\n1\t")+"\n")
	o.pieceBytes = 4 << 10
	if err := learntest.Try(t, 2, func(s *worker.Session) error {
		table, err := Open(s, o, path)
		if err != nil || s.Rank() > 0 {
			return err
		}
		c, ok := table.Target()
		if !ok {
			c = table.columns[len(table.columns)-1]
		}
		about = fmt.Sprintf("%s: %d categories, %d missing", c.Name, len(c.Categories), c.Missing)
		if c.Categories == nil {
			about = fmt.Sprintf("%s: %v from %s to %s, %d missing", c.Name, text.Format{Kind: text.Kind(c.Kind), Spelling: c.Spelling}, spell(c.Min), spell(c.Max), c.Missing)
		}
		return nil
	}); err != nil {
		return err.Error()
	}
	return about
}

// counted formats the numbers from 0 to n-1.
func counted(n int, format string) (cells []string) {
	for i := range n {
		cells = append(cells, fmt.Sprintf(format, i))
	}
	return cells
}

func TestTheOrderOfRowsDecidesNoType(t *testing.T) {
	testsize.Long(t)
	// block fills more rows than the first guess sees.
	block := func(cells ...string) []string { return slices.Repeat(cells, (BlockRows+76)/len(cells)) }
	for _, c := range []struct {
		o          Options
		head, tail []string
		want       string
	}{
		{head: block(`\N`, "<NA>", "#DIV/0!", "NULL"), tail: counted(100, "%d.5"), want: "x: numbers from 0.5 to 99.5, 1100 missing"},
		{head: block(`\N`, "NULL"), tail: block("NA", "DE"), want: "x: 2 categories, 1100 missing"},
		{head: block("unknown"), tail: counted(1200, "%d.5"), want: `"unknown" is not a number (1100 of 2300 rows`},
		{head: block("unknown"), tail: counted(100, "%d.5"), want: `"unknown" is not a number (1100 of 1200 rows`},
		{head: block("1", "2"), tail: block("3A", "3B"), want: "x: 4 categories, 0 missing"},
		{head: block("0"), tail: counted(50, "$%d.50"), want: "x: numbers in $ (1,234.5) from 0 to 49.5, 0 missing"},
		{head: block("$1"), tail: []string{"€1"}, want: "convert all values to one unit"},
		{head: block("512 MB"), tail: []string{"4 GB"}, want: "x: 2 categories, 0 missing"},
		{head: block("1.234"), tail: []string{"2.000,5"}, want: "x: numbers (1.234,5) from 1234 to 2000.5, 0 missing"},
		{head: block("946 €"), tail: []string{"1.310 €"}, want: "x: numbers in € (1.234,5) from 946 to 1310"},
		{head: block("1.310 €"), want: "x: numbers in € (1.234,5) from 1310 to 1310"},
		{head: block("1.310"), tail: []string{"946"}, want: "x: numbers (1.234,5) from 946 to 1310"},
		{head: block("1.310", "946"), tail: []string{"2000"}, want: "x: numbers from 1.31 to 2000"},
		{head: block("1.310", "946"), tail: []string{"0.125"}, want: "x: numbers from 0.125 to 946"},
		{head: block("1.310", "0"), want: "x: numbers from 0 to 1.31"},
		{head: block("$3.499", "$4"), want: "x: numbers in $ from 3.499 to 4"},
		{head: block("01/02/1970"), tail: []string{"13/01/1970"}, want: "x: dates (day/month/year) from 12 to 31, 0 missing"},
		{head: block("01/02/1970"), tail: []string{"01/13/1970"}, want: "x: dates (month/day/year) from 1 to 12, 0 missing"},
		{head: block("01/02/1970"), tail: []string{"03/02/1970"}, want: "or pass --date-order"},
		{o: Options{DateOrder: "mdy"}, head: block("01/02/1970"), want: "x: dates (month/day/year) from 1 to 1, 0 missing"},
		{head: block("1970-01-02"), tail: []string{"1970-01-01 00:01"}, want: "x: times from 60 to 86400, 0 missing"},
		{head: block("0:01", "1:00 PM"), want: "x: times of day from 60 to 46800, 0 missing"},
		{head: block("19700102", "19700103"), want: "x: dates from 1 to 2, 0 missing"},
		{head: block("19700102"), tail: []string{"7"}, want: "x: numbers from 7 to 19700102, 0 missing"},
		{o: Options{Infinite: true}, head: block("1"), tail: []string{"inf"}, want: "x: numbers from 1 to " + spell(math.MaxFloat32)},
		{o: Options{Target: "x", Infinite: true}, head: block("1"), tail: []string{"inf"}, want: "is infinite"},
		{o: Options{Target: "x"}, head: block("100000001", "100000002"), tail: []string{"100000003.0"}, want: "x: 3 categories, 0 missing"},
		{o: Options{Target: "x"}, head: block("100000000"), tail: counted(40, "1000000%02d"), want: "x: numbers from 100000000 to 100000040"},
		{o: Options{Target: "x"}, head: block("10%", "20%"), want: "x: 2 categories, 0 missing"},
		{o: Options{Target: "x"}, head: block("$1"), tail: counted(40, "$%d"), want: "x: numbers in $ from 0 to 39"},
		{o: Options{Target: "x", SkipMissingTarget: true}, head: block("none", ""), tail: []string{"mild"}, want: "x: 2 categories, 0 missing"},
		{head: block("90210", "10001"), tail: []string{"02134", "2134", "n/a"}, want: "x: 4 categories, 1 missing"},
		{head: block("10", "11", "12", "01"), want: "x: 4 categories, 0 missing"},
		{head: block("012"), tail: []string{"007.5"}, want: "x: numbers from 7.5 to 12"},
		{head: block("12", "05"), tail: []string{"-3"}, want: "x: numbers from -3 to 12"},
		{o: Options{Target: "x"}, head: block("90210"), tail: counted(40, "%05d"), want: "x: 41 categories, 0 missing"},
		{o: Options{Target: "x"}, head: counted(100, "%03d"), want: "pass --task numbers"},
		{o: Options{Target: "x", Task: Numbers}, head: counted(100, "%03d"), want: "x: numbers from 0 to 99"},
		{head: block("Jan-70"), tail: []string{"Feb-70"}, want: "x: dates from 0 to 31"},
		{head: block("2024-01-31"), tail: []string{"45322"}, want: "serial date"},
		{head: block("", "NA"), want: "z: numbers from 1 to 1"},
		{o: Options{Columns: []string{"x", "z"}}, head: block(""), want: `no value in any of the 1100 rows of column "x"`},
	} {
		for _, cells := range [][]string{slices.Concat(c.head, c.tail), slices.Concat(c.tail, c.head)} {
			if got := described(t, c.o, cells); !strings.Contains(got, c.want) {
				t.Errorf("%q … %q: %s, want %s", cells[0], cells[len(cells)-1], got, c.want)
			}
		}
	}
}

func TestSkippedRowsLeaveNoTrace(t *testing.T) {
	path := saved(t, "a.csv", "q,x,town,y\na,oops,Rye,\nb,1,Ely,1\nb,2,Wye,NA\nb,3,Ely,2\nc,4,Ely,\nd,5,Ely,3\n")
	expect(t, 2, []string{"x=1 town=Ely y=1", "x=3 town=Ely y=2", "x=5 town=Ely y=3 group=1"}, func(s *worker.Session) (*Table, error) {
		table, err := Open(s, Options{Target: "y", Group: "q", SkipMissingTarget: true}, path)
		if err != nil {
			return nil, err
		}
		if _, rows := table.Omitted(); rows != 3 || table.Groups() != 2 || len(table.columns[1].Categories) != 1 {
			t.Errorf("%d rows skipped, %d groups and the towns %q; want 3, 2 and Ely", rows, table.Groups(), table.columns[1].Categories)
		}
		return table, nil
	})
	refused(t, `"ten" is not a number`, opening(Options{Target: "y", SkipMissingTarget: true}, saved(t, "a.csv", "x,y\n1,1.5\n2,ten\n3,2.5\n")))
}

func TestValidationIsReadAsTrainingWas(t *testing.T) {
	validating := func(train, held string) func(*worker.Session) (*Table, error) {
		path := saved(t, "a.csv", train)
		return func(s *worker.Session) (*Table, error) {
			like, err := Open(s, Options{}, path)
			if err != nil {
				return nil, err
			}
			return Open(s, Options{Like: like}, held)
		}
	}
	expect(t, 1, []string{"day=31 price=1234"}, validating("day;price\n13/01/1970;1.000,50 €\n", saved(t, "b.csv", "day;price\n01/02/1970;1.234 €\n")))
	refused(t, "is in $", validating("price\n1 €\n", saved(t, "b.csv", "price\n$1\n")))
	expect(t, 1, []string{"time=11574.074", "time=NaN", "time=-1", "time=376200"}, validating("time\n1970-01-13\n", "../../worker/data/parquet/testdata/int96.parquet"))
}

// Checkpoints keep a table under a digest of this text.
func TestOptionsKeepTheirReleasedKey(t *testing.T) {
	const want = `table.Options{Target:"y", Weight:"", Group:"", Task:1, Columns:[]string(nil), Ignore:[]string{"id"}, Categories:[]string(nil), ` +
		`Naming:"", Like:(*table.Table)(nil), Encoding:"", Comma:59, Names:[]string(nil), pieceBytes:0}`
	o := optionsKey{Target: "y", Task: Classes, Ignore: []string{"id"}, Comma: ';', Infinite: true}
	if got := fmt.Sprintf("%#v", o); got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
	o.DateOrder = "dmy"
	if fmt.Sprintf("%#v", o) == want {
		t.Error("the date order is not a part of the key")
	}
}

func TestJSONKeepsItsNumbersAndDates(t *testing.T) {
	path := saved(t, "a.jsonl", `{"x": 1.234, "z": "0,5", "day": "2 Jan 1970"}`+"\n"+`{"x": 2, "z": 1, "day": "03-Jan-70"}`)
	expect(t, 1, []string{"x=1.234 z=0.5 day=1", "x=2 z=1 day=2"}, opening(Options{}, path))
	path = saved(t, "a.jsonl", `{"at": "19:00:00", "score": "10:15", "code": "Jan-24"}`)
	expect(t, 1, []string{"at=68400 score=10:15 code=Jan-24"}, opening(Options{}, path))
	refused(t, `"soon" is not a date`, opening(Options{}, saved(t, "a.jsonl", `{"day": "soon"}`+strings.Repeat("\n"+`{"day": "2024-01-31"}`, 3))))
}

func TestLeadingZerosKeepTheirSpelling(t *testing.T) {
	path := saved(t, "a.csv", "code,zip\n00454,02134\n1018,90210\n")
	expect(t, 2, []string{"code=00454 zip=02134", "code=1018 zip=90210"}, opening(Options{Target: "zip"}, path))
}
