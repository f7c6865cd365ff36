package clothes

import (
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

func TestFashionMNIST(t *testing.T) {
	testsize.Long(t)
	cache := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", cache)
	t.Setenv("HOME", cache)
	if _, err := installed(); err != nil {
		if !strings.Contains(err.Error(), "apt-get install dataset-fashion-mnist") {
			t.Errorf("%v, want what to do", err)
		}
		t.Skip(err)
	}
	for _, where := range []string{"packed", "kept"} {
		train, test, err := Files{}.Load()
		if err != nil || train.Len() != 60000 || test.Len() != 10000 || train.Pixels() != 784 {
			t.Fatalf("%s: %d and %d images: %v", where, train.Len(), test.Len(), err)
		}
		image, label := make([]float32, 784), make([]float32, Classes)
		counts := make([]int, Classes)
		for i := range test.Len() {
			if err := test.Row(i, image, label); err != nil {
				t.Fatal(err)
			}
			counts[slices.Index(label, 1)]++
		}
		for class, n := range counts {
			if n != 1000 {
				t.Errorf("%d images of %s, want 1000", n, Names[class])
			}
		}
	}
}
