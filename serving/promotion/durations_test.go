package promotion

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/evaluate"
)

// An error in seconds is smaller than any in milliseconds, so the gate must not compare the two.
func TestTheGateKeepsUnitsOfDurationsApart(t *testing.T) {
	s := newSite(t, true)
	promote := func(spellings map[string]bundle.Spelling) (warnings []string, err error) {
		s.pushPrepared(true, &bundle.Preprocessing{Columns: []string{"trip.took"}, Table: &bundle.Table{Target: "wait", Spellings: spellings}})
		q := s.request(len(s.digests))
		q.Test = &evaluate.Set{Test: "../../worker/data/parquet/testdata/arrow.parquet"}
		q.Warn = func(warning string) { warnings = append(warnings, warning) }
		_, err = Promote(t.Context(), q)
		return warnings, err
	}
	if warnings, err := promote(nil); err != nil || !strings.Contains(fmt.Sprint(warnings), `column "trip.took" has durations`) {
		t.Errorf("a model without units: %q, %v", warnings, err)
	}
	_, err := promote(map[string]bundle.Spelling{"wait": {Unit: "s"}})
	s.fails(err, "their errors can't be compared")
}
