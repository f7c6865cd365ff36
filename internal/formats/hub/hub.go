// Package hub locates a model's directory, and downloads the model from the Hugging Face Hub if necessary. It
// shares the cache of the Python library huggingface_hub, and uses the same environment variables.
//
// A cached model is used without checking the hub for a newer revision. A replacement rank therefore gets the same
// revision immediately, without network access.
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

	"github.com/gorun-ml/gorun/internal/net/transfer"
)

// Options configures how [Find] reads its settings, reports progress and vets a model before downloading it.
type Options struct {
	// Getenv looks up HF_HOME, HF_HUB_CACHE, HF_ENDPOINT, HF_TOKEN, HF_TOKEN_PATH, HF_HUB_OFFLINE,
	// HF_HUB_DOWNLOAD_TIMEOUT and XDG_CACHE_HOME. If it is nil, all are treated as unset.
	Getenv func(string) string
	// Progress receives a line every few seconds during a download. It may be nil.
	Progress io.Writer
	// Check is called with config.json before the weights are downloaded, and can reject the model. It may be nil.
	Check func(config []byte) error
}

// Find returns the directory of a model. name is either a directory, which is returned unchanged, or OWNER/NAME on
// the hub, with an optional @BRANCH, @TAG or @COMMIT. If several processes call Find concurrently, one downloads
// the model and the rest wait for it.
func Find(ctx context.Context, name string, o Options) (dir string, err error) {
	switch info, err := os.Stat(name); {
	case name == "":
		return "", errors.New("no model specified: give a directory, or OWNER/NAME on the Hugging Face Hub")
	case err == nil && info.IsDir():
		return name, nil
	case err == nil:
		return "", fmt.Errorf("model %s is a file: specify the directory that contains its config.json", name)
	case errors.Is(err, os.ErrPermission):
		return "", fmt.Errorf("model %s: %w", name, errors.Unwrap(err))
	}
	m, ok := parse(name)
	if !ok {
		return "", fmt.Errorf("model %q: there is no such directory, and names on the hub have the form OWNER/NAME[@REVISION]", name)
	}
	if owner, _, owned := strings.Cut(m.id, "/"); owned && isFolder(owner) && !strings.Contains(name, "@") {
		return "", fmt.Errorf("model %s: the directory %s has no such model: check the name, or write %s@main for the model on the hub",
			name, owner, name)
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
		return "", fmt.Errorf("it is neither a directory nor cached in %s, and HF_HUB_OFFLINE prevents a download: "+
			"check the name, or unset the variable", s.cache)
	case s.offline:
		return "", fmt.Errorf("the cached copy is incomplete, and HF_HUB_OFFLINE prevents a download: %w", lacks)
	}
	if lacks == nil {
		s.attempts = 1 // the weights can be used as they are
	}
	d := &download{cache: c, check: o.Check, progress: transfer.NewProgress(o.Progress, m.id, "download")}
	d.client = newClient(s, d.progress.Logf)
	defer d.client.http.CloseIdleConnections()
	commit, err := d.run(ctx)
	if err != nil && lacks == nil && ctx.Err() == nil {
		d.progress.Logf("using the cached weights without a tokenizer: %v", err)
		return c.snapshot(had), nil
	}
	return c.snapshot(commit), err
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// A model identifies a repository and revision on the Hugging Face Hub.
type model struct {
	id       string // OWNER/NAME, or NAME alone for the hub's oldest models
	revision string
}

// The valid forms of a model name and a revision. The patterns don't limit the length, because compiling counted
// repetitions would add almost a millisecond to program startup. Lengths are checked separately.
var (
	modelName = regexp.MustCompile(`^(\w[\w.-]*/)?\w[\w.-]*$`)
	revision  = regexp.MustCompile(`^\w[\w.+/-]*$`)
)

// longestName limits the length of a model's name and revision, which become file names.
const longestName = 200

// isHex reports whether s consists of the given number of lower-case hex digits.
func isHex(s string, digits int) bool {
	return len(s) == digits && strings.Trim(s, "0123456789abcdef") == ""
}

// parse splits a model name of the form OWNER/NAME[@REVISION]. The default revision is main. It accepts only names
// that map to a unique directory inside the cache.
func parse(name string) (m model, ok bool) {
	id, rev, found := strings.Cut(name, "@")
	if !found {
		rev = "main"
	}
	ok = max(len(id), len(rev)) <= longestName && modelName.MatchString(id) && revision.MatchString(rev) && filepath.IsLocal(rev) &&
		!strings.Contains(id, "--") && !strings.Contains(name, "..") && !slices.Contains(strings.Split(rev, "/"), "")
	return model{id, rev}, ok
}
