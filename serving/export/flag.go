package export

import (
	"flag"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/worker/nn"
)

// Flag declares a flag that names the folder of a bundle. A name that no model can have, and a folder that
// holds something else, is refused when the command line is read, not when everything has been trained.
// The folder may be an address of an object store. It is the platform's place for the model, unless the flag is given.
//
// If the flag names a folder and worker.State.CheckOutput is nil, the job checks that folder before its first
// step, and warns if State.Model can't be exported.
func Flag(name, usage string) *string {
	places, _ := platform.OwnPlaces() // gorun refuses a job for what is wrong with them
	f := &folderFlag{places.Model}
	flag.Var(f, name, usage)
	return &f.dir
}

// folderFlag is the value of a Flag.
type folderFlag struct{ dir string }

// String returns nothing, so that the usage shows no default.
func (*folderFlag) String() string { return "" }

// Set checks the folder.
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

// OutputChecks returns the checks of the folder and of a worker.Model, or nil if the flag names no folder.
// Package worker looks for this method among the flags, because neither package imports the other.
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
