package cuda

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestInstalledBLASIncludesPipPackages(t *testing.T) {
	for _, c := range []struct{ variable, value, library string }{
		{"VIRTUAL_ENV", "env[1]", "env[1]/lib/python3.11/site-packages/nvidia/cublas/lib/libcublas.so.12"},
		{"CONDA_PREFIX", "conda", "conda/lib/python3.13/site-packages/nvidia/cu13/lib/libcublas.so.13"},
		{"HOME", "me", "me/.local/lib64/python3.9/site-packages/nvidia/cublas/lib/libcublas.so.11"},
		{"PATH", "usr/local/bin/", "usr/local/lib/python3.12/dist-packages/nvidia/cublas/lib/libcublas.so.12"},
		{"PYTHONPATH", "target", "target/nvidia/cublas/lib/libcublas.so.12"},
	} {
		root := t.TempDir()
		want := filepath.Join(root, c.library)
		if err := firstError(os.MkdirAll(filepath.Dir(want), 0o755), os.WriteFile(want, nil, 0o644)); err != nil {
			t.Fatal(err)
		}
		t.Setenv(c.variable, root+"/"+c.value)
		if got := installedBLAS(); !slices.Contains(got, want) {
			t.Errorf("%s: found %q, want %s among them", c.variable, got, want)
		}
	}
}
