package explain

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/serving"
)

// Occlusion hides one part of a row at a time. The part's attribution is what the value loses by that
// (Zeiler and Fergus, "Visualizing and Understanding Convolutional Networks", 2014).
const (
	mostHidden = 4096     // parts of a row; where it has more numbers, neighbours are hidden together
	mostText   = 32 << 10 // bytes
	batchRows  = 32
	batchBytes = 4 << 20
)

// hide is what the value loses in each of n variants of the row. add appends one to a batch.
func (q *question) hide(n int, add func(batch []serving.Tensor, variant int)) ([]float64, error) {
	size := 1
	for _, t := range q.row {
		size += len(t.Data)
	}
	rows := min(batchRows, max(batchBytes/size, 1))
	if q.model.Mixes {
		rows = 1
	}
	lost, batch := make([]float64, 0, n), make([]serving.Tensor, len(q.row))
	for from := 0; from < n; from += rows {
		to := min(from+rows, n)
		for k, t := range q.row {
			batch[k] = serving.Tensor{Name: t.Name, Type: t.Type, Shape: append([]int{to - from}, t.Shape[1:]...), Data: batch[k].Data[:0]}
		}
		for variant := from; variant < to; variant++ {
			add(batch, variant)
		}
		values, err := q.values(batch)
		if err != nil {
			return nil, err
		}
		for _, v := range values {
			lost = append(lost, q.found.Value-v)
		}
	}
	return lost, nil
}

// cells is the elements of a row, input after input.
type cells struct {
	data   []byte
	starts []int // of each element in data, and then its end
	inputs []int // the first element of each input, and then their number
}

func cellsOf(row []serving.Tensor) (c cells) {
	for k, t := range row {
		c.inputs = append(c.inputs, len(c.starts))
		at := len(c.data)
		c.data = append(c.data, t.Data...)
		texts := []string(nil)
		if t.Type == serving.BYTES {
			texts, _ = serving.Strings(t.Data) // the model has read them
		}
		for i := range elements(row[k : k+1]) {
			c.starts = append(c.starts, at)
			at += t.Type.Bytes()
			if texts != nil {
				at += 4 + len(texts[i])
			}
		}
	}
	c.inputs, c.starts = append(c.inputs, len(c.starts)), append(c.starts, len(c.data))
	return c
}

func (c *cells) span(from, to int) []byte { return c.data[c.starts[from]:c.starts[to]] }

// hideCells puts the reference's numbers in place of a column, a token or a patch. Those that are the
// reference's already cost nothing, and get 0. The numbers of a patch share its attribution.
func (q *question) hideCells() error {
	own, usual := cellsOf(q.row), cellsOf(q.reference)
	q.found.Attributions = make([]float64, elements(q.row))
	var differ []int
	for i := range q.found.Attributions {
		if !bytes.Equal(own.span(i, i+1), usual.span(i, i+1)) {
			differ = append(differ, i)
		}
	}
	parts := slices.Collect(slices.Chunk(differ, len(differ)/(mostHidden+1)+1))
	if f, ok := q.frame(q.row[0].Shape[1:]); ok && len(q.row[0].Shape) > 2 {
		parts = f.patches(differ)
	}
	lost, err := q.hide(len(parts), func(batch []serving.Tensor, variant int) {
		part := parts[variant]
		for k := range batch {
			data, at, end := batch[k].Data, own.inputs[k], own.inputs[k+1]
			for ; len(part) > 0 && part[0] < end; at, part = part[0]+1, part[1:] {
				data = append(append(data, own.span(at, part[0])...), usual.span(part[0], part[0]+1)...)
			}
			batch[k].Data = append(data, own.span(at, end)...)
		}
	})
	for p, loss := range lost {
		for _, i := range parts[p] {
			q.found.Attributions[i] = loss / float64(len(parts[p]))
		}
	}
	return err
}

// word is one with the space before it.
var word = regexp.MustCompile(`\s*(\S+)`)

// hideWords leaves out one word at a time.
func (q *question) hideWords() (err error) {
	text := string(q.row[0].Data[4:])
	words := word.FindAllStringSubmatchIndex(text, mostHidden+1)
	if len(text) > mostText || len(words) > mostHidden {
		return refuse("the text is too long to explain: at most %d words in %d bytes are", mostHidden, mostText)
	}
	q.found.name = func(i int) string { return text[words[i][2]:words[i][3]] }
	if len(words) == 1 { // not every model takes an empty text
		q.found.Attributions = []float64{q.found.Value - q.found.Base}
		return nil
	}
	q.found.Attributions, err = q.hide(len(words), func(batch []serving.Tensor, i int) {
		rest := text[:words[i][0]] + text[words[i][1]:]
		if i == 0 {
			rest = strings.TrimLeft(rest, " ")
		}
		batch[0].Data = serving.AppendString(batch[0].Data, rest)
	})
	return err
}
