package export

import (
	"flag"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// Flag declares a flag that names the folder of a bundle. A name that no model can have, and a folder that
// holds something else, is refused when the command line is read, not when everything has been trained.
// The folder may be an address of an object store. It is the platform's place for the model, unless the flag is given.
func Flag(name, usage string) *string {
	places, _ := platform.OwnPlaces() // gorun refuses a job for what is wrong with them
	dir := &places.Model
	flag.Func(name, usage, func(text string) error {
		if *dir = text; text == "" {
			return nil
		}
		if err := bundle.CheckName(text); err != nil {
			return err
		}
		return bundle.CheckFolder(text)
	})
	return dir
}
