package tokens

import (
	"encoding/json"
	"errors"
	"fmt"
)

// template describes how a post-processor surrounds the tokens of one or two texts with special tokens.
type template []templatePart

// templatePart is a placeholder for a text, or a list of special tokens.
type templatePart struct {
	text    int // index of the text, 0 or 1; none for special tokens
	special []int
}

// templateItem is the JSON form of a templatePart.
type templateItem struct {
	Sequence, SpecialToken *struct{ ID string }
}

// namedID holds the ID of a post-processor's special token, which tokenizer.json writes as ["text", id].
type namedID []int

// UnmarshalJSON decodes ["text", id], and keeps only the ID.
func (n *namedID) UnmarshalJSON(file []byte) error {
	*n = namedID{none}
	return json.Unmarshal(file, &[2]any{new(string), &(*n)[0]})
}

// newTemplates returns the templates for one text and for a pair. size is the vocabulary size.
func newTemplates(steps []step, size int) (single, double template, err error) {
	a, b := templatePart{text: 0}, templatePart{text: 1}
	single, double = template{a}, template{a, b}
	seen := false
	for _, s := range steps {
		cls, sep := templatePart{none, s.CLS}, templatePart{none, s.SEP}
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
			return nil, nil, fmt.Errorf("its post_processor adds token %d, but the vocabulary has %d: save the tokenizer again", id, size)
		}
	}
	return single, double, nil
}

// template converts the items of a tokenizer.json post-processor to a template that adds special tokens around the
// given number of texts, 1 or 2.
func (s *step) template(items []templateItem, texts int) (template, error) {
	var t template
	for _, item := range items {
		switch {
		case item.SpecialToken != nil:
			token, ok := s.SpecialTokens[item.SpecialToken.ID]
			if !ok {
				return nil, lacks("post_processor", item.SpecialToken.ID)
			}
			t = append(t, templatePart{none, token.IDs})
		case item.Sequence != nil && item.Sequence.ID == "A":
			t = append(t, templatePart{text: 0})
		case item.Sequence != nil && item.Sequence.ID == "B" && texts == 2:
			t = append(t, templatePart{text: 1})
		default:
			return nil, errors.New("its post_processor has a part that is neither a text nor a special token: save the tokenizer again")
		}
	}
	if texts == 1 && len(t.fill(nil, []int{0}, nil)) != len(t.fill(nil, nil, nil))+1 {
		return nil, errors.New("its post_processor does not have the text exactly once: save the tokenizer again")
	}
	return t, nil
}

// fill appends the template's token IDs to the destination slice, substituting a and b for the first and second
// text.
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
