//go:build !train

package main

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

// writers are the models of a server that write text.
type writers struct {
	served []server.Writer
	open   []io.Closer
	failed map[string]error // by argument
}

func (w *writers) close() {
	for _, c := range slices.Backward(w.open) { // a model before its file
		c.Close()
	}
}

func (w *writers) has(name string) bool {
	return slices.ContainsFunc(w.served, func(s server.Writer) bool { return s.Name == name })
}

// openWriters loads the arguments that are text models, and returns the others, which are bundles.
// A name that the hub doesn't have stays among those, because its folder may come later.
func (o *serving) openWriters(ctx context.Context, args []string) (w *writers, bundles []string, err error) {
	w = &writers{failed: make(map[string]error)}
	for _, arg := range args {
		name, onHub := bundle.Name(arg), hubName(arg)
		if onHub {
			name = arg
		} else if !textFolder(arg) {
			bundles = append(bundles, arg)
			continue
		}
		if w.has(name) {
			return w, nil, fmt.Errorf("%s and another model are both named %s: %w", arg, name, loader.ErrSameName)
		}
		if err := o.openWriter(ctx, w, arg, name); err != nil {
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

func (o *serving) openWriter(ctx context.Context, w *writers, arg, name string) error {
	switch {
	case o.trusted != "" && hubName(arg):
		return fmt.Errorf("%s: there is no such folder, and with --key the hub is not asked: name a signed bundle", arg)
	case o.trusted != "":
		return fmt.Errorf("%s is no signed bundle, and --key admits nothing else: serve text models by a server without --key", arg)
	}
	file, err := pretrained.OpenContext(ctx, arg)
	if err != nil {
		return err
	}
	w.open = append(w.open, file)
	chats, err := chatWith(file)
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
		o.say(fmt.Sprintf("serving %s on /v1/completions; it has no chat template", name))
	} else {
		o.say(fmt.Sprintf("serving %s on /v1/completions and /v1/chat/completions", name))
	}
	return nil
}

// textFolder tells whether dir has a model as transformers or PEFT save it, and is no bundle.
func textFolder(dir string) bool {
	has := func(name string) bool {
		_, err := os.Stat(filepath.Join(dir, name))
		return err == nil
	}
	return (has("config.json") || has("adapter_config.json")) && !has("SHA256SUMS")
}

var ownerAndName = regexp.MustCompile(`^(\w[\w.-]*)/\w[\w.-]*(@.+)?$`)

// hubName tells whether arg is OWNER/NAME on the hub. Where a folder OWNER exists, it is a mistyped path.
func hubName(arg string) bool {
	parts := ownerAndName.FindStringSubmatch(arg)
	if parts == nil {
		return false
	}
	_, err := os.Stat(parts[1])
	return errors.Is(err, fs.ErrNotExist)
}
