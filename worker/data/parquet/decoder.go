package parquet

import (
	"slices"

	"github.com/parquet-go/parquet-go"
)

// decoder converts the non-null values of Parquet pages to T. It converts each dictionary only once, and looks up a
// value in it only when the value is taken.
type decoder[T any] struct {
	dictionary parquet.Dictionary // of the current page, or nil
	values     []T                // the dictionary's entries, or else the page's values
	indices    []int32            // for each value of the page, its entry in the dictionary
	taken      int
}

// load makes page the current page. It must not be released while its values are taken. convert returns the
// non-null values of a page without a dictionary, and may reuse the memory of its first argument.
func (d *decoder[T]) load(page parquet.Page, convert func([]T, parquet.Page) ([]T, error)) (err error) {
	d.taken = 0
	if page.NumNulls() == page.NumValues() {
		return nil
	}
	dictionary := page.Dictionary()
	if dictionary == nil {
		d.dictionary = nil
		d.values, err = convert(d.values[:0], page)
		return err
	}
	if dictionary != d.dictionary {
		d.dictionary = dictionary
		d.values, err = convert(d.values[:0], dictionary.Page())
	}
	data := page.Data()
	d.indices = data.Int32()
	return err
}

// take appends the next n non-null values of the current page to out.
func (d *decoder[T]) take(out []T, n int) []T {
	from := d.taken
	d.taken += n
	if d.dictionary == nil {
		return append(out, slices.Clip(d.values)[from:d.taken]...)
	}
	out = slices.Grow(out, n)[:len(out)+n]
	lookUp(out[len(out)-n:], d.values, slices.Clip(d.indices)[from:d.taken])
	return out
}

// lookUp sets to[i] to entries[indices[i]].
func lookUp[T any](to, entries []T, indices []int32) {
	to = to[:len(indices)]
	for i, index := range indices {
		to[i] = entries[index]
	}
}
