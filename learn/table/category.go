package table

import (
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
)

// category is the code of a text in field k.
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
	}
	return float32(code)
}

// The codes of texts that are no category.
const (
	none    = -1
	unknown = -2
)

// meet finds the code of a spelling that the thread doesn't know yet.
func (sc *scanner) meet(k int, cell string) int32 {
	f, t := &sc.Fields[k], &sc.tallies[k]
	if t.Over && t.saw(sawStray) {
		return 0
	}
	name := strings.ToValidUTF8(text.Clean(cell), "\ufffd")
	target := sc.Target && k == sc.features() && !f.Verbatim
	if target {
		name = className(name)
	}
	if code, ok := f.codes[name]; ok {
		return code
	}
	// NA may be Namibia, but a class of that name is more often a gap.
	if text.NoClass(name) || target && !f.named && (name == "NA" || name == "N/A" || name == "?" || strings.EqualFold(name, "null")) {
		return none
	}
	if f.codes != nil {
		if v, _, ok := text.Float(name); ok && isWhole(v) { // 1.0 for 1
			if code, ok := f.codes[spell(v)]; ok {
				return code
			}
		}
		t.Strays++
		sc.see(k, sawStray, name)
		return unknown
	}
	if code, ok := t.codes[name]; ok {
		return code
	}
	if !t.saw(sawStray) && !text.Missing(name) {
		if _, _, number := text.Float(name); !number {
			sc.see(k, sawStray, name)
		}
	}
	if t.bytes += len(name); t.Over || len(t.names) == MostCategories || t.bytes > mostTextBytes {
		t.overflow()
		return 0
	}
	if t.codes == nil {
		t.codes = map[string]int32{}
	}
	name = strings.Clone(name)
	t.codes[name], t.names, t.counts = int32(len(t.names)), append(t.names, name), append(t.counts, 0)
	return t.codes[name]
}

// className is one name for True and TRUE, and for 1, +1 and 1.0.
func className(name string) string {
	if _, ok := text.Boolean(name); ok {
		return strings.ToLower(name)
	}
	if strings.ContainsAny(name, "+.") {
		if v, mark, ok := text.Float(name); ok && mark != text.PointOrThousands && isWhole(v) {
			return spell(v)
		}
	}
	return name
}
