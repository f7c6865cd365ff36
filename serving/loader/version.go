package loader

import (
	"fmt"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/signature"
)

// Load verifies a bundle and loads one version, or the newest if number is 0. The caller must either put the
// version into the repository or close its queue. Load may be called while Watch runs.
func (l *Loader) Load(dir string, number int) (*repository.Version, error) {
	contents, err := signature.Verify(dir, l.Keys())
	if err != nil {
		return nil, err
	}
	if number == 0 {
		for name := range contents {
			number = max(number, bundle.VersionOf(name))
		}
	}
	sum := contents[bundle.ModelFile(number)]
	if sum == "" {
		return nil, fmt.Errorf("bundle %s has no version %d", dir, number)
	}
	return l.open(&trackedBundle{dir: dir, name: bundle.Name(dir)}, number, sum)
}

func (l *Loader) put(k *trackedBundle, number int, sum string) error {
	v, err := l.open(k, number, sum)
	if err != nil {
		return err
	}
	if v.Data.Changed = changedColumns(v, l.Models.List()); v.Data.Changed != "" {
		l.Say(fmt.Sprintf("warning: %s: %s: clients that send rows without column names must change", k.name, v.Data.Changed))
	}
	l.Models.Put(v)
	return nil
}
