package cuda

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// installedBLAS returns the cuBLAS libraries to try, in order: those that the dynamic loader finds, and then those
// that pip has installed, for example with PyTorch. It finds the latter without starting Python.
func installedBLAS() []string {
	libraries := []string{"libcublas.so.13", "libcublas.so.12", "libcublas.so.11"}
	prefixes := []string{os.Getenv("VIRTUAL_ENV"), os.Getenv("CONDA_PREFIX"), filepath.Join(os.Getenv("HOME"), ".local")}
	for _, bin := range filepath.SplitList(os.Getenv("PATH")) {
		prefixes = append(prefixes, filepath.Join(bin, ".."))
	}
	sites := append(filepath.SplitList(os.Getenv("PYTHONPATH")), globEach(prefixes, "lib*/python3*/*-packages")...)
	return append(libraries, globEach(sites, "nvidia/*/lib/libcublas.so.1[1-3]")...)
}

// globEach returns the paths under dirs that match pattern. It skips relative directories, so that no code is loaded
// from wherever a job happens to start.
func globEach(dirs []string, pattern string) (paths []string) {
	for i, dir := range dirs {
		if !filepath.IsAbs(dir) || slices.Contains(dirs[:i], dir) {
			continue
		}
		matches, _ := fs.Glob(os.DirFS(dir), pattern) // the pattern is valid
		for _, match := range matches {
			paths = append(paths, filepath.Join(dir, match))
		}
	}
	return paths
}
