package optim

// A Gradient is the dense or sparse gradient of a parameter tensor. If Width is 0, Data holds one value per
// parameter. Otherwise the gradient covers only some rows of an embedding table, and Data holds, for each of them,
// the row index followed by Width values. No row may appear twice. Updates leave all other rows unchanged.
type Gradient struct {
	Data  []float32
	Width int
}

// each calls update with each range [lo, hi) of parameters that g covers, and the gradient of that range. A dense
// gradient has one range of all n parameters, and a sparse one has a range per row.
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
