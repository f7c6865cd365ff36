package infercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/chat"
	"github.com/gorun-ml/gorun/serving/loader"
	"github.com/gorun-ml/gorun/serving/server"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

// textModels holds a server's language models.
type textModels struct {
	served []server.Writer
	open   []io.Closer
	failed map[string]error // keyed by command-line argument
}

func (w *textModels) close() {
	for _, c := range w.open {
		c.Close()
	}
}

func (w *textModels) has(name string) bool {
	return slices.ContainsFunc(w.served, func(s server.Writer) bool { return s.Name == name })
}

// openTextModels loads the arguments that are language models, and returns the other arguments, which name bundles.
// An OWNER/NAME argument that cannot be loaded from the Hugging Face Hub is returned too, because it may be the
// path of a bundle that does not exist yet.
func (o *serveFlags) openTextModels(ctx context.Context, args []string) (w *textModels, bundles []string, err error) {
	w = &textModels{failed: make(map[string]error)}
	for _, arg := range args {
		name, onHub := bundle.Name(arg), isHubName(arg)
		if onHub {
			name = arg
		} else if !isTextModelDir(arg) {
			bundles = append(bundles, arg)
			continue
		}
		if w.has(name) {
			return w, nil, fmt.Errorf("%s and another model are both named %s: %w", arg, name, loader.ErrSameName)
		}
		if err := o.openTextModel(ctx, w, arg, name); err != nil {
			w.failed[arg] = err
			if onHub {
				bundles = append(bundles, arg)
			}
		}
	}
	for _, dir := range bundles {
		if w.has(bundle.Name(dir)) {
			return w, nil, fmt.Errorf("%s and a text model are both named %s: %w", dir, bundle.Name(dir), loader.ErrSameName)
		}
	}
	return w, bundles, nil
}

func (o *serveFlags) openTextModel(ctx context.Context, w *textModels, arg, name string) error {
	switch {
	case o.trusted != "" && isHubName(arg):
		return fmt.Errorf("%s: no such directory, and --key disables downloads from the Hub; use a signed bundle", arg)
	case o.trusted != "":
		return fmt.Errorf("%s is not a signed bundle, which --key requires; serve language models from a server without --key", arg)
	}
	file, err := pretrained.OpenContext(ctx, arg)
	if err != nil {
		return err
	}
	defer file.Close() // the model copies what it needs
	chats, err := newChatEncoder(file)
	if err != nil && !errors.Is(err, chat.ErrNone) {
		return fmt.Errorf("%s: %w", arg, err)
	}
	o.text.Queue = o.waiting
	model, err := o.text.load(file)
	if err != nil {
		return fmt.Errorf("%s: %w", arg, err)
	}
	w.open = append(w.open, model)
	w.served = append(w.served, server.Writer{Name: name, Places: file.Family().Places, Generate: model.Generate, Defaults: model.Defaults, Chat: chats})
	if chats == nil {
		o.logInfo(fmt.Sprintf("serving %s on /v1/completions; it has no chat template", name))
	} else {
		o.logInfo(fmt.Sprintf("serving %s on /v1/completions and /v1/chat/completions", name))
	}
	return nil
}

// isTextModelDir reports whether dir holds a model in the format of transformers or PEFT, and is not a bundle.
func isTextModelDir(dir string) bool {
	has := func(name string) bool {
		_, err := os.Stat(filepath.Join(dir, name))
		return err == nil
	}
	return (has("config.json") || has("adapter_config.json")) && !has("SHA256SUMS")
}

var ownerAndName = regexp.MustCompile(`^(\w[\w.-]*)/\w[\w.-]*(@.+)?$`)

// isHubName reports whether arg is a Hub name, OWNER/NAME. If a directory OWNER exists, arg is considered a mistyped
// path instead.
func isHubName(arg string) bool {
	parts := ownerAndName.FindStringSubmatch(arg)
	if parts == nil {
		return false
	}
	_, err := os.Stat(parts[1])
	return errors.Is(err, fs.ErrNotExist)
}
