package table

import (
	"fmt"
	"math/big"
	"slices"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/worker/data"
)

// classes determines the class names of the target, which is field k. One value may be written in several ways:
//
//   - Booleans that differ only in case are merged into one class.
//   - Forms such as 1 and 1.0 are merged if they come from different files.
//   - Any other difference between files is an error, unless --categories names the target.
//   - Other forms that occur together in one file are assumed to be distinct classes.
func (v *validator) classes(k int, f *field) error {
	t := &v.seen.tallies[k]
	apart := func(a, b string) bool {
		return !f.named && t.Files[a] != nil && t.Files[b] != nil && new(big.Int).And(t.Files[a], t.Files[b]).Sign() == 0
	}
	spellings := map[string]int{}
	for name := range t.Counts {
		spellings[className(name)]++
	}
	var names, merged []string
	for _, name := range t.categories() {
		_, boolean := text.Truth(name)
		if to := className(name); to != name && (boolean && spellings[to] > 1 || apart(name, to)) {
			merged, name = append(merged, name), to
		}
		names = append(names, name)
	}
	names = data.ClassNames(names)
	f.know(names)
	differ := func(a, b string) error {
		file := func(name string) string { return v.files[t.Files[name].TrailingZeroBits()].name }
		return fmt.Errorf("column %q, the target, has %q in %s and %q in %s, which would be two classes for one value: "+
			"write it the same way in all files, or name the column in --categories to keep them apart",
			f.Name, short(a), file(a), short(b), file(b))
	}
	for _, name := range merged {
		code, _ := f.known.Index(name) // as when a host reads the rows again
		if code < 0 {
			return differ(name, className(name))
		}
		f.codes[name] = int32(code)
	}
	if len(v.files) == 1 {
		return nil
	}
	values := text.NewClasses(names)
	for _, name := range names {
		same := values.Same(name)
		if at := slices.IndexFunc(same, func(other int) bool { return apart(name, names[other]) }); at >= 0 {
			return differ(name, names[same[at]])
		}
	}
	return nil
}

// classFiles returns the set of input files in which the named target class occurs, as a bit set indexed by file.
// It creates an empty set on first use.
func (t *tally) classFiles(name string) *big.Int {
	if t.Files == nil {
		t.Files = map[string]*big.Int{}
	}
	if t.Files[name] == nil {
		t.Files[name] = new(big.Int)
	}
	return t.Files[name]
}
