// Package hub finds a model's folder, and downloads it from Hugging Face's hub if it has to.
// It shares the cache of the Python library huggingface_hub, and obeys the same variables.
//
// A model that is in the cache is used without asking the hub whether a newer one exists. So a
// rank that replaces another gets the same revision, at once and without a network.
package hub

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Options say where the hub and its cache are, and whom to tell about a download.
type Options struct {
	// Getenv gives HF_HOME, HF_HUB_CACHE, HF_ENDPOINT, HF_TOKEN, HF_TOKEN_PATH, HF_HUB_OFFLINE,
	// HF_HUB_DOWNLOAD_TIMEOUT and XDG_CACHE_HOME. If it is nil, none is set.
	Getenv func(string) string
	// Progress gets a line every few seconds of a download. It may be nil.
	Progress io.Writer
	// Check sees config.json before weights are downloaded, and can refuse the model.
	// It may be nil.
	Check func(config []byte) error
}

// Find returns the folder of a model. The name is a folder, which is returned as it is, or
// OWNER/NAME on the hub, with an optional @BRANCH, @TAG or @COMMIT. Any number of processes may
// ask at once: one downloads, and the others wait for it.
func Find(ctx context.Context, name string, o Options) (dir string, err error) {
	switch info, err := os.Stat(name); {
	case name == "":
		return "", errors.New("no model is named: name a folder, or OWNER/NAME on Hugging Face's hub")
	case err == nil && info.IsDir():
		return name, nil
	case err == nil:
		return "", fmt.Errorf("model %s is a file: name the folder that has its config.json", name)
	case errors.Is(err, os.ErrPermission):
		return "", fmt.Errorf("model %s: %w", name, errors.Unwrap(err))
	}
	m, ok := parse(name)
	if !ok {
		return "", fmt.Errorf("model %q: there is no such folder, and names on the hub have the form OWNER/NAME[@REVISION]", name)
	}
	if owner, _, owned := strings.Cut(m.id, "/"); owned && isFolder(owner) && !strings.Contains(name, "@") {
		return "", fmt.Errorf("model %s: the folder %s has no such model: check the name, or write %s@main for the one on the hub", name, owner, name)
	}
	s, err := readSettings(o.Getenv)
	if err == nil {
		dir, err = find(ctx, m, s, o)
	}
	if err != nil {
		return "", fmt.Errorf("model %s: %w", name, err)
	}
	return dir, nil
}

func find(ctx context.Context, m model, s settings, o Options) (string, error) {
	c := cache{root: s.cache, model: m}
	had, lacks := c.lookup()
	switch {
	case lacks == nil && (s.offline || c.hasInputFiles(had)):
		return c.snapshot(had), nil
	case s.offline && had == "":
		return "", fmt.Errorf("it is neither a folder nor in %s, and HF_HUB_OFFLINE forbids a download: check the name, or unset the variable", s.cache)
	case s.offline:
		return "", fmt.Errorf("HF_HUB_OFFLINE forbids to complete it: %w", lacks)
	}
	if lacks == nil {
		s.attempts = 1 // the weights can be used as they are
	}
	d := &download{cache: c, check: o.Check, progress: progress{w: o.Progress, model: m.id}}
	d.client = newClient(s, d.progress.say)
	defer d.client.http.CloseIdleConnections()
	commit, err := d.run(ctx)
	if err != nil && lacks == nil && ctx.Err() == nil {
		d.progress.say("using the cached weights without a tokenizer: %v", err)
		return c.snapshot(had), nil
	}
	return c.snapshot(commit), err
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// model is a name on the hub.
type model struct {
	id       string // OWNER/NAME, or NAME alone for the hub's oldest models
	revision string
}

// Lengths are checked apart: counted repetitions would cost each start of a program most of a millisecond.
var (
	modelName = regexp.MustCompile(`^(\w[\w.-]*/)?\w[\w.-]*$`)
	revision  = regexp.MustCompile(`^\w[\w.+/-]*$`)
)

// longestName bounds a model's name and its revision, which become names of files.
const longestName = 200

// isHex reports whether s is a digest of so many digits.
func isHex(s string, digits int) bool {
	return len(s) == digits && strings.Trim(s, "0123456789abcdef") == ""
}

// parse accepts only names that stay inside the cache, and that no other name shares a folder with.
func parse(name string) (m model, ok bool) {
	id, rev, found := strings.Cut(name, "@")
	if !found {
		rev = "main"
	}
	ok = max(len(id), len(rev)) <= longestName && modelName.MatchString(id) && revision.MatchString(rev) && filepath.IsLocal(rev) &&
		!strings.Contains(id, "--") && !strings.Contains(name, "..") && !slices.Contains(strings.Split(rev, "/"), "")
	return model{id, rev}, ok
}
