package rows

import (
	"bytes"
	"testing"

	"github.com/gorun-ml/gorun/serving"
)

// TestParsesWhatFilesBeginWith has the same rows as programs and curl send them.
func TestParsesWhatFilesBeginWith(t *testing.T) {
	specs := []serving.Spec{{Name: "x", Type: serving.UINT8, Shape: []int{serving.Open, 2}}}
	for _, text := range []string{"1,2\n3,4\n", "\ufeff1,2\r\n3,4\r\n\r\n", "\"1\",\"2\"\n3, 4", "\xff\xfe1\x00,\x002\x00\n\x003\x00,\x004\x00"} {
		if in, err := ParseCSV([]byte(text), specs); err != nil || !bytes.Equal(in[0].Data, []byte{1, 2, 3, 4}) || in[0].Shape[0] != 2 {
			t.Errorf("%q: %v (%v)", text, in, err)
		}
	}
}

func TestCSVWritesNonFiniteHalves(t *testing.T) {
	y := serving.Tensor{Type: serving.FP16, Shape: []int{1, 3}, Data: []byte{0, 0x3c, 0, 0x7e, 0, 0xfc}}
	if got, err := AppendCSV(nil, []serving.Tensor{y}, 0); err != nil || string(got) != "1,NaN,-Inf\n" {
		t.Errorf("%q, %v, want 1,NaN,-Inf", got, err)
	}
}
