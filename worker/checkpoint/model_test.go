package checkpoint

import (
	"os"
	"path/filepath"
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

func TestCheckModelPath(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{file, dir, filepath.Join(file, "model"), filepath.Join(dir, "new", "model"), "s3://bucket/model"} {
		if checked, written := CheckModelPath(path), WriteModel(path, sample(1), nil); (checked == nil) != (written == nil) {
			t.Errorf("%s: the check returns %v, and writing %v", path, checked, written)
		}
	}
}
