package launcher

import (
	"context"
	"errors"
	"os"
	"runtime"

	"github.com/gorun-ml/gorun/launcher/internal/build"
	"github.com/gorun-ml/gorun/launcher/internal/jobfiles"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/machine"
)

// Prebuild compiles o.Program once for use by many jobs, and returns an error if it can't be run. Those jobs should
// use the returned program, which is valid until remove is called.
func Prebuild(o Options, signals <-chan os.Signal) (program string, remove func(), err error) {
	folder, remove, err := jobfiles.NewDir("sweep")
	if err != nil {
		return "", nil, refuse("cannot create a directory for the program: %v%s", err, jobfiles.DirAdvice(err))
	}
	b, err := (&launch{Options: o}).build(folder, signals)
	if s, stopped := errors.AsType[errSignalled](err); stopped {
		err = &Refusal{Status: 128 + int(s.signal), Text: s.Error()}
	}
	if err != nil {
		remove()
		return "", nil, err
	}
	if b.Source {
		return b.Path, remove, nil
	}
	return o.Program, remove, nil
}

// build resolves and compiles the program. A signal cancels it.
func (l *launch) build(folder string, signals <-chan os.Signal) (build.Binary, error) {
	command := build.Command{Program: l.Program, Args: l.Args, Module: l.Module}
	python, err := command.Interpret(l.Environ)
	l.Program, l.Args, l.Module = command.Program, command.Args, command.Module
	if python != "" || err != nil {
		return build.Binary{Path: python}, err
	}
	ctx, done := untilSignal(signals)
	ctx = l.manner().Logger(l.Stderr).WithContext(ctx)
	var to *journal.Sink
	if !l.Quiet {
		to = journal.NewSink(l.Stderr)
		to.Terminal = to.Terminal && !l.style().ForMachines()
	}
	gpu := build.ForGPU(l.device(), runtime.GOOS, runtime.GOARCH, machine.HasDriver(l.Environ))
	b, err := build.Program(ctx, l.Program, folder, gpu, to)
	if stopped := done(); stopped != nil {
		err = stopped
	}
	return b, err
}

// IsPython reports whether program is a Python script or interpreter.
func IsPython(program string) bool { return build.IsPython(program) }

// warm reports whether the job restarts from warm processes if its ranks can only restart together.
func (o *Options) warm() bool { return o.Spares > 0 && (o.Module || IsPython(o.Program)) }

// ProgramDigest returns a digest that changes whenever the program does, or "" if the program can't be read. For Go
// source, it covers all imported packages.
func ProgramDigest(ctx context.Context, program string, args []string) string {
	return build.Digest(ctx, program, args)
}

// Portable cross-compiles programs for Linux. It disables cgo and trims local paths, so that builds are
// reproducible.
type Portable struct {
	Architecture string   // as GOARCH
	Folder       string   // output directory
	Progress     *os.File // receives the progress of a long build
}

// Program returns the executable that a job would run for program. Go source is compiled, with GPU support if gpu
// is set.
func (p Portable) Program(ctx context.Context, program string, gpu bool) (file string, err error) {
	return build.Portable(p).Program(ctx, program, gpu)
}

// Gorun builds the gorun command at the version that the program's module requires.
func (p Portable) Gorun(ctx context.Context, program string) (file string, err error) {
	return build.Portable(p).Gorun(ctx, program)
}
