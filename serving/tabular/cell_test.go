package tabular_test

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/tabular"
)

func TestRequestsAreReadAsTrainingWas(t *testing.T) {
	r := tabular.For(&bundle.Preprocessing{Columns: []string{"day", "price", "rate", "x"}, Table: &bundle.Table{
		Kinds: map[string]string{"day": "date"}, Infinite: true,
		Spellings: map[string]bundle.Spelling{"day": {Order: "dmy"}, "price": {Decimal: ",", Grouped: true, Unit: "€"}, "rate": {Unit: "%"}},
	}}, []serving.Spec{{Name: "input", Type: serving.FP32, Shape: []int{serving.Open, 4}}})
	for request, want := range map[string]string{
		`["01/02/1970", "1.234 €", "12%", "\\N"]`: "[31 1234 12 NaN]",
		`["1970-02-01", 1.234, 0, "-inf"]`:        "[31 1.234 0 -3.4028235e+38]",
		`["01/13/1970", 1, 0, 1]`:                 "does not fit the column's date order",
		`[1386892800000, 1, 0, 1]`:                `date_format="iso"`,
		`[45322, 1, 0, 1]`:                        "serial date",
		`[null, "$1", 0, 1]`:                      "is in $, but the column is in €",
		`[null, "0.5", 0, 1]`:                     "has a decimal point",
		`[null, 1, 0.12, 1]`:                      "a percentage or a fraction",
		"01/02/1970;1.234 €;12%;#N/A\n":           "[31 1234 12 NaN]",
		"day;price;rate;x\n;;;1,5\n;;;1.234\n":    "both decimal commas and points",
	} {
		var rows *tabular.Rows
		var err error
		if request[0] == '[' {
			rows, err = r.Objects([]json.RawMessage{json.RawMessage(request)})
		} else {
			rows, _, err = r.CSV([]byte(request))
		}
		got := fmt.Sprint(err)
		if err == nil {
			var values []float32
			for cell := range slices.Chunk(rows.Input(0, rows.Len(), nil)[0].Data, 4) {
				values = append(values, math.Float32frombits(binary.LittleEndian.Uint32(cell)))
			}
			got = fmt.Sprint(values)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", request, got, want)
		}
	}
}

func TestPercentagesAreListedAsText(t *testing.T) {
	r := tabular.For(&bundle.Preprocessing{Columns: []string{"x", "rate"}, Table: &bundle.Table{Spellings: map[string]bundle.Spelling{"rate": {Unit: "%"}}}},
		[]serving.Spec{{Name: "input", Type: serving.FP32, Shape: []int{serving.Open, 2}}})
	if specs := r.Specs(); len(specs) != 2 || specs[0].Type != serving.FP32 || specs[1].Type != serving.BYTES {
		t.Errorf("the inputs are %v, want FP32 for x and BYTES for rate", specs)
	}
	half := numeric.Encode[float32](0.5)
	_, err := r.Tensors([]serving.Tensor{{Name: "x", Type: serving.FP32, Shape: []int{1}, Data: half}, {Name: "rate", Type: serving.FP32, Shape: []int{1}, Data: half}})
	if err == nil || !strings.Contains(err.Error(), "a percentage or a fraction") {
		t.Errorf("a tensor of numbers for rate: %v", err)
	}
}
