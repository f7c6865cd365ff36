package tablefile

import (
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
)

// A Key is a Hive partition column. The directory region=eu sets that value for all files under it.
type Key struct {
	Name  string
	Value string // empty for a missing value

	// Outer is set if the key=value directory is not below the directory that the user named. It may then not be a
	// partition at all, as in runs/rate=0.1/train.csv. Such a key is used only if a model needs a column of that
	// name.
	Outer bool
}

// hiveNull is the value that Hive writes in a partition directory's name for a missing value.
const hiveNull = "__HIVE_DEFAULT_PARTITION__"

// partition sets each file's Hive partition keys from the key=value directories in its path. roots holds the
// directories that the user named.
func partition(files []File, roots []string) {
	common := folders(roots[0])
	for _, root := range roots[1:] {
		other, n := folders(root), 0
		for n < min(len(common), len(other)) && common[n] == other[n] {
			n++
		}
		common = common[:n]
	}
	for i := range files {
		f := &files[i]
		for depth, folder := range folders(filepath.Dir(f.Path)) {
			name, value, ok := strings.Cut(folder, "=")
			if !ok || name == "" {
				continue
			}
			if value == hiveNull {
				value = ""
			}
			key := Key{Name: text.Clean(unescape(name)), Value: unescape(value), Outer: depth < len(common)}
			f.Partition = append(slices.DeleteFunc(f.Partition, func(k Key) bool { return k.Name == key.Name }), key)
		}
	}
}

// folders returns the components of the absolute form of path.
func folders(path string) []string {
	if whole, err := filepath.Abs(path); err == nil {
		path = whole
	}
	return strings.FieldsFunc(path, func(r rune) bool { return r == filepath.Separator })
}

// unescape decodes percent escapes such as %2F in a partition directory's name. A name that is not validly escaped,
// such as 50%, is returned unchanged.
func unescape(s string) string {
	if plain, err := url.PathUnescape(s); err == nil {
		return plain
	}
	return s
}
