package serving

// A Cell holds the text of one cell in a request to a tabular model.
type Cell struct {
	Row, Column int // zero-based position in the model's input
	Text        string
}
