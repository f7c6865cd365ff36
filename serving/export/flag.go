package export

import (
	"flag"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/worker/nn"
)

// Flag defines a command-line flag that says where to save the bundle, as a directory or an object store URL. It
// defaults to the model output location of the training platform, such as SageMaker. An invalid model name, or a
// directory that holds something other than a bundle, is rejected when flags are parsed rather than after training.
//
// If the flag names a directory, the job checks that it is writable before the first training step, and warns if
// worker.State.Model can't be exported. Setting worker.State.CheckOutput replaces these checks.
func Flag(name, usage string) *string {
	places, _ := platform.OwnPlaces() // gorun has already rejected the job if these are invalid
	f := &folderFlag{places.Model}
	flag.Var(f, name, usage)
	return &f.dir
}

// folderFlag is the flag.Value behind [Flag]. It holds the bundle's directory or object store URL.
type folderFlag struct{ dir string }

// String returns "", so that the usage message shows no default.
func (*folderFlag) String() string { return "" }

// Set stores and validates the directory.
func (f *folderFlag) Set(text string) error {
	f.dir = text
	if text == "" {
		return nil
	}
	if err := bundle.CheckName(text); err != nil {
		return err
	}
	return bundle.CheckFolder(text)
}

// OutputChecks returns two checks to run before training. The first checks that the bundle directory is writable.
// The second checks that model, a worker.Model, can be exported. Both are nil if the flag is empty. Neither this
// package nor package worker imports the other, so worker finds the checks by looking for a command-line flag whose
// value has this method.
func (f *folderFlag) OutputChecks(model any) (folder, network func() error) {
	if f.dir == "" {
		return nil, nil
	}
	var t Trained
	switch m := model.(type) {
	case Source:
		t.Net = m
	case interface{ Layers() (nn.Net, bool) }:
		if net, ok := m.Layers(); ok {
			t.Net = net
		}
	}
	return Check(f.dir, Trained{}), t.checkNetwork
}
