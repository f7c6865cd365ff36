package tokens

import (
	"encoding/json"
	"errors"
	"fmt"
)

// template is what a post-processor makes of one text, or of two: special tokens around theirs.
type template []part

// part is the tokens of a text, or special ones.
type part struct {
	text    int // 0 or 1, or none
	special []int
}

// templateItem is a part as the file has it.
type templateItem struct {
	Sequence, SpecialToken *struct{ ID string }
}

// namedID is a special token of the file: ["text", id].
type namedID []int

// UnmarshalJSON keeps the id.
func (n *namedID) UnmarshalJSON(file []byte) error {
	*n = namedID{none}
	return json.Unmarshal(file, &[2]any{new(string), &(*n)[0]})
}

// newTemplates are those for one text and for two, in a vocabulary of some size.
func newTemplates(steps []step, size int) (single, double template, err error) {
	a, b := part{text: 0}, part{text: 1}
	single, double = template{a}, template{a, b}
	seen := false
	for _, s := range steps {
		cls, sep := part{none, s.CLS}, part{none, s.SEP}
		switch s.Type {
		case "ByteLevel": // changes offsets only
			continue
		case "BertProcessing":
			single, double = template{cls, a, sep}, template{cls, a, sep, b, sep}
		case "RobertaProcessing":
			single, double = template{cls, a, sep}, template{cls, a, sep, sep, b, sep}
		case "TemplateProcessing":
			if single, err = s.template(s.Single, 1); err == nil {
				double, err = s.template(s.Pair, 2)
			}
		default:
			err = unknown("post_processor", s.Type)
		}
		if err == nil && seen {
			err = unknown("second post_processor", s.Type)
		}
		seen = true
		if err != nil {
			return nil, nil, err
		}
	}
	for _, id := range double.fill(single.fill(nil, nil, nil), nil, nil) {
		if id < 0 || id >= size {
			return nil, nil, fmt.Errorf("its post_processor adds token %d, but the vocabulary has %d: save the tokenizer anew", id, size)
		}
	}
	return single, double, nil
}

// template is that of some items, for so many texts.
func (s *step) template(items []templateItem, texts int) (template, error) {
	var t template
	for _, item := range items {
		switch {
		case item.SpecialToken != nil:
			token, ok := s.SpecialTokens[item.SpecialToken.ID]
			if !ok {
				return nil, lacks("post_processor", item.SpecialToken.ID)
			}
			t = append(t, part{none, token.IDs})
		case item.Sequence != nil && item.Sequence.ID == "A":
			t = append(t, part{text: 0})
		case item.Sequence != nil && item.Sequence.ID == "B" && texts == 2:
			t = append(t, part{text: 1})
		default:
			return nil, errors.New("its post_processor has a part that is neither a text nor a special token: save the tokenizer anew")
		}
	}
	if texts == 1 && len(t.fill(nil, []int{0}, nil)) != len(t.fill(nil, nil, nil))+1 {
		return nil, errors.New("its post_processor does not have the text exactly once: save the tokenizer anew")
	}
	return t, nil
}

// fill appends the template with the tokens of its texts.
func (t template) fill(to, a, b []int) []int {
	for _, p := range t {
		switch p.text {
		case 0:
			to = append(to, a...)
		case 1:
			to = append(to, b...)
		default:
			to = append(to, p.special...)
		}
	}
	return to
}
