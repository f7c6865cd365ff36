package kept

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/parquet-go/parquet-go"
)

// read opens a Parquet file and passes it to do. It recovers from panics, because the Parquet reader can panic on a
// damaged file.
func read(path string, do func(*parquet.File) error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("is damaged: %v", p)
		}
	}()
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	f, err := parquet.OpenFile(file, info.Size(), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return fmt.Errorf("is damaged: %w", err)
	}
	return do(f)
}

// readIDs returns the row IDs in a prediction log file. It reads only the first column.
func readIDs(path string) (ids []string, err error) {
	err = read(path, func(f *parquet.File) error {
		for _, group := range f.RowGroups() {
			values := parquet.NewColumnChunkValueReader(group.ColumnChunks()[idColumn])
			err := each(values.ReadValues, func(v parquet.Value) error {
				ids = append(ids, string(v.ByteArray()))
				return nil
			})
			if err = errors.Join(err, values.Close()); err != nil {
				return err
			}
		}
		return nil
	})
	return ids, err
}

// eachRow calls do for each row of a file, in order. The row is valid only during the call.
func eachRow(f *parquet.File, do func(parquet.Row) error) error {
	for _, group := range f.RowGroups() {
		rows := group.Rows()
		if err := errors.Join(each(rows.ReadRows, do), rows.Close()); err != nil {
			return err
		}
	}
	return nil
}

// each calls do for every item of a stream. next fills a buffer with the following items, like io.Reader's Read,
// and returns io.EOF at the end.
func each[T any](next func([]T) (int, error), do func(T) error) error {
	buffer := make([]T, 64)
	for {
		n, err := next(buffer)
		for _, x := range buffer[:n] {
			if err := do(x); err != nil {
				return err
			}
		}
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case n == 0:
			return io.ErrNoProgress
		}
	}
}
