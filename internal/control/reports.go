package control

import (
	"encoding/binary"
	"math"
)

// Reports travel in a row, as numbers: ranks tell thousands a second, and their launcher shares the
// processors with them.
//
//	length of the member's name, name, whole numbers, a bit for each truth, float64s
//
// Whole numbers are varints of encoding/binary, floats little-endian.

// wholes are the whole numbers of r in the order in which they travel.
func (r *Report) wholes() [9]*int {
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

// appendReport adds r to a row.
func appendReport(row []byte, r *Report) []byte {
	row = binary.AppendUvarint(row, uint64(len(r.Member)))
	row = append(row, r.Member...)
	row = binary.AppendUvarint(row, r.Generation)
	for _, n := range r.wholes() {
		row = binary.AppendVarint(row, int64(*n))
	}
	var truths byte
	if r.NotFinite {
		truths |= bitNotFinite
	}
	if r.Skipped {
		truths |= bitSkipped
	}
	if r.NoLoss {
		truths |= bitNoLoss
	}
	if r.Values != nil {
		truths |= bitValues
	}
	if r.Histograms != nil {
		truths |= bitHistograms
	}
	if r.LeftOut != nil {
		truths |= bitLeftOut
	}
	if r.What != "" {
		truths |= bitWhat
	}
	row = append(row, truths)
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

// cutReport takes the first report off a row, unless that is malformed. Its member's name is former,
// where it is the same.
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
	for _, to := range r.wholes() {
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

// finite says whether JSON can say all numbers of r.
func (r *Report) finite() bool {
	for _, x := range r.floats() {
		if math.IsNaN(*x) || math.IsInf(*x, 0) {
			return false
		}
	}
	return true
}
