package serving

// Cell is the text of one cell of a request to the model of a table.
type Cell struct {
	Row, Column int // from 0, in the model's input
	Text        string
}
