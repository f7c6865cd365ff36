package optim

// A Gradient holds one value per parameter. If Width is not 0, it is a sparse gradient for some rows of an
// embedding table. Each entry is then a row index followed by Width values. No row may appear twice, and updates
// leave all other rows unchanged.
type Gradient struct {
	Data  []float32
	Width int
}

// each calls update for every range of the n parameters that has a gradient.
func (g Gradient) each(n int, update func(lo, hi int, g []float32)) {
	if g.Width == 0 {
		update(0, n, g.Data)
		return
	}
	for rows := g.Data; len(rows) > 0; rows = rows[1+g.Width:] {
		lo := int(rows[0]) * g.Width
		update(lo, lo+g.Width, rows[1:1+g.Width])
	}
}
