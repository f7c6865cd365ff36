package rows

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
)

// CSV encodes outputs as CSV. To prevent formula injection, it prefixes an apostrophe to any string that a
// spreadsheet would run as a formula.
type CSV struct {
	Verbatim bool // disables the apostrophe
	Guarded  int  // number of fields that got an apostrophe
}

// AppendCSV is like [CSV.Append] with the default settings.
func AppendCSV(out []byte, outputs []serving.Tensor, i int) ([]byte, error) {
	return new(CSV).Append(out, outputs, i)
}

// Append appends row i of a model's outputs to out as a line.
func (c *CSV) Append(out []byte, outputs []serving.Tensor, i int) ([]byte, error) {
	for k, t := range outputs {
		if t.Type == serving.BYTES {
			part := t.Part(i, i+1)
			texts, err := serving.Strings(part.Data)
			if err != nil {
				return nil, err
			}
			for at, text := range texts {
				if k > 0 || at > 0 {
					out = append(out, ',')
				}
				out = append(out, c.Quote(text)...)
			}
			continue
		}
		width := t.Type.Count(t.Data) / t.Rows()
		for at := range width {
			if k > 0 || at > 0 {
				out = append(out, ',')
			}
			out, _ = numeric.AppendText(out, t.Type, t.Data, i*width+at) // CSV can hold NaN and infinity
		}
	}
	return append(out, '\n'), nil
}

// formulas are the characters that can make a spreadsheet treat a CSV field as a formula if the field begins with
// them.
const formulas = "=+-@\t\r"

// Quote is like [CSV.Quote] with the default settings.
func Quote(text string) string { return new(CSV).Quote(text) }

// Quote returns text as a CSV field, escaped as necessary.
func (c *CSV) Quote(text string) string {
	if !c.Verbatim && text != "" && strings.IndexByte(formulas, text[0]) >= 0 {
		if _, err := strconv.ParseFloat(text, 64); err != nil {
			text = "'" + text
			c.Guarded++
		}
	}
	if strings.ContainsAny(text, "\",\n\r") {
		return `"` + strings.ReplaceAll(text, `"`, `""`) + `"`
	}
	return text
}

// CountGuarded counts the fields of a CSV file that are escaped against spreadsheet formula injection: those that
// begin with an apostrophe followed by a character such as = or +.
func CountGuarded(file *bufio.Reader) (count int, err error) {
	quoted, at, apostrophe := false, 0, false // at is the position in the field, without quotes
	for {
		c, err := file.ReadByte()
		switch {
		case errors.Is(err, io.EOF):
			return count, nil
		case err != nil:
			return 0, err
		case c == '"':
			quoted = !quoted
		case !quoted && (c == ',' || c == '\n'):
			at = 0
		default:
			if at == 1 && apostrophe && strings.IndexByte(formulas, c) >= 0 {
				count++
			}
			at, apostrophe = at+1, c == '\''
		}
	}
}

// GuardNotice returns a warning that count CSV fields were prefixed with an apostrophe to prevent formula
// injection. It names the flag that turns this off.
func GuardNotice(count int) string {
	return fmt.Sprintf("fields that begin with =, +, - or @ were prefixed with an apostrophe, %d in all, "+
		"so that spreadsheets don't run them: --verbatim-csv leaves them unchanged", count)
}
