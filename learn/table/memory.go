package table

import (
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
)

// Memory describes an in-memory table that is replicated on every rank. Its slices have the same layout as those of
// a Block.
type Memory struct {
	Columns []Column // Of computes Missing, Min and Max, and names unnamed columns by their index

	Dense []float32

	Starts, Index []int32
	Values        []float32

	Target, Weight []float32
	Group          []int32
	Classes        []string // class names that Target indexes; nil for regression
}

// Of returns a Table backed by the in-memory data m. The caller must not modify m's slices afterwards.
func Of(m Memory) (*Table, error) {
	t, err := of(m)
	if err != nil {
		return nil, worker.BadInput(fmt.Errorf("table: %w", err))
	}
	return t, nil
}

func of(m Memory) (*Table, error) {
	rows, err := m.rows()
	if err != nil {
		return nil, err
	}
	all := Block{Rows: rows, Dense: m.Dense, Starts: m.Starts, Index: m.Index, Values: m.Values, Target: m.Target, Weight: m.Weight, Group: m.Group}
	t := &Table{columns: slices.Clone(m.Columns), sparse: m.Starts != nil}
	if err := describe(t.columns, all); err != nil {
		return nil, err
	}
	if m.Target != nil {
		target := []Column{{Name: "target", Categories: m.Classes}}
		if err := describe(target, Block{Rows: rows, Dense: m.Target}); err != nil {
			return nil, err
		}
		if row := slices.IndexFunc(m.Target, missing); row >= 0 {
			return nil, fmt.Errorf("row %d has no target: fill it in, or remove the row", row)
		}
		t.target = &target[0]
	}
	if row := slices.IndexFunc(m.Weight, noWeight); row >= 0 {
		return nil, fmt.Errorf("row %d has the weight %v: want a non-negative number", row, m.Weight[row])
	}

	begun := map[int32]bool{}
	for row, g := range m.Group {
		if row > 0 && g != m.Group[row-1] && begun[g] {
			return nil, fmt.Errorf("row %d: the group %d is not contiguous: sort the rows by Group", row, g)
		}
		begun[g] = true
	}

	var blocks []Block
	for first := 0; first < rows; {
		end := min(first+BlockRows, rows)
		for m.Group != nil && end < rows && m.Group[end] == m.Group[end-1] {
			end++
		}
		t.firsts, t.parts = append(t.firsts, first), append(t.parts, len(blocks))
		blocks = append(blocks, all.cut(first, end, len(t.columns)))
		first = end
	}
	t.firsts, t.parts = append(t.firsts, rows), append(t.parts, len(blocks))
	t.groups = appendRuns(nil, m.Group)
	t.load = func(part int) ([]Block, error) { return blocks[part : part+1], nil }

	var sums []checksum
	for _, array := range all.arrays() {
		sums = append(sums, checksumOf(array))
	}
	t.id = digest(t.columns, m.Classes, rows, sums)
	return t, nil
}

// rows returns the number of rows, or an error if the slices are inconsistent.
func (m Memory) rows() (int, error) {
	if len(m.Columns) == 0 {
		return 0, errors.New("has no Columns")
	}
	rows := len(m.Dense) / len(m.Columns)
	if m.Starts != nil {
		rows = len(m.Starts) - 1
	}
	switch {
	case rows < 1:
		return 0, errors.New("has no rows")
	case m.Starts == nil && len(m.Dense)%len(m.Columns) != 0:
		return 0, fmt.Errorf("%d values in Dense do not form rows of %d columns", len(m.Dense), len(m.Columns))
	case m.Starts != nil && m.Dense != nil:
		return 0, errors.New("has Dense and Starts: leave one of them out")
	case m.Starts != nil && (m.Starts[0] != 0 || !slices.IsSorted(m.Starts) || int(m.Starts[rows]) != len(m.Index) || len(m.Index) != len(m.Values)):
		return 0, errors.New("has Starts that do not rise from 0 to the length of Index and of Values")
	case m.Target != nil && len(m.Target) != rows, m.Weight != nil && len(m.Weight) != rows, m.Group != nil && len(m.Group) != rows:
		return 0, fmt.Errorf("has %d rows, %d targets, %d weights and %d in Group: want one for each row, or none",
			rows, len(m.Target), len(m.Weight), len(m.Group))
	}
	for row := range len(m.Starts) - 1 {
		last := int32(-1)
		for _, c := range m.Index[m.Starts[row]:m.Starts[row+1]] {
			if c <= last || int(c) >= len(m.Columns) {
				return 0, fmt.Errorf("row %d has the index %d: want ascending ones from 0 to %d", row, c, len(m.Columns)-1)
			}
			last = c
		}
	}
	return rows, nil
}

// describe validates the values of the columns and fills in their statistics.
func describe(columns []Column, b Block) error {
	var r ranges
	r.grow(len(columns))
	r.add(b)
	for c := range columns {
		if columns[c].Name == "" {
			columns[c].Name = strconv.Itoa(c)
		}
		r.describe(&columns[c], c, b.Rows)
	}
	check := func(row int, c *Column, v float32) error {
		switch {
		case math.IsInf(float64(v), 0):
			return fmt.Errorf("row %d, column %q is infinite: give it a number, or NaN for none", row, c.Name)
		case c.Categories != nil && !missing(v) && (v < 0 || v >= float32(len(c.Categories)) || v != float32(int(v))):
			return fmt.Errorf("row %d, column %q: %v is not the index of one of its %d categories", row, c.Name, v, len(c.Categories))
		}
		return nil
	}
	for c := range columns {
		column := &columns[c]
		if b.Starts != nil || column.Categories == nil && !math.IsInf(float64(column.Max)-float64(column.Min), 0) && !missing(column.Max-column.Min) {
			continue
		}
		for row := range b.Rows {
			if err := check(row, column, b.Dense[row*len(columns)+c]); err != nil {
				return err
			}
		}
	}
	for row := range len(b.Starts) - 1 {
		for k := b.Starts[row]; k < b.Starts[row+1]; k++ {
			if err := check(row, &columns[b.Index[k]], b.Values[k]); err != nil {
				return err
			}
		}
	}
	return nil
}

// cut returns a range of b's rows, sharing its memory.
func (b Block) cut(first, end, columns int) Block {
	out := Block{
		First: b.First + first, Rows: end - first,
		Target: within(b.Target, first, end), Weight: within(b.Weight, first, end), Group: within(b.Group, first, end),
	}
	if b.Starts == nil {
		out.Dense = within(b.Dense, first*columns, end*columns)
		return out
	}
	from, to := int(b.Starts[first]), int(b.Starts[end])
	out.Index, out.Values = within(b.Index, from, to), within(b.Values, from, to)
	for _, start := range b.Starts[first : end+1] {
		out.Starts = append(out.Starts, start-int32(from))
	}
	return out
}

func within[T any](x []T, from, to int) []T {
	if x == nil {
		return nil
	}
	return x[from:to:to]
}

// appendRuns appends the lengths of the runs of equal numbers in group.
func appendRuns(sizes, group []int32) []int32 {
	for i, g := range group {
		if i == 0 || g != group[i-1] {
			sizes = append(sizes, 0)
		}
		sizes[len(sizes)-1]++
	}
	return sizes
}

// checksum combines two CRCs with different polynomials. CPUs compute both at memory speed.
type checksum int64

func checksumOf(b []byte) checksum {
	return checksum(crc32.ChecksumIEEE(b))<<32 | checksum(kernels.CRC32C(0, b))
}

func missing(v float32) bool { return v != v }

func noWeight(w float32) bool { return !(w >= 0 && w <= math.MaxFloat32) }
