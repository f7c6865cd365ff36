package control

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"unicode/utf8"
)

// Values holds a program's custom metrics by name. All values are finite, and the map must not be modified once it
// is sent. Structs hold it by pointer (nil if there are no metrics) so that they stay comparable.
type Values map[string]float64

// appendValues appends the encoding of values to row: the count, then each name and value.
func appendValues(row []byte, values Values) []byte {
	row = binary.AppendUvarint(row, uint64(len(values)))
	for _, name := range slices.Sorted(maps.Keys(values)) {
		row = append(binary.AppendUvarint(row, uint64(len(name))), name...)
		row = binary.LittleEndian.AppendUint64(row, math.Float64bits(values[name]))
	}
	return row
}

// cutValues decodes Values from the start of row. If row is malformed, ok is false.
func cutValues(row []byte) (_ *Values, rest []byte, ok bool) {
	count, n := binary.Uvarint(row)
	if n <= 0 {
		return nil, nil, false
	}
	row, values := row[n:], Values{}
	for range count {
		size, n := binary.Uvarint(row)
		if row = row[max(n, 0):]; n <= 0 || len(row) < 8 || size > uint64(len(row)-8) {
			return nil, nil, false
		}
		value := math.Float64frombits(binary.LittleEndian.Uint64(row[size:]))
		if math.IsNaN(value) || math.IsInf(value, 0) || !utf8.Valid(row[:size]) {
			return nil, nil, false
		}
		values[string(row[:size])], row = value, row[size+8:]
	}
	return &values, row, true
}

// Has reports whether v contains name. It returns false if v is nil.
func (v *Values) Has(name string) bool {
	if v == nil {
		return false
	}
	_, has := (*v)[name]
	return has
}

// Merged returns the union of older and newer, preferring the values in newer. It modifies neither.
func Merged(older, newer *Values) *Values {
	switch {
	case newer == nil:
		return older
	case older == nil || len(*older) == 0:
		return newer
	}
	both := maps.Clone(*older)
	maps.Copy(both, *newer)
	return &both
}
