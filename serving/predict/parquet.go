package predict

import (
	"encoding/binary"
	"fmt"
	"os"
	"strconv"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/worker/data/parquet"
)

// parquetOutput is the encoder for Parquet output, with one column per output element, like csvOutput. The
// intermediate part files hold the raw elements row by row, and finish converts them to a Parquet file.
type parquetOutput []serving.Spec

func (parquetOutput) head(int) []byte { return nil }

func (parquetOutput) appendRow(out []byte, outputs []serving.Tensor, i int) ([]byte, error) {
	for _, t := range outputs {
		out = append(out, t.Part(i, i+1).Data...)
	}
	return out, nil
}

// finish converts the predictions in all of the job's part files to Parquet and writes them to f. The
// first columns are the kept ones, which the part files hold as JSON values.
func (o parquetOutput) finish(f *os.File, p *Plan) error {
	kept := p.keptTypes
	var columns []parquet.Column
	names := csvOutput{specs: o}.names()
	for _, s := range o {
		for range s.Row() {
			zero, _ := element(s.Type, make([]byte, 8))
			if len(columns) < len(kept) {
				zero = kept[len(columns)].parquet(null)
			}
			columns = append(columns, parquet.Column{Name: names[len(columns)], Zero: zero})
		}
	}
	w, err := parquet.NewWriter(f, columns)
	if err != nil {
		return err
	}
	row := make([]any, len(columns))
	for part := range p.Parts() {
		data, err := os.ReadFile(p.partFile(part))
		if err != nil {
			return err
		}
		for len(data) > 0 {
			column := 0
			for _, s := range o {
				for range s.Row() {
					var size int
					if row[column], size = element(s.Type, data); size > len(data) {
						return fmt.Errorf("%s is truncated: remove it and rerun the command", p.partFile(part))
					}
					if column < len(kept) {
						row[column] = kept[column].parquet(row[column].(string))
					}
					data = data[size:]
					column++
				}
			}
			if err := w.Write(row); err != nil {
				return err
			}
		}
	}
	return w.Close()
}

// parquet converts a kept cell from JSON to a nullable Parquet value.
func (t keptType) parquet(value string) any {
	switch n, _ := strconv.ParseInt(value, 10, 64); {
	case t == keptIntegers && value == null:
		return (*int64)(nil)
	case t == keptIntegers:
		return &n
	case value == null:
		return (*string)(nil)
	}
	value = tablefile.Cell(value)
	return &value
}

// element decodes the first element of data as a Parquet value, and returns it with its size in bytes.
func element(t serving.Type, data []byte) (v any, size int) {
	size = t.Bytes()
	if t == serving.BYTES {
		size = 4
	}
	if len(data) < size {
		return nil, size
	}
	switch t {
	case serving.FP32:
		return float32(numeric.At(t, data, 0)), size
	case serving.FP64:
		return numeric.At(t, data, 0), size
	case serving.INT64:
		return numeric.Int(t, data, 0), size
	case serving.INT32, serving.INT16, serving.INT8:
		return int32(numeric.Int(t, data, 0)), size
	case serving.UINT64:
		return uint64(numeric.Int(t, data, 0)), size
	case serving.UINT32, serving.UINT16, serving.UINT8:
		return uint32(numeric.Int(t, data, 0)), size
	case serving.BOOL:
		return data[0] != 0, size
	case serving.BYTES:
		size += int(binary.LittleEndian.Uint32(data))
		return string(data[4:min(size, len(data))]), size
	}
	return nil, size
}
