package loader

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/text/bom"
	"github.com/gorun-ml/gorun/serving/repository"
)

// A split is the state of the traffic-split file, which distributes requests that name no version among a model's
// versions.
type split struct {
	path    string
	text    string          // the contents in effect
	models  map[string]bool // the models that text names
	why     string          // why the current contents could not be applied; empty if they were
	awaited string          // the last message about versions that are named but missing
}

// Share sets how a model's requests are split among its versions, from a line of the form MODEL=VERSION:WEIGHT,…
// The model's bundle must have been passed to [Loader.Add]. A version that is not loaded yet is allowed, but causes
// a warning through l.Say.
func (l *Loader) Share(line string) error {
	model, shares, err := repository.ParseSplit(line)
	if err != nil {
		return err
	}
	if !l.knows(model) {
		return fmt.Errorf("model %s: %w", model, repository.ErrUnknown)
	}
	if err := l.Models.Split(model, shares...); err != nil {
		return err
	}
	if awaited := l.awaited(model, shares); awaited != nil {
		l.Say(strings.Join(awaited, "; "))
	}
	return nil
}

// awaited returns a warning for each version that is in a model's traffic split but is not loaded.
func (l *Loader) awaited(model string, shares []repository.Share) (lines []string) {
	if !l.knows(model) {
		return []string{"the traffic split names the unknown model " + model}
	}
	for _, s := range shares {
		if _, err := l.Models.Lookup(model, strconv.Itoa(s.Version)); err != nil {
			lines = append(lines, fmt.Sprintf("%s, version %d, is in the traffic split but not loaded: other versions get its requests", model, s.Version))
		}
	}
	return lines
}

// Split applies a traffic-split file. The file has a line MODEL=VERSION:WEIGHT,… for each model whose requests
// should not all go to the newest version. While Watch runs, changes to the file are applied too. The file may name
// models and versions that do not exist, so that a server can restart after any rollback.
func (l *Loader) Split(file string) error {
	l.split = &split{path: file}
	return l.share()
}

// share reads the traffic-split file and applies it to the model repository. If a line is invalid, its model keeps
// its previous split, as do models that were removed from the file.
func (l *Loader) share() error {
	s := l.split
	file, err := os.ReadFile(s.path)
	if err != nil {
		return err
	}
	lines := string(bom.Decode(file))
	named := make(map[string]bool)
	var failed error
	var awaited []string
	for line := range strings.Lines(lines) {
		if line = strings.TrimSpace(line); line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		model, shares, err := repository.ParseSplit(line)
		if err == nil && l.knows(model) { // the split of a followed tag is controlled by its canary trial
			named[model] = true
			err = l.Models.Split(model, shares...)
		}
		if err == nil {
			awaited = append(awaited, l.awaited(model, shares)...)
		}
		failed = errors.Join(failed, err)
	}
	if now := strings.Join(awaited, "; "); now != s.awaited {
		s.awaited = now
		if now != "" {
			l.Say(s.path + ": " + now)
		}
	}
	if failed != nil {
		return failed
	}
	for model := range s.models {
		if !named[model] {
			if err := l.Models.Split(model); err != nil {
				return err
			}
		}
	}
	s.text, s.models = lines, named
	return nil
}

// reloadSplit reapplies the traffic-split file, if there is one. It reports when new contents take effect. It
// reports each error once, and again if the reload was explicitly requested (asked).
func (l *Loader) reloadSplit(asked bool) {
	s := l.split
	if s == nil {
		return
	}
	before, why := s.text, ""
	if err := l.share(); err != nil {
		why = strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	if why != "" && (why != s.why || asked) {
		l.Say("cannot apply the traffic split in " + s.path + ": " + why)
	}
	s.why = why
	if s.text != before {
		l.Say("applied the traffic split in " + s.path)
	}
}
