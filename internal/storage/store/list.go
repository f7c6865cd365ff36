package store

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

// Limits on a listing, which is held in memory at about 100 bytes per object. Pages are limited separately, because
// they may be short or empty.
const maxObjects, maxPages = 30_000_000, 300_000

// List returns all objects under the prefix, sorted by name.
func (b *Bucket) List(ctx context.Context) ([]Object, error) { return b.Glob(ctx, "") }

// Glob is like List, but returns only objects whose first path segment matches a path.Match pattern. It does not
// list directories that don't match. The pattern "" matches everything.
func (b *Bucket) Glob(ctx context.Context, pattern string) (all []Object, err error) {
	if strings.Trim(pattern, "*") == "" {
		all, err = b.appendList(ctx, nil, "", false)
	} else {
		all, err = b.matching(ctx, pattern)
	}
	if err != nil {
		return nil, err
	}
	slices.SortFunc(all, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(all, func(a, b Object) bool { return a.Name == b.Name }), nil
}

func (b *Bucket) matching(ctx context.Context, pattern string) (all []Object, err error) {
	if _, err := path.Match(pattern, ""); err != nil {
		return nil, fmt.Errorf("%s: %w", pattern, err)
	}
	literal := pattern[:strings.IndexAny(pattern+"*", `*?[\`)]
	entries, err := b.appendList(ctx, nil, literal, true)
	if err != nil {
		return nil, err
	}
	for _, o := range entries {
		first, _, _ := strings.Cut(o.Name, "/")
		switch matches, _ := path.Match(pattern, first); { // the pattern was checked
		case !matches:
		case o.Name != first+"/":
			all = append(all, o)
		default:
			if all, err = b.appendList(ctx, all, o.Name, false); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

// appendList lists the objects whose names have the given prefix (begin), and appends them to the given slice. It
// fetches every page of the listing. If shallow is set, each directory is a single entry.
func (b *Bucket) appendList(ctx context.Context, all []Object, begin string, shallow bool) ([]Object, error) {
	token, seen := "", map[string]bool{}
	for len(all) < maxObjects && len(seen) < maxPages {
		objects, next, err := b.protocol.page(ctx, b.prefix+begin, shallow, token)
		if err != nil {
			return nil, err
		}
		for _, o := range objects {
			if name, ok := strings.CutPrefix(o.Name, b.prefix); ok && name != "" {
				all = append(all, Object{name, o.Bytes, o.Modified})
			}
		}
		if next == "" {
			return all, nil
		}
		if seen[next] {
			return nil, errors.New("the store returned the same page of a listing twice: a cache may be interfering")
		}
		token, seen[next] = next, true
	}
	return nil, fmt.Errorf("the listing is still incomplete after %d objects: use a prefix with fewer objects", len(all))
}
