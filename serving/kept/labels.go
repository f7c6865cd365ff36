package kept

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
)

// maxLabels is the maximum number of labels per request.
const maxLabels = 100_000

var errMany = fmt.Errorf("there are more than %d labels: send them in several requests", maxLabels)

// A label is the ground truth for one row.
type label struct{ id, value string }

// A scalar is a JSON string, number or boolean, as text.
type scalar string

func (s *scalar) UnmarshalJSON(value []byte) error {
	switch value[0] {
	case '"':
		return json.Unmarshal(value, (*string)(s))
	case '[', '{':
		return errors.New("an id or a label must not be a list or an object")
	case 'n':
		return nil
	}
	*s = scalar(value)
	return nil
}

// parseJSON reads {"labels": [{"id": "a", "label": 7}, ...]}.
func parseJSON(body []byte) (labels []label, err error) {
	const want = `want {"labels": [{"id": ID, "label": LABEL}, ...]}, or text/csv with the columns id and label`
	if bytes.Count(body, []byte("{")) > 4*maxLabels {
		return nil, errMany
	}
	var request struct{ Labels []struct{ ID, Label scalar } }
	if err := json.Unmarshal(body, &request); err != nil && !errors.As(err, new(*json.UnmarshalTypeError)) {
		return nil, fmt.Errorf("%w: %s", err, want)
	} else if err != nil || len(request.Labels) == 0 {
		return nil, errors.New(want)
	}
	if len(request.Labels) > maxLabels {
		return nil, errMany
	}
	for i, l := range request.Labels {
		if l.ID == "" {
			return nil, fmt.Errorf("label %d has no id: %s", i+1, want)
		}
		labels = append(labels, label{string(l.ID), string(l.Label)})
	}
	return labels, nil
}

// parseCSV reads a table with the columns id and label. Other columns are ignored.
func parseCSV(body []byte) (labels []label, err error) {
	form, err := text.SurveyTable(bytes.NewReader(body), "", 0)
	if err != nil {
		return nil, fmt.Errorf("the request: %w", err)
	}
	lines, err := form.Rows(bytes.NewReader(body), text.Place{})
	if err != nil {
		return nil, fmt.Errorf("the request: %w", err)
	}
	names, err := lines.Header()
	id, value := text.Find(names, "id"), text.Find(names, "label")
	if err != nil || id < 0 || value < 0 {
		return nil, errors.New("want a header line with the columns id and label")
	}
	lines.Expect(len(names))
	for {
		fields, err := lines.Read()
		switch {
		case errors.Is(err, io.EOF) && len(labels) > 0:
			return labels, nil
		case errors.Is(err, io.EOF):
			return nil, errors.New("the request has no labels: want one line per label")
		case err != nil:
			return nil, fmt.Errorf("the request: %w", err)
		case len(labels) == maxLabels:
			return nil, errMany
		}
		l := label{strings.Clone(text.Clean(fields[id])), strings.Clone(text.Clean(fields[value]))}
		if l.id == "" {
			return nil, fmt.Errorf("label %d has no id", len(labels)+1)
		}
		labels = append(labels, l)
	}
}
