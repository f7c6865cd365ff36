package control

import (
	"encoding/binary"
	"math"
	"unicode/utf8"
)

// Bins is the number of bins in a histogram.
const Bins = 30

// Histogram describes the finite values of a parameter, or a sample of them.
type Histogram struct {
	Name         string
	Min, Max     float64
	Sum, Squares float64
	Counts       [Bins]uint16 // in bins of equal width from Min to Max
}

// Histograms holds the histograms of a model's parameters at one training step. It must not be modified once it is
// sent. Structs hold it by pointer, so that they stay comparable.
type Histograms []Histogram

func (h *Histogram) floats() [4]*float64 { return [...]*float64{&h.Min, &h.Max, &h.Sum, &h.Squares} }

// appendHistograms appends the encoding of all to row: the count, then each histogram's name, floats and bin
// counts.
func appendHistograms(row []byte, all Histograms) []byte {
	row = binary.AppendUvarint(row, uint64(len(all)))
	for _, h := range all {
		row = append(binary.AppendUvarint(row, uint64(len(h.Name))), h.Name...)
		for _, x := range h.floats() {
			row = binary.LittleEndian.AppendUint64(row, math.Float64bits(*x))
		}
		for _, n := range h.Counts {
			row = binary.LittleEndian.AppendUint16(row, n)
		}
	}
	return row
}

// cutHistograms decodes histograms from the start of row. If row is malformed, ok is false.
func cutHistograms(row []byte) (_ *Histograms, rest []byte, ok bool) {
	const numbers = 4*8 + Bins*2
	count, n := binary.Uvarint(row)
	if n <= 0 {
		return nil, nil, false
	}
	row, all := row[n:], Histograms{}
	for range count {
		size, n := binary.Uvarint(row)
		if row = row[max(n, 0):]; n <= 0 || len(row) < numbers || size > uint64(len(row)-numbers) || !utf8.Valid(row[:size]) {
			return nil, nil, false
		}
		h := Histogram{Name: string(row[:size])}
		row = row[size:]
		for _, to := range h.floats() {
			*to, row = math.Float64frombits(binary.LittleEndian.Uint64(row)), row[8:]
			if math.IsNaN(*to) || math.IsInf(*to, 0) {
				return nil, nil, false
			}
		}
		for i := range h.Counts {
			h.Counts[i], row = binary.LittleEndian.Uint16(row), row[2:]
		}
		all = append(all, h)
	}
	return &all, row, true
}
