package predict

import (
	"encoding/binary"
	"math"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
)

func TestAnswersOfAClassifier(t *testing.T) {
	specs := []serving.Spec{{Name: "y", Type: serving.FP32, Shape: []int{serving.Open, 3}}}
	for _, x := range []struct {
		what    string
		numbers []float32
		want    string
	}{
		{"logits", []float32{0, float32(math.Log(3)), 0, 200, 0, -100}, "dog,0.6,0.2,0.6,0.2\n'=cat,1,1,0,0\n"},
		{"probabilities", []float32{0.25, 0.25, 0.5, 0, 1, 0}, "\"a, b\",0.5,0.25,0.25,0.5\ndog,1,0,1,0\n"},
	} {
		a, err := newAnswers([]string{Label, Probability, Probabilities}, []string{"=cat", "dog", "a, b"}, specs)
		if err != nil {
			t.Fatal(err)
		}
		out := serving.Tensor{Name: "y", Type: serving.FP32, Shape: []int{2, 3}, Data: numeric.Encode(x.numbers...)}
		e := csvOutput{specs: a.specs(specs)}
		got := e.head(2)
		made, err := a.make([]serving.Tensor{out})
		if err != nil {
			t.Fatal(err)
		}
		for i := range 2 {
			if got, err = e.appendRow(got, made, i); err != nil {
				t.Fatal(err)
			}
		}
		if want := "label,probability,probability.=cat,probability.dog,\"probability.a, b\"\n" + x.want; string(got) != want {
			t.Errorf("%s:\n%s\nwant\n%s", x.what, got, want)
		}
	}
	for _, bad := range [][]string{{"labels"}, {Label}} {
		if _, err := newAnswers(bad, nil, []serving.Spec{{Name: "y", Type: serving.FP32, Shape: []int{serving.Open}}}); err == nil || !strings.Contains(err.Error(), bad[0]) {
			t.Errorf("%v: %v", bad, err)
		}
	}
}

// A whole number beside the scores may be anything: a length, for one.
func TestOtherNumbersAreNoLabels(t *testing.T) {
	a, err := newAnswers([]string{Label}, nil, []serving.Spec{{Name: "length", Type: serving.INT64, Shape: []int{serving.Open}}, {Name: "scores", Type: serving.FP32, Shape: []int{serving.Open, 3}}})
	if err != nil || a.decoder.Label >= 0 || a.decoder.Scores != 1 {
		t.Errorf("%+v, %v", a, err)
	}
}

// A classifier that names the class itself may choose otherwise than by the largest number: k-means has
// distances.
func TestTheModelsOwnLabelCounts(t *testing.T) {
	specs := []serving.Spec{{Name: "label", Type: serving.INT64, Shape: []int{serving.Open}}, {Name: "scores", Type: serving.FP32, Shape: []int{serving.Open, 3}}}
	numbers := func(values ...float32) serving.Tensor {
		out := serving.Tensor{Name: "scores", Type: serving.FP32, Shape: []int{len(values) / 3, 3}, Data: numeric.Encode(values...)}
		return out
	}
	said := func(classes ...uint64) serving.Tensor {
		out := serving.Tensor{Name: "label", Type: serving.INT64, Shape: []int{len(classes)}}
		for _, v := range classes {
			out.Data = binary.LittleEndian.AppendUint64(out.Data, v)
		}
		return out
	}
	for _, c := range []struct {
		list, labels []string
		scores       []float32
		want, why    string
	}{
		{[]string{Label}, nil, []float32{2.3, 1.4, 2.6, 0.1, 3, 4}, "1\n0\n", ""},
		{[]string{Label}, []string{"a", "b", "c"}, []float32{2.3, 1.4, 2.6, 0.1, 3, 4}, "b\na\n", ""},
		{[]string{Label, Probability}, nil, []float32{0.5, 0.25, 0.25, 1, 0, 0}, "1,0.25\n0,1\n", ""},
		{[]string{Label, Probability}, nil, []float32{2.3, 1.4, 2.6, 0.1, 3, 4}, "", "the values of scores are not probabilities: request output or label"},
		{[]string{Label, Probability}, []string{"0", "7", "8"}, []float32{0.5, 0.25, 0.25, 1, 0, 0}, "7,0.25\n0,1\n", ""},
	} {
		a, err := newAnswers(c.list, c.labels, specs)
		if err != nil {
			t.Fatal(err)
		}
		made, err := a.make([]serving.Tensor{said(1, 0), numbers(c.scores...)})
		if c.why != "" {
			if err == nil || err.Error() != c.why {
				t.Errorf("%v of %v: %v, want %s", c.list, c.scores, err, c.why)
			}
			continue
		}
		var got []byte
		for i := 0; i < 2 && err == nil; i++ {
			got, err = csvOutput{specs: a.specs(specs)}.appendRow(got, made, i)
		}
		if err != nil || string(got) != c.want {
			t.Errorf("%v of %v: %q, %v; want %q", c.list, c.scores, got, err, c.want)
		}
	}
}
