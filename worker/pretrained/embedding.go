package pretrained

import (
	"fmt"
	"strings"
)

// fitEmbedding adjusts the model's vocabulary size and weight tying to its tensors. As in transformers and PEFT, a
// tied head is untied if the base stores a head that differs from the embedding, or if adapters change only one of
// the two. If the adapters include a resized embedding, it determines the vocabulary size.
func (f *File) fitEmbedding() (err error) {
	e := f.family.Embedding()
	if e.Table == "" {
		return nil
	}
	// is reports whether a stored tensor name refers to weight. Files saved without a head omit the first component
	// of the name.
	is := func(name, weight string) bool { return strings.HasSuffix("."+weight, "."+name) }
	var table, head string
	for _, name := range f.weights.Names() {
		if is(name, e.Table) {
			table = name
		} else if name == e.Head {
			head = name
		}
	}
	tied := e.Tied
	if tied && table != "" && head != "" {
		if tied, err = f.weights.Equal(table, head); err != nil {
			return fmt.Errorf("model %s: reading its embedding: %w", f.name, err)
		}
	}
	f.copiesHead = tied
	vocabulary := f.family.Vocabulary
	if a := f.adapter; a != nil {
		for _, t := range a.tensors {
			isTable, isHead := is(t.weight, e.Table), t.weight == e.Head
			if isTable && t.part == "" && len(t.Shape) == 2 {
				vocabulary = t.Shape[0]
			}
			if (isTable || isHead) && (t.part != "" || a.config.saves(t.weight) && !a.config.Tie) {
				tied = false
			}
		}
	}
	f.copiesHead = f.copiesHead && !tied
	if tied == e.Tied && vocabulary == f.family.Vocabulary {
		return nil
	}
	if f.family, err = f.family.WithEmbedding(vocabulary, tied); err != nil {
		return fmt.Errorf("model %s with an embedding of %d rows: %w", f.name, vocabulary, err)
	}
	return nil
}
