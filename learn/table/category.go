package table

import (
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
)

// category returns the integer code of a cell in the categorical field k, or NaN if the cell is missing or not a
// known category.
func (sc *scanner) category(k int, cell string) float32 {
	f, t := &sc.Fields[k], &sc.tallies[k]
	if code, ok := f.codes[cell]; ok {
		return float32(code)
	}
	code, ok := t.codes[cell]
	if !ok {
		code = sc.meet(k, cell)
		if !t.Over && code != unknown && len(t.codes) < 2*MostCategories {
			if t.codes == nil {
				t.codes = map[string]int32{}
			}
			t.codes[strings.Clone(cell)] = code
		}
	}
	if code < 0 {
		return nan()
	}
	if t.counts != nil {
		t.counts[code]++
		if sc.Target && k == sc.features() {
			files := t.classFiles(t.names[code])
			files.SetBit(files, sc.at.File, 1)
		}
	}
	return float32(code)
}

// Category codes for a missing value (none), and for a string that is not among the training categories (unknown).
const (
	none    = -1
	unknown = -2
)

// meet returns the category code for a cell of field k whose exact text this scanner has not seen before. It adds a
// new category unless the field's categories are already final.
func (sc *scanner) meet(k int, cell string) int32 {
	f, t := &sc.Fields[k], &sc.tallies[k]
	if f.known != nil {
		code, unseen := f.known.Index(cell)
		if unseen {
			t.Strays++
			sc.see(k, sawStray, text.Category(cell))
			return unknown
		}
		return int32(code)
	}
	kind := text.None
	if t.typing {
		c := text.Parse(cell)
		if kind = c.Kind; kind == text.Words && !t.saw(sawStray) {
			sc.see(k, sawStray, text.Clean(cell))
		}
		t.observe(c, cell, sc.at)
	}
	name := text.Category(cell)
	target := sc.Target && k == sc.features() && !f.Verbatim
	if target {
		name = className(name)
	}
	// NA may be Namibia, but in a target it more often means a missing value.
	if text.Null(name) || target && !f.named && (name == "NA" || name == "N/A" || name == "?" || strings.EqualFold(name, "null")) ||
		(f.trial == trying || f.padded) && kind == text.None {
		return none
	}
	if code, ok := t.codes[name]; ok {
		return code
	}
	t.bytes += len(name)
	if t.Over || len(t.names) == MostCategories || t.bytes > mostTextBytes {
		t.overflow()
		t.count(kind, 1)
		return 0
	}
	if t.codes == nil {
		t.codes = map[string]int32{}
	}
	name = strings.Clone(name)
	t.codes[name], t.names, t.counts = int32(len(t.names)), append(t.names, name), append(t.counts, 0)
	return t.codes[name]
}

// className normalizes a class name, so that True equals TRUE, and 1 equals +1 and 1.0.
func className(name string) string {
	canonical := text.Canonical(name)
	_, signs, number := text.Float(name)
	if canonical == "" || number && (!strings.ContainsAny(name, "+.") || strings.Contains(canonical, ".") || signs&text.PointOrThousands != 0) {
		return name
	}
	if canonical == "-0" {
		return "0"
	}
	return canonical
}
