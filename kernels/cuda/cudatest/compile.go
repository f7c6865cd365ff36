package cudatest

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/gorun-ml/gorun/kernels/cuda/src"
)

// Build compiles the fake CUDA driver with the given C++ compiler, unless it is in the user's cache directory, and
// returns the library's path.
func Build(compiler string) (string, error) { return BuildWith(compiler) }

// BuildWith is like Build, but also compiles in the kernels of the given CUDA C files. They must be extern "C" and
// use only the language subset in driver/language.h.
func BuildWith(compiler string, own ...string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	source, err := registered(own)
	if err != nil {
		return "", err
	}
	cache = filepath.Join(cache, "gorun", "cudatest")
	common := filepath.Join(cache, digest())
	object, library := common+".o", fmt.Sprintf("%s-%.8x.so", common, sha256.Sum256(source))
	if _, err := os.Stat(library); err == nil {
		return library, nil
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp(cache, "build")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	if err := errors.Join(os.CopyFS(dir, files), os.CopyFS(dir, src.Files), os.WriteFile(filepath.Join(dir, "own.cu"), source, 0o644)); err != nil {
		return "", err
	}
	if _, err := os.Stat(object); err != nil {
		parts, _ := fs.Glob(files, "driver/*.cpp")
		if err := compile(compiler, dir, instrumented("kernels.cu", "kernels.o"), instrumented("driver/careless.cu", "careless.o"),
			append(parts, "kernels.o", "careless.o", "-r", "-nostdlib", "-o", "common.o")); err != nil {
			return "", err
		}
		if err := os.Rename(filepath.Join(dir, "common.o"), object); err != nil {
			return "", err
		}
	}
	if err := compile(compiler, dir, instrumented("own.cu", "own.o"), []string{object, "own.o", "-shared", "-o", "fake.so"}); err != nil {
		return "", err
	}
	return library, os.Rename(filepath.Join(dir, "fake.so"), library)
}

// instrumented returns the compiler arguments for kernel code, the only code whose memory accesses are checked (see
// race.cpp).
func instrumented(source, object string) []string {
	return []string{"-c", "-fsanitize=thread", "-o", object, "-x", "c++", source}
}

// compile runs the compiler in dir, once for each list of arguments.
func compile(compiler, dir string, runs ...[]string) error {
	// Disable FMA contraction. The kernels request separate rounding where it matters.
	how := []string{"-std=c++17", "-O2", "-ffp-contract=off", "-fPIC", "-pthread", "-fvisibility=hidden", "-I", "driver"}
	for _, what := range runs {
		command := exec.Command(compiler, slices.Concat(how, what)...)
		command.Dir = dir
		if out, err := command.CombinedOutput(); err != nil {
			return fmt.Errorf("compile the fake CUDA driver: %w\n%s", err, out)
		}
	}
	return nil
}

var kernelName = regexp.MustCompile(`__global__\s+void\s+(\w+)`)

// registered returns the contents of the files, each followed by code that registers its kernels with the driver.
func registered(paths []string) (source []byte, err error) {
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		source = fmt.Appendf(source, "#include \"language.h\"\n%s\n", text)
		for _, name := range kernelName.FindAllSubmatch(text, -1) {
			source = fmt.Appendf(source, "static fake::Kernel kernel_%[1]s(%[1]q, %[1]s);\n", name[1])
		}
	}
	return source, nil
}

func digest() string {
	h := sha256.New()
	h.Write([]byte(src.Digest()))
	names, _ := fs.Glob(files, "driver/*")
	for _, name := range names {
		text, _ := files.ReadFile(name)
		h.Write(text)
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}
