package encode

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/learn/table"
)

// oneHot returns the one-hot coding of a categorical column. rows holds the row count of each category. The
// parameter least is the row count that a category needs to get its own output column, and width is the maximum
// number of output columns. If too many categories qualify, the most frequent are preferred. All remaining
// categories share the last column.
func oneHot(column table.Column, rows []float64, least, width int) *coding {
	var seen []int
	for c := range column.Categories {
		if rows[c] > 0 {
			seen = append(seen, c)
		}
	}
	slices.SortStableFunc(seen, func(a, b int) int { return cmp.Compare(rows[b], rows[a]) })
	own := len(seen)
	for own > 0 && rows[seen[own-1]] < float64(least) {
		own--
	}
	if own < len(seen) || own > width {
		own = min(own, width-1)
	}
	slices.Sort(seen[:own])
	k := &coding{slots: slices.Repeat([]int32{-1}, len(rows))}
	for i, c := range seen {
		k.slots[c] = int32(min(i, own))
		if i < own {
			k.names = append(k.names, column.Name+"="+column.Categories[c])
		}
	}
	if own < len(seen) {
		k.names = append(k.names, column.Name+" (rare)")
	}
	return k
}

// hashed returns the hash encoding of a categorical column. rows holds the row count of each category. Each
// category's name is hashed into one of width buckets. Only non-empty buckets become output columns.
func hashed(column table.Column, rows []float64, width int) *coding {
	buckets := make([]uint64, len(column.Categories))
	var used []uint64
	for c, name := range column.Categories {
		if rows[c] > 0 {
			sum := sha256.Sum256([]byte(name))
			buckets[c] = binary.LittleEndian.Uint64(sum[:]) % uint64(width)
			used = append(used, buckets[c])
		}
	}
	slices.Sort(used)
	used = slices.Compact(used)
	k := &coding{slots: slices.Repeat([]int32{-1}, len(rows))}
	for c, bucket := range buckets {
		if rows[c] > 0 {
			slot, _ := slices.BinarySearch(used, bucket)
			k.slots[c] = int32(slot)
		}
	}
	for _, bucket := range used {
		k.names = append(k.names, fmt.Sprintf("%s#%d", column.Name, bucket))
	}
	return k
}
