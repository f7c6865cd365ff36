package parquet

import (
	"fmt"
	"strconv"

	"github.com/parquet-go/parquet-go"
)

// Spelt is the values of a column as people write them. One that is missing is empty.
func (t *Table) Spelt(column string) (texts []string, err error) {
	err = t.open(func(f *parquet.File) error {
		found, err := t.find(f, []string{column})
		if err != nil {
			return err
		}
		if found[0].leaf.MaxRepetitionLevel() > 0 {
			return fmt.Errorf("column %q has lists: want one value a row", column)
		}
		return t.each(f, found[0], func(_ int, v parquet.Value) (err error) {
			value := ""
			switch {
			case v.IsNull():
			case v.Kind() == parquet.Float:
				value = strconv.FormatFloat(float64(v.Float()), 'g', -1, 32)
			case v.Kind() == parquet.Double:
				value = strconv.FormatFloat(v.Double(), 'g', -1, 64)
			default:
				value, err = found[0].text(v)
			}
			texts = append(texts, value)
			return err
		})
	})
	return texts, err
}
