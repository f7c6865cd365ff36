package checkpoint

import (
	"os"
	"strings"
	"testing"
)

// An address of a store that gorun can't use would become a folder of that name.
func TestAnAddressIsNoFolder(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, address := range []string{"oss://bucket/run", "s3:/bucket/run", "file://data/run"} {
		if err := WriteModel(address, nil, nil); err == nil || !strings.Contains(err.Error(), address) {
			t.Errorf("%s: %v", address, err)
		}
		if a, err := Open(address, os.LookupEnv); err == nil {
			t.Errorf("%s is taken for the archive of %s", address, a.path(1))
		}
	}
	if left, err := os.ReadDir("."); err != nil || len(left) > 0 {
		t.Errorf("%v was written, %v", left, err)
	}
}
