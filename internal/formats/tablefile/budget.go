package tablefile

import (
	"archive/zip"
	"bufio"
	"bytes"
	"errors"
	"io"
	"strings"
)

// These constants set the memory budget for reading an Excel workbook. A workbook is loaded whole, and a small file
// can take gigabytes: it is compressed, its cells share strings, and each row is padded up to its last cell.
// Ordinary workbooks stay far below the budget.
const (
	baseBytes = 128 << 20 // allowance for any workbook
	expansion = 400       // additional bytes allowed per byte of the file
	cellBytes = 128       // the library's memory per cell, even an empty one
)

var errTooLarge = errors.New("takes too much memory for its size, as with a stray cell far from the table: " +
	"delete the rows and columns around the table, or save it as CSV")

// budget is the memory that reading a workbook may still take, in bytes.
type budget struct{ left int }

// spend deducts the memory of the given cells from the budget, and returns errTooLarge if the budget is exceeded.
func (b *budget) spend(cells ...string) error {
	for _, cell := range cells {
		b.left -= 16 + len(cell)
	}
	if b.left < 0 {
		return errTooLarge
	}
	return nil
}

// checkSize returns the memory budget for reading the Excel workbook at path, or an error if loading it with
// excelize would exceed that budget.
func checkSize(path string) (*budget, error) {
	z, err := zip.OpenReader(path)
	if err != nil {
		return nil, damagedWorkbook(err)
	}
	defer z.Close()
	var packed, unpacked float64
	for _, f := range z.File {
		packed, unpacked = packed+float64(f.CompressedSize64), unpacked+float64(f.UncompressedSize64)
	}
	most := baseBytes + expansion*packed
	if unpacked > most {
		return nil, errTooLarge
	}
	for _, f := range z.File {
		if !strings.HasPrefix(f.Name, "xl/worksheets/") {
			continue
		}
		gaps, err := padding(f)
		if err != nil {
			return nil, damagedWorkbook(err)
		}
		if float64(gaps)*cellBytes > 4*most {
			return nil, errTooLarge
		}
	}
	return &budget{int(min(most, 1<<40))}, nil
}

// padding counts the empty cells that precede a non-empty cell in the rows of a worksheet. The XML omits these
// cells, but excelize allocates memory for them.
func padding(f *zip.File) (gaps int64, err error) {
	file, err := f.Open()
	if err != nil {
		return 0, err
	}
	defer file.Close()
	in, last := bufio.NewReaderSize(file, 64<<10), 0
	for {
		tag, err := in.ReadSlice('<')
		switch name, _, _ := bytes.Cut(tag, []byte(" ")); string(name[bytes.IndexByte(name, ':')+1:]) {
		case "row":
			last = 0
		case "c":
			_, cell, _ := bytes.Cut(tag, []byte(` r="`))
			column := 0
			for i := 0; i < min(len(cell), 3) && cell[i] >= 'A' && cell[i] <= 'Z'; i++ {
				column = 26*column + int(cell[i]-'A') + 1
			}
			gaps, last = gaps+int64(max(column-last-1, 0)), max(column, last+1)
		}
		if errors.Is(err, io.EOF) {
			return gaps, nil
		}
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return 0, err
		}
	}
}
