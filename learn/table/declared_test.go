package table

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/worker"
)

// keptFile saves one value of the column x as Parquet. format is its metadata, or empty for none.
func keptFile(t *testing.T, node parquet.Node, value any, format string) string {
	t.Helper()
	options := []parquet.WriterOption{parquet.NewSchema("rows", parquet.Group{"x": node})}
	if format != "" {
		options = append(options, parquet.KeyValueMetadata(text.FormatsKey, `{"x":`+format+`}`))
	}
	var file bytes.Buffer
	w := parquet.NewGenericWriter[any](&file, options...)
	if _, err := w.WriteRows([]parquet.Row{{parquet.ValueOf(value).Level(0, 0, 0)}}); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return saved(t, "kept.parquet", file.String())
}

func TestFormatsInMetadataHoldForAllFiles(t *testing.T) {
	number := func(format string) string { return keptFile(t, parquet.Leaf(parquet.FloatType), float32(60), format) }
	date := func(format string) string { return keptFile(t, parquet.Date(), int32(0), format) }
	word := func(s, format string) string { return keptFile(t, parquet.String(), s, format) }
	csv := func(cell string) string { return saved(t, "a.csv", "x\n"+cell+"\n") }
	const dollars, clock, dmy, mdy = `{"unit":"$"}`, `{"kind":"clock"}`, `{"kind":"date","date_order":"dmy"}`, `{"kind":"date","date_order":"mdy"}`
	for _, c := range []struct {
		want  string
		paths []string
	}{
		{"numbers from 60 to 60", []string{number("")}},
		{"numbers in $ from 60 to 60", []string{number(""), number(dollars), number("")}},
		{"times of day from 60 to 60", []string{number(""), number(clock)}},
		{"times of day from 60 to 120", []string{word("00:02", ""), number(clock)}},
		{"times of day from 60 to 120", []string{number(clock), word("00:02", "")}},
		{"dates (month/day/year) from 0 to 1", []string{csv("01/02/1970"), date(mdy)}},
		{"dates (month/day/year) from 0 to 0", []string{date(dmy), date(mdy), date("")}},
		{"dates (day/month/year) from 0 to 12", []string{csv("13/01/1970"), date(mdy)}},
		{"dates from 0 to 1", []string{csv("1970-01-02"), date("")}},
		{"times from 0 to 60", []string{date(""), csv("1970-01-01 00:01")}},
		{"1 categories", []string{word("5", dollars)}},
		{`column "x" is in $ here, and in € in other files`, []string{csv("5 €"), number(dollars)}},
		{`column "x" is in $ here, and in € in other files`, []string{number(dollars), number(`{"unit":"€"}`)}},
		{"may be a percentage or a fraction", []string{csv("0.5"), number(`{"unit":"%"}`)}},
		{"60 may be a percentage or a fraction", []string{csv("5%"), number("")}},
		{"60 may be a percentage or a fraction", []string{number(""), number(`{"unit":"%"}`)}},
		{"numbers in % from 5 to 60", []string{csv("5%"), number(`{"unit":"%"}`)}},
		{"times of day from 60 to 120", []string{keptFile(t, parquet.Time(parquet.Microsecond), int64(60e6), ""), csv("00:02")}},
		{"times of day from 60 to 60", []string{keptFile(t, parquet.Time(parquet.Millisecond), int32(60e3), "")}},
		{"numbers from 7 to 60", []string{csv("007"), number("")}},
		{"gorun.formats is damaged", []string{number("7")}},
		{`unknown format for column "x"`, []string{number(`{"unit":"\u001b[2J"}`)}},
		{`unknown format for column "x"`, []string{date(`{"kind":"date","date_order":"myd"}`)}},
	} {
		var got string
		if err := learntest.Try(t, 2, func(s *worker.Session) error {
			table, err := Open(s, Options{}, c.paths...)
			if err != nil || s.Rank() > 0 {
				return err
			}
			x := table.columns[0]
			got = fmt.Sprintf("%v from %v to %v", text.Format{Kind: text.Kind(x.Kind), Spelling: x.Spelling}, x.Min, x.Max)
			if x.Categories != nil {
				got = fmt.Sprintf("%d categories", len(x.Categories))
			}
			return nil
		}); err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

func TestValidationNeedsTheUnitOfPercentages(t *testing.T) {
	validating := func(cell, format string) func(*worker.Session) (*Table, error) {
		train, held := saved(t, "a.csv", "x\n"+cell+"\n"), keptFile(t, parquet.Leaf(parquet.FloatType), float32(0.5), format)
		return func(s *worker.Session) (*Table, error) {
			like, err := Open(s, Options{}, train)
			if err != nil {
				return nil, err
			}
			return Open(s, Options{Like: like}, held)
		}
	}
	expect(t, 1, []string{"x=0.5"}, validating("45%", `{"unit":"%"}`))
	refused(t, `column "x": 0.5 may be a percentage or a fraction`, validating("45%", ""))
	refused(t, "training's numbers have no unit", validating("0.45", `{"unit":"%"}`))
}
