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

// split is a file that says which versions get the requests that name none.
type split struct {
	path    string
	text    string          // that holds
	models  map[string]bool // that it names
	why     string          // what it says now doesn't hold; empty if it does
	awaited string          // what it names and is not there, as it was last said
}

// Share shares out a model's requests by a line MODEL=VERSION:WEIGHT,… The model must be that of a
// bundle; a version may arrive later, which is said.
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

// awaited says which versions are to get requests and are not there.
func (l *Loader) awaited(model string, shares []repository.Share) (lines []string) {
	if !l.knows(model) {
		return []string{"there is no model " + model + " to share out requests of"}
	}
	for _, s := range shares {
		if _, err := l.Models.Lookup(model, strconv.Itoa(s.Version)); err != nil {
			lines = append(lines, fmt.Sprintf("%s, version %d, is to get requests and is not there: others answer them until it is", model, s.Version))
		}
	}
	return lines
}

// Split shares out requests as the file says: a line MODEL=VERSION:WEIGHT,… for each model that is
// not answered by its newest version alone. While Watch runs, what it says later holds too. It may
// name what arrives later, or has gone, so that a server starts again whatever was rolled back.
func (l *Loader) Split(file string) error {
	l.split = &split{path: file}
	return l.share()
}

// share brings the repository to what the file says. A line that can't hold leaves its model, and
// those that are no longer named, as they are.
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
		if err == nil && l.knows(model) { // the shares of a followed tag are its canary's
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

// shareAnew does so while requests go on, and says when another text holds, or once why not.
func (l *Loader) shareAnew(asked bool) {
	s := l.split
	if s == nil {
		return
	}
	before, why := s.text, ""
	if err := l.share(); err != nil {
		why = strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	if why != "" && (why != s.why || asked) {
		l.Say("requests are not shared out as " + s.path + " says: " + why)
	}
	s.why = why
	if s.text != before {
		l.Say("requests are shared out as " + s.path + " says")
	}
}
