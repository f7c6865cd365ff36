package modelarg

import (
	"debug/buildinfo"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/internal/formats/nearest"
	"github.com/gorun-ml/gorun/internal/formats/onnxmove"
	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/engine/onnxruntime"
)

// onnxRuntime is the name of the only external inference engine.
const onnxRuntime = "onnxruntime"

// An Engine is the value of --engine: empty for gorun's built-in engine, or onnxruntime[=FILE].
type Engine string

// AddFlag defines --engine.
func (c *Engine) AddFlag(f *pflag.FlagSet) {
	f.Var(c, "engine", "run models with `onnxruntime`[=FILE] instead of the built-in engine; FILE is its shared library")
}

// Set parses the value of --engine. It makes the path of the shared library absolute, because ranks run in other
// directories.
func (c *Engine) Set(text string) error {
	kind, library, named := strings.Cut(text, "=")
	if kind != onnxRuntime || named && library == "" {
		return errors.New("want onnxruntime or onnxruntime=FILE; omit the flag to use the built-in engine")
	}
	*c = Engine(text)
	if named {
		library, err := filepath.Abs(library)
		*c = Engine(kind + "=" + library)
		return err
	}
	return nil
}

// String implements pflag.Value.
func (c *Engine) String() string { return string(*c) }

// Type implements pflag.Value.
func (c *Engine) Type() string { return "engine" }

// Opener returns the function that loads a model into the selected inference engine. threads is the number of
// threads on which ONNX Runtime runs each batch.
func (c Engine) Opener(threads int) (engine.Opener, error) {
	if c == "" {
		return engine.Open, nil
	}
	_, library, named := strings.Cut(string(c), "=")
	if !onnxruntime.Supported {
		return nil, fmt.Errorf("--engine %s: %w", c, execDynamicBuild())
	}
	l, err := onnxruntime.Open(library, threads)
	switch {
	case err == nil:
		return l.Load, nil
	case named:
		return nil, fmt.Errorf("--engine: %w", err)
	}
	return nil, fmt.Errorf("--engine %s: %w: unpack a release of github.com/microsoft/onnxruntime "+
		"and pass its library: --engine onnxruntime=FILE", c, err)
}

// ConsumingOpener is like Opener, but the function may destroy the contents of the file. A large model then needs
// memory for its weights only once, even while it loads.
func (c Engine) ConsumingOpener(threads int) (engine.Opener, error) {
	if c == "" {
		return openConsuming, nil
	}
	return c.Opener(threads)
}

// largeModel is the size of a model file above which its garbage is worth a collection.
const largeModel = 8 << 20

func openConsuming(file []byte) (serving.Engine, error) {
	if len(file) < largeModel {
		return engine.Open(file)
	}
	ram.LimitGarbage(os.Getenv("GOGC"))
	defer ram.LimitGarbage(os.Getenv("GOGC"))
	defer runtime.KeepAlive(file) // so that loading reuses its own garbage, and not the file's pages, which are released
	m, err := onnxmove.Parse(file)
	if err != nil {
		return nil, err
	}
	if index, err := nearest.Read(m); err != nil {
		return nil, err
	} else if index != nil {
		return index.Engine(), nil
	}
	e, err := engine.Load(m)
	if err != nil {
		return nil, err
	}
	return e, nil
}

// execDynamicBuild replaces this process with the gorun-onnxruntime executable next to it, which can load shared
// libraries. This executable is statically linked so that it runs everywhere. execDynamicBuild returns only on
// failure.
func execDynamicBuild() error {
	self, err := cli.Executable()
	if err != nil {
		return err
	}
	other := self + "-" + onnxRuntime
	info, err := buildinfo.ReadFile(other)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("this gorun cannot load shared libraries, and %s does not exist; build it with make onnxruntime", other)
	}
	if err != nil {
		return err
	}
	if own, ok := debug.ReadBuildInfo(); ok && own.Main.Version != info.Main.Version {
		return fmt.Errorf("%s is version %s, but this gorun is %s; rebuild it with make onnxruntime", other, info.Main.Version, own.Main.Version)
	}
	return syscall.Exec(other, os.Args, os.Environ())
}
