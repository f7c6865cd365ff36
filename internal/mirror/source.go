package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"strings"

	"github.com/gorun-ml/gorun/internal/store"
)

// source is what an address names at one time.
type source struct {
	bucket  *store.Bucket
	objects []store.Object // of bucket
	file    bool           // it is one object, and no folder of one
	name    string         // of its copy
	version string
}

// Split takes an address apart before its last slash. A bucket alone has no name.
func Split(address string) (prefix, name string) {
	at := strings.LastIndex(address, "/")
	if at < 1 || strings.HasSuffix(address[:at], ":/") {
		return address, ""
	}
	return address[:at], address[at+1:]
}

// survey asks the store what an address names: an object, or else those below it. The caller closes the bucket.
func (h Host) survey(ctx context.Context, address string) (source, error) {
	prefix, name := Split(address)
	if name == "" {
		return h.list(ctx, prefix, "")
	}
	if strings.Contains(name, "*") {
		return h.list(ctx, prefix, name)
	}
	if !filepath.IsLocal(name) || name == "." {
		return source{}, errors.New("want no dotted part in an address")
	}
	b, err := store.Open(prefix, h.Lookup)
	if err != nil {
		return source{}, err
	}
	bytes, version, unseen := b.Stat(ctx, name)
	if unseen == nil && (bytes > 0 || !h.isFolder(ctx, address)) {
		return source{b, []store.Object{{Name: name, Bytes: bytes}}, true, name, digest(fmt.Sprint(bytes, " ", version))}, nil
	}
	b.Close()
	s, err := h.list(ctx, address, "") // a role may be allowed only what is below the name
	if err != nil && unseen != nil && !errors.Is(unseen, fs.ErrNotExist) {
		err = unseen
	}
	return s, err
}

// isFolder says whether objects lie below an address. Stores that know folders keep an empty object for each.
func (h Host) isFolder(ctx context.Context, address string) bool {
	s, err := h.list(ctx, address, "")
	if err == nil {
		s.bucket.Close()
	}
	return err == nil
}

// list is the objects below a prefix, or those of them that match a pattern.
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

// files are the objects that become files of a folder: all but those that stand for folders.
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
			return nil, fmt.Errorf("the object %q can't be a file of a folder: rename it", o.Name)
		default:
			chosen = append(chosen, o)
		}
	}
	if len(chosen) == 0 {
		return nil, errNothing{}
	}
	return chosen, nil
}

// errNothing is an address that names no object.
type errNothing struct{}

func (errNothing) Error() string { return "the store has no such object, and none below it" }

func (errNothing) Unwrap() error { return fs.ErrNotExist }
