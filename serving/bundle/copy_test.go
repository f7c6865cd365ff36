package bundle

import (
	"maps"
	"testing"
)

func TestCopiedVersionEqualsWrittenVersion(t *testing.T) {
	second := doubled()
	second.Metrics = map[string]float64{"accuracy": 0.75}
	direct, copied, from := written(t), written(t), written(t)
	for _, dir := range []string{direct, from} {
		if _, err := Write(dir, second); err != nil {
			t.Fatal(err)
		}
	}
	for _, version := range []int{2, 1} { // the last is version 1 there, and 3 here
		if _, err := CopyVersion(copied, from, version); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Write(direct, doubled()); err != nil {
		t.Fatal(err)
	}
	want, err := Contents(direct)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := Contents(copied); err != nil || !maps.Equal(got, want) {
		t.Errorf("the copy has %v, %v\nwant %v", got, err, want)
	}
}
