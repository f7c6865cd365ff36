package promotion

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/evaluate"
	"github.com/gorun-ml/gorun/serving/signature"
)

// Of 100 rows the new version misses the first two, and the old one the last three.
func TestTheGate(t *testing.T) {
	fresh := evaluate.Scores{Metric: evaluate.Accuracy, Rows: slices.Repeat([]float64{1}, 100)}
	old := evaluate.Scores{Metric: evaluate.Accuracy, Rows: slices.Clone(fresh.Rows)}
	clear(fresh.Rows[:2])
	clear(old.Rows[97:])
	var rows []int
	for row := range 100 {
		rows = append(rows, row)
	}
	groups := []evaluate.Group{{Rows: rows}, {Name: "age=old", Rows: rows[:10]}, {Name: "age=young", Rows: rows[10:]}}
	for _, c := range []struct {
		gate Gate
		want string
	}{
		{Gate{MinAccuracy: new(0.98), Margin: 0.01, MinGroup: 11}, ""},
		{Gate{Margin: 0.011, MinGroup: 11}, "accuracy 0.98, against 0.97 of champion's version 4, is not better by the margin 0.011"},
		{Gate{MinAccuracy: new(0.99)}, "accuracy 0.98, against 0.97 of champion's version 4, misses --min-accuracy 0.99; other failing groups: 1"},
		{Gate{MinGroup: 10}, `in the 10 rows of "age=old", accuracy 0.8, against 1 of champion's version 4, is not better by the margin 0`},
		{Gate{GroupMargin: -0.2}, ""},
		{Gate{GroupMargin: -0.2, MinAccuracy: new(0.9)}, `in the 10 rows of "age=old", accuracy 0.8, against 1 of champion's version 4, misses --min-accuracy 0.9`},
		{Gate{MinAccuracy: new(0.99), MinGroup: 1000}, "accuracy 0.98, against 0.97 of champion's version 4, misses --min-accuracy 0.99"},
	} {
		m, err := c.gate.judge(fresh, &old, groups)
		if err != nil {
			t.Fatal(err)
		}
		got, r := "", Record{Alias: "champion", From: &Model{Version: 4}, To: Model{Version: 5}, Measured: m}
		if err := r.gateError(); err != nil {
			got = strings.TrimPrefix(err.Error(), "version 5 does not pass: ")
		}
		if got != c.want {
			t.Errorf("%+v: %q, want %q", c.gate, got, c.want)
		}
	}
}

// Whatever is changed in an envelope, only the statement that was signed is trusted.
func FuzzRecord(f *testing.F) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		f.Fatal(err)
	}
	r := Record{Alias: "champion", Number: 1, To: Model{Digest: digestOf(nil), Version: 1}}
	envelope, digest, err := r.seal(key)
	if err != nil {
		f.Fatal(err)
	}
	r.Number = 2
	unsigned, _, _ := r.seal(nil)
	_, signed, _ := strings.Cut(string(envelope), `"signatures"`)
	f.Add(envelope)
	f.Add(unsigned)
	f.Add([]byte(strings.Replace(string(unsigned), ":[]}", signed, 1)))
	f.Fuzz(func(t *testing.T, text []byte) {
		if e, err := parse(text, signature.Keys{&key.PublicKey}); err == nil && e.Trusted && e.Digest != digest {
			t.Errorf("%s is trusted", text)
		}
	})
}

func FuzzTags(f *testing.F) {
	f.Add("promotion.champion.12.0123456789abcdef")
	f.Add("promotion.a-b.1.0123456789abcdef.lost")
	f.Fuzz(func(t *testing.T, tag string) {
		for _, s := range slots([]string{tag}) {
			if got := s.tag(s.state); got != tag {
				t.Errorf("%q is read as %q", tag, got)
			}
		}
	})
}
