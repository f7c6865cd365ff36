package kept

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/bundle"
)

func TestLabelsAreReadAsTargetsWere(t *testing.T) {
	euros := task{Spelling: bundle.Spelling{Decimal: ",", Grouped: true, Unit: "€"}}
	for label, want := range map[string]string{
		"1.200,50 €": "1200.5 <nil>", "0.1": "0.1 <nil>", "1.200": "is ambiguous", "$5": "is in $", "NULL": "is not a number",
	} {
		if got := fmt.Sprint(euros.number(label)); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", label, got, want)
		}
	}
}
