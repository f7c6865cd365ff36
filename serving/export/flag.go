package export

import (
	"flag"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/worker/nn"
)

// Flag defines a flag for a bundle's directory or object store URL. It defaults to the platform's model output
// location. An invalid model name, or a directory that holds something other than a bundle, is rejected when flags
// are parsed rather than after training.
//
// If the flag names a directory and worker.State.CheckOutput is nil, the job checks that directory before its first
// step, and warns if State.Model can't be exported.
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

// OutputChecks returns two checks to run before training: that the bundle directory is writable, and that model, a
// worker.Model, can be exported. Both are nil if the flag is empty. Package worker looks for this method among the
// flags, because neither package imports the other.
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
