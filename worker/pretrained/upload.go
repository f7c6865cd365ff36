package pretrained

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/storage/store"
)

// openPrefix opens an object store prefix for saving a model, and lists its objects. The caller must close the
// bucket.
func (f *File) openPrefix(ctx context.Context, address string, adapters bool) (*store.Bucket, []string, error) {
	b, err := store.Open(address, mirror.Here().Lookup)
	if err != nil {
		return nil, nil, err
	}
	objects, err := b.List(ctx)
	var names []string
	for _, o := range objects {
		names = append(names, o.Name)
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", address, err)
	} else {
		err = conflict(address, adapters, b.Address == strings.TrimRight(f.name, "/"), func(name string) bool { return slices.Contains(names, name) })
	}
	if err != nil {
		b.Close()
		return nil, nil, err
	}
	return b, names, nil
}

// upload calls write on a temporary directory and uploads the result. If the upload fails, the files are kept on
// this host.
func (f *File) upload(address string, adapters bool, write func(dir string) error) error {
	dir, err := os.MkdirTemp("", "gorun-model-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := write(dir); err != nil {
		return err
	}
	if err = f.send(address, adapters, dir); err == nil {
		return nil
	}
	if kept, failed := mirror.Unsent(); failed == nil {
		kept = filepath.Join(kept, "model")
		if os.Rename(dir, kept) == nil || os.CopyFS(kept, os.DirFS(dir)) == nil { // it may be another file system
			return fmt.Errorf("%w; the model is saved in %s", err, kept)
		}
	}
	return err
}

// send uploads a directory. It deletes the previous model's configuration first and uploads the new one last. A
// prefix without a configuration is not a model, so readers never load a partial upload.
func (f *File) send(address string, adapters bool, dir string) error {
	ctx := context.Background() // the store applies a timeout to each request
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	last := configFile
	if adapters {
		last = adapterConfigFile
	}
	b, before, err := f.openPrefix(ctx, address, adapters)
	if err != nil {
		return &os.PathError{Op: "list", Path: address, Err: err}
	}
	defer b.Close()
	if slices.Contains(before, last) {
		err = b.Delete(ctx, last)
	}
	for _, name := range before {
		weights := strings.HasPrefix(name, "model") && strings.Contains(name, ".safetensors") && !strings.Contains(name, "/")
		if err == nil && !exists(dir, name) && (weights && !adapters || slices.Contains(companions, name)) {
			err = b.Delete(ctx, name)
		}
	}
	for _, file := range files {
		if err == nil && file.Name() != last {
			err = b.Upload(ctx, file.Name(), filepath.Join(dir, file.Name()))
		}
	}
	if err == nil {
		err = b.Upload(ctx, last, filepath.Join(dir, last))
	}
	if err != nil {
		return &os.PathError{Op: "upload", Path: address, Err: err}
	}
	return nil
}
