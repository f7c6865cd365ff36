package cuda

import (
	_ "embed"
	"regexp"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/kernels/cuda/src"
)

//go:embed kernels.ptx
var committed string

// Kernels load four numbers at once from memory of the block.
func TestSharedMemoryIsAligned(t *testing.T) {
	arrays := regexp.MustCompile(`\.shared \.align (\d+) .*`).FindAllStringSubmatch(committed, -1)
	if len(arrays) == 0 {
		t.Fatal("no memory of a block was found")
	}
	for _, a := range arrays {
		if a[1] != "16" {
			t.Errorf("want an alignment of 16 bytes: %s", a[0])
		}
	}
}

// The PTX is that of the kernels as they are written.
func TestPTXIsCurrent(t *testing.T) {
	if made, _, _ := strings.Cut(committed, "\n"); !strings.HasSuffix(made, " "+src.Digest()) {
		t.Fatalf("kernels.ptx is not of src/*.cu as they are: run kernels/cuda/generate\n%s\nwant %s", made, src.Digest())
	}
}
