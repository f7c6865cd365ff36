package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"strings"

	"github.com/gorun-ml/gorun/internal/storage/store"
)

// A source lists the objects that an object store URL referred to when it was scanned. Its version is a digest that
// changes when they do.
type source struct {
	bucket  *store.Bucket
	objects []store.Object // names are relative to bucket
	file    bool           // a single object, rather than a directory
	name    string         // base name of the local copy
	version string
}

// Split splits a URL at its last slash. For a bare bucket, name is empty.
func Split(address string) (prefix, name string) {
	at := strings.LastIndex(address, "/")
	if at < 1 || strings.HasSuffix(address[:at], ":/") {
		return address, ""
	}
	return address[:at], address[at+1:]
}

// scan looks up the object at a URL or, if there is none, the objects under it. The caller must close the bucket.
func (h Host) scan(ctx context.Context, address string) (source, error) {
	prefix, name := Split(address)
	if name == "" {
		return h.list(ctx, prefix, "")
	}
	if strings.Contains(name, "*") {
		return h.list(ctx, prefix, name)
	}
	if !filepath.IsLocal(name) || name == "." {
		return source{}, errors.New("a URL must not have a . or .. path segment")
	}
	b, err := store.Open(prefix, h.Lookup)
	if err != nil {
		return source{}, err
	}
	bytes, version, unseen := b.Stat(ctx, name)
	if unseen == nil && (bytes > 0 || !h.isDirectory(ctx, address)) {
		return source{b, []store.Object{{Name: name, Bytes: bytes}}, true, name, digest(fmt.Sprint(bytes, " ", version))}, nil
	}
	b.Close()
	s, err := h.list(ctx, address, "") // a role may only have access to the objects under the name
	if err != nil && unseen != nil && !errors.Is(unseen, fs.ErrNotExist) {
		err = unseen
	}
	return s, err
}

// isDirectory reports whether any objects exist under a URL. Stores with real directories keep an empty object for
// each directory.
func (h Host) isDirectory(ctx context.Context, address string) bool {
	s, err := h.list(ctx, address, "")
	if err == nil {
		s.bucket.Close()
	}
	return err == nil
}

// list returns the objects under a prefix, filtered by pattern if that is not empty.
func (h Host) list(ctx context.Context, prefix, pattern string) (source, error) {
	b, err := store.Open(prefix, h.Lookup)
	if err != nil {
		return source{}, err
	}
	s := source{bucket: b, name: path.Base(b.Address)}
	all, err := b.Glob(ctx, pattern)
	if err == nil {
		s.objects, err = files(all)
	}
	if err != nil {
		b.Close()
		return source{}, err
	}
	var listing strings.Builder
	for _, o := range s.objects {
		fmt.Fprintf(&listing, "%q %d %d\n", o.Name, o.Bytes, o.Modified.UnixNano())
	}
	s.version = digest(listing.String())
	return s, nil
}

// files returns the objects that become files in the local copy: all except directory markers.
func files(all []store.Object) (chosen []store.Object, err error) {
	folders := make(map[string]bool)
	for _, o := range all {
		for dir := path.Dir(o.Name); dir != "." && dir != "/" && !folders[dir]; dir = path.Dir(dir) {
			folders[dir] = true
		}
	}
	for _, o := range all {
		switch {
		case strings.HasSuffix(o.Name, "/"), folders[o.Name] && o.Bytes == 0:
		case !filepath.IsLocal(o.Name) || path.Clean(o.Name) != o.Name || folders[o.Name]:
			return nil, fmt.Errorf("the object %q cannot be stored as a local file: rename it", o.Name)
		default:
			chosen = append(chosen, o)
		}
	}
	if len(chosen) == 0 {
		return nil, errNothing{}
	}
	return chosen, nil
}

// errNothing is the error for a URL that matches no object.
type errNothing struct{}

func (errNothing) Error() string { return "the store has no such object, and none below it" }

func (errNothing) Unwrap() error { return fs.ErrNotExist }
