package rows

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving"
)

// Texts have any length, which their rows say; one tensor has rows of one length.
func TestRowsOfAnyLength(t *testing.T) {
	ids := []serving.Spec{{Name: "ids", Type: serving.UINT8, Shape: []int{serving.Open, serving.Open}}}
	pairs := []serving.Spec{{Name: "x", Type: serving.UINT8, Shape: []int{serving.Open, serving.Open, 2}}}
	words := []serving.Spec{{Name: "words", Type: serving.BYTES, Shape: []int{serving.Open, serving.Open}}}
	for _, x := range []struct {
		specs []serving.Spec
		rows  []string
		shape []int
		why   string
	}{
		{ids, []string{"[1, 2, 3]", "[4, 5, 6]"}, []int{2, 3}, ""},
		{ids, []string{"[7]"}, []int{1, 1}, ""},
		{pairs, []string{"[[1,2],[3,4],[5,6]]"}, []int{1, 3, 2}, ""},
		{words, []string{`["a,[", "b\",]"]`}, []int{1, 2}, ""},
		{ids, []string{"[1, 2]", "[4, 5, 6]"}, nil, "row 1: ids: a row of shape [3] after others of [2]"},
		{ids, []string{"7"}, nil, "want an array: each row needs its own brackets"},
		{ids, []string{"[]"}, nil, "a row of shape [0], the model takes [-1]"},
		{pairs, []string{"[1, 2]"}, nil, "a row of shape [2], the model takes [-1 2]"},
		{[]serving.Spec{{Name: "k", Type: serving.UINT8}}, []string{"1"}, nil, "has no rows"},
	} {
		raw := make([]json.RawMessage, len(x.rows))
		for i, row := range x.rows {
			raw[i] = json.RawMessage(row)
		}
		got, err := Parse(raw, x.specs)
		switch {
		case x.why != "" && (err == nil || !strings.Contains(err.Error(), x.why)):
			t.Errorf("%q: %v, want %q", x.rows, err, x.why)
		case x.why == "" && (err != nil || !slices.Equal(got[0].Shape, x.shape) || x.specs[0].Check(&got[0]) != nil):
			t.Errorf("%q: %v of shape %v, want %v", x.rows, err, got, x.shape)
		}
	}
	if _, err := ParseCSV([]byte("1,2"), ids); err == nil || !strings.Contains(err.Error(), "send JSON") {
		t.Errorf("lines of numbers: %v", err)
	}
}
