package tablefile

import (
	"archive/zip"
	"errors"
)

// These constants limit the size of an Excel workbook's table. A small file can describe gigabytes: it is
// compressed, its cells share strings, and it omits empty cells. Ordinary workbooks stay far below the limit.
const (
	baseBytes = 128 << 20 // allowance for any workbook
	expansion = 400       // additional bytes allowed per byte of the file
)

var errTooLarge = errors.New("takes too much memory for its size, as with a stray cell far from the table: " +
	"delete the rows and columns around the table, or save it as CSV")

// budget is the number of bytes that reading a workbook may still produce.
type budget struct{ left int }

// newBudget returns the budget for a workbook, or errTooLarge if its XML alone exceeds it.
func newBudget(z *zip.Reader) (*budget, error) {
	var packed, unpacked float64
	for _, f := range z.File {
		packed, unpacked = packed+float64(f.CompressedSize64), unpacked+float64(f.UncompressedSize64)
	}
	most := baseBytes + expansion*packed
	if unpacked > most {
		return nil, errTooLarge
	}
	return &budget{int(min(most, 1<<40))}, nil
}

// spend deducts bytes from the budget, and returns errTooLarge if it is exceeded.
func (b *budget) spend(bytes int) error {
	if b.left -= bytes; b.left < 0 {
		return errTooLarge
	}
	return nil
}
