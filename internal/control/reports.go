package control

import (
	"encoding/binary"
	"math"
)

// Reports are concatenated in a binary encoding, because ranks send thousands per second and the launcher competes
// with them for CPU. Each report is encoded as:
//
//	length of the member ID, member ID, integers, a byte of flags, float64s
//
// Integers are encoding/binary varints, and floats are little-endian.

// ints returns the integer fields of r in wire order.
func (r *Report) ints() [9]*int {
	return [...]*int{&r.Rank, &r.Size, &r.Step, &r.Steps, &r.Epoch, &r.Epochs, &r.StepOfEpoch, &r.StepsPerEpoch, &r.Samples}
}

func (r *Report) floats() [10]*float64 {
	return [...]*float64{&r.T, &r.Loss, &r.GradNorm, &r.ComputeMS, &r.CommMS, &r.InputMS, &r.WaitMS, &r.OptimizerMS, &r.SaveMS, &r.OtherMS}
}

const (
	bitNotFinite = 1 << iota
	bitSkipped
	bitNoLoss
	bitValues
	bitHistograms
	bitLeftOut
	bitWhat
)

// appendReport appends the encoding of r to row.
func appendReport(row []byte, r *Report) []byte {
	row = binary.AppendUvarint(row, uint64(len(r.Member)))
	row = append(row, r.Member...)
	row = binary.AppendUvarint(row, r.Generation)
	for _, n := range r.ints() {
		row = binary.AppendVarint(row, int64(*n))
	}
	var flags byte
	if r.NotFinite {
		flags |= bitNotFinite
	}
	if r.Skipped {
		flags |= bitSkipped
	}
	if r.NoLoss {
		flags |= bitNoLoss
	}
	if r.Values != nil {
		flags |= bitValues
	}
	if r.Histograms != nil {
		flags |= bitHistograms
	}
	if r.LeftOut != nil {
		flags |= bitLeftOut
	}
	if r.What != "" {
		flags |= bitWhat
	}
	row = append(row, flags)
	for _, x := range r.floats() {
		row = binary.LittleEndian.AppendUint64(row, math.Float64bits(*x))
	}
	if r.What != "" {
		row = append(binary.AppendUvarint(row, uint64(len(r.What))), r.What...)
	}
	if r.Values != nil {
		row = appendValues(row, *r.Values)
	}
	if r.Histograms != nil {
		row = appendHistograms(row, *r.Histograms)
	}
	if r.LeftOut != nil {
		row = appendValues(row, *r.LeftOut)
	}
	return row
}

// cutReport decodes the first report in row. If row is malformed, ok is false. The argument former is a member ID
// decoded earlier. If the report has the same ID, that string is reused to avoid an allocation.
func cutReport(row []byte, former string) (r Report, rest []byte, ok bool) {
	size, n := binary.Uvarint(row)
	if row = row[max(n, 0):]; n <= 0 || size > uint64(len(row)) {
		return r, nil, false
	}
	r.Member = former
	if string(row[:size]) != former {
		r.Member = string(row[:size])
	}
	row = row[size:]
	if r.Generation, n = binary.Uvarint(row); n <= 0 {
		return r, nil, false
	}
	row = row[n:]
	for _, to := range r.ints() {
		whole, n := binary.Varint(row)
		*to = int(whole)
		if n <= 0 {
			return r, nil, false
		}
		row = row[n:]
	}
	floats := r.floats()
	if len(row) < 1+8*len(floats) {
		return r, nil, false
	}
	r.NotFinite, r.Skipped = row[0]&bitNotFinite != 0, row[0]&bitSkipped != 0
	r.NoLoss = row[0]&bitNoLoss != 0
	hasWhat := row[0]&bitWhat != 0
	hasValues, hasHistograms, hasLeftOut := row[0]&bitValues != 0, row[0]&bitHistograms != 0, row[0]&bitLeftOut != 0
	row = row[1:]
	for _, to := range floats {
		*to = math.Float64frombits(binary.LittleEndian.Uint64(row))
		row = row[8:]
	}
	if !r.finite() {
		return r, nil, false
	}
	if hasWhat {
		if size, n = binary.Uvarint(row); n <= 0 || size > uint64(len(row)-n) {
			return r, nil, false
		}
		r.What, row = string(row[n:][:size]), row[n+int(size):]
	}
	ok = true
	if hasValues {
		r.Values, row, ok = cutValues(row)
	}
	if ok && hasHistograms {
		r.Histograms, row, ok = cutHistograms(row)
	}
	if ok && hasLeftOut {
		r.LeftOut, row, ok = cutValues(row)
	}
	return r, row, ok
}

// finite reports whether all floats in r are finite, as JSON requires.
func (r *Report) finite() bool {
	for _, x := range r.floats() {
		if math.IsNaN(*x) || math.IsInf(*x, 0) {
			return false
		}
	}
	return true
}
