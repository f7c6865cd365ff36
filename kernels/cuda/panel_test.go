package cuda

import "testing"

func TestPanelsAlignGPT2Head(t *testing.T) {
	const tokens, width, vocabulary = 16384, 768, 50257
	buffer := panelBuffer{1 << 40, panelFloats, panelTile}
	for name, p := range map[string]Product{
		"tied forward":           {M: tokens, N: vocabulary, K: width, TransB: true, LDA: width, LDB: width, LDC: vocabulary},
		"tied input gradient":    {M: tokens, N: width, K: vocabulary, LDA: vocabulary, LDB: width, LDC: width},
		"tied weight gradient":   {M: vocabulary, N: width, K: tokens, TransA: true, LDA: vocabulary, LDB: width, LDC: width},
		"untied forward":         {M: tokens, N: vocabulary, K: width, LDA: width, LDB: vocabulary, LDC: vocabulary},
		"untied input gradient":  {M: tokens, N: width, K: vocabulary, TransB: true, LDA: vocabulary, LDB: vocabulary, LDC: width},
		"untied weight gradient": {M: width, N: vocabulary, K: tokens, TransA: true, LDA: width, LDB: vocabulary, LDC: vocabulary},
	} {
		plan, ok := buffer.plan(p)
		if !ok {
			t.Fatalf("%s: no plan", name)
		}
		from := 0
		for from < vocabulary {
			_, staged := plan.panel(from)
			extents := staged.extents()
			for _, m := range staged.matrices() {
				if m.at%16 != 0 || m.stride%4 != 0 || m.at.At(extents[m.rows]*m.stride) > buffer.at.At(buffer.floats) {
					t.Fatalf("%s, column %d: %+v is misaligned or overruns the buffer", name, from, m)
				}
			}
			if from < vocabulary-1 && extents[plan.along]%4 != 0 {
				t.Errorf("%s, column %d: sizes %v are not multiples of 4", name, from, extents)
			}
			from += extents[plan.along]
		}
		if from != vocabulary {
			t.Errorf("%s: the panels cover %d columns, want %d", name, from, vocabulary)
		}
	}
}

func TestPanelsSkipUnsuitableProducts(t *testing.T) {
	buffer := panelBuffer{0, panelFloats, panelTile}
	for name, p := range map[string]Product{
		"aligned":            {M: 16384, N: 50304, K: 768},
		"one token":          {M: 1, N: 50257, K: 768},
		"two odd dimensions": {M: 16384, N: 50257, K: 769},
		"too many rows":      {M: 1 << 20, N: 1001, K: 768},
		"offsets overflow":   {M: 100000, N: 50257, K: 768},
	} {
		p.LDA, p.LDB, p.LDC = p.K, p.N, p.N
		if plan, ok := buffer.plan(p); ok {
			t.Errorf("%s: got plan %+v, want none", name, plan)
		}
	}
}
