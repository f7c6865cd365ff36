package explain

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/serving"
)

// Occlusion hides one feature of a row at a time. The feature's attribution is the resulting drop in the output
// value (Zeiler and Fergus, "Visualizing and Understanding Convolutional Networks", 2014).
const (
	maxHidden  = 4096     // features per row; in larger rows, neighbors are hidden together
	maxText    = 32 << 10 // size limit of a text to explain, in bytes
	batchRows  = 32
	batchBytes = 4 << 20
)

// hide runs the model on n variants of the explained row, each with one feature occluded, and returns the drop in
// the output value for each. add appends a variant to a batch.
func (q *request) hide(n int, add func(batch []serving.Tensor, variant int)) ([]float64, error) {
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

// cells holds the encoded elements of all input tensors of one row, concatenated in input order.
type cells struct {
	data   []byte
	starts []int // offset of each element in data, followed by len(data)
	inputs []int // index of each input's first element, followed by the element count
}

func cellsOf(row []serving.Tensor) (c cells) {
	for k, t := range row {
		c.inputs = append(c.inputs, len(c.starts))
		at := len(c.data)
		c.data = append(c.data, t.Data...)
		texts := []string(nil)
		if t.Type == serving.BYTES {
			texts, _ = serving.Strings(t.Data) // the model has already parsed them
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

// hideCells computes occlusion attributions by replacing one column, token or image patch at a time with the
// reference row's values. Elements that already equal the reference are skipped and get 0. The elements of a patch
// share its attribution equally.
func (q *request) hideCells() error {
	own, usual := cellsOf(q.row), cellsOf(q.reference)
	q.found.Attributions = make([]float64, elements(q.row))
	var differ []int
	for i := range q.found.Attributions {
		if !bytes.Equal(own.span(i, i+1), usual.span(i, i+1)) {
			differ = append(differ, i)
		}
	}
	parts := slices.Collect(slices.Chunk(differ, len(differ)/(maxHidden+1)+1))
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

// word matches a word and the white space before it.
var word = regexp.MustCompile(`\s*(\S+)`)

// hideWords computes occlusion attributions for a text by leaving out one word at a time.
func (q *request) hideWords() (err error) {
	text := string(q.row[0].Data[4:])
	words := word.FindAllStringSubmatchIndex(text, maxHidden+1)
	if len(text) > maxText || len(words) > maxHidden {
		return badRequest("the text is too long to explain: the limit is %d words and %d bytes", maxHidden, maxText)
	}
	q.found.name = func(i int) string { return text[words[i][2]:words[i][3]] }
	if len(words) == 1 { // some models reject an empty text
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
