package baseline

import (
	"encoding/binary"
	"math"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving"
)

func column(of func(i int) float32) []serving.Tensor {
	t := serving.Tensor{Name: "input", Type: serving.FP32, Shape: []int{200, 1}}
	for i := range 200 {
		t.Data = binary.LittleEndian.AppendUint32(t.Data, math.Float32bits(of(i)))
	}
	return []serving.Tensor{t}
}

func TestNumbersInAnotherUnitAreStrange(t *testing.T) {
	var seen collection
	seen.add(column(func(i int) float32 { return float32(i) }))
	before := seen.describe()
	for what, x := range map[string]struct {
		of      func(i int) float32
		strange bool
	}{
		"the same":           {func(i int) float32 { return float32(i) }, false},
		"some years later":   {func(i int) float32 { return 3 * float32(i+50) }, false},
		"scaled":             {func(i int) float32 { return float32(i) / 255 }, true},
		"in a smaller unit":  {func(i int) float32 { return 1000 * float32(i) }, true},
		"all of one request": {func(int) float32 { return 7 }, false},
	} {
		if got := Strange(before, column(x.of)); (got != "") != x.strange || x.strange && !strings.HasPrefix(got, "input has values from 0 to ") {
			t.Errorf("%s: %q", what, got)
		}
	}
}

// A server looks at the first rows that it is asked for, and says once what is strange.
func TestFirstRequests(t *testing.T) {
	var seen collection
	seen.add(column(func(i int) float32 { return float32(i) }))
	before := seen.describe()
	for _, scale := range []float32{1, 1000} {
		var said []string
		first := NewFirst(before, func(why string) { said = append(said, why) })
		all := column(func(i int) float32 { return scale * float32(i) })[0]
		for i := range minValues - 1 {
			first.See([]serving.Tensor{all.Part(i, i+1)})
		}
		if len(said) > 0 {
			t.Errorf("said after %d rows: %q", minValues-1, said)
		}
		for range 3 {
			first.See([]serving.Tensor{all, {Name: "of no rows", Type: serving.FP32, Data: make([]byte, 4)}})
		}
		if want := int(min(scale-1, 1)); len(said) != want {
			t.Errorf("numbers that are %v times as large: said %q", scale, said)
		}
	}
}
