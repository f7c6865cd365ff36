package family

import "encoding/json"

// Embedding names the weights of a text model's token embedding table and of its output layer, and says whether
// they are tied.
type Embedding struct {
	Table string // vocabulary × width; "" for an image model
	Head  string // the weight that predicts tokens
	Tied  bool   // Head is Table
}

// Embedding returns the model's token embedding.
func (f *Family) Embedding() Embedding {
	switch n := f.network.(type) {
	case *llama:
		return Embedding{"model.embed_tokens.weight", "lm_head.weight", n.Tied}
	case *gpt2:
		return Embedding{"transformer.wte.weight", "lm_head.weight", n.Tied}
	case *bert:
		return Embedding{"bert.embeddings.word_embeddings.weight", "cls.predictions.decoder.weight", n.Tied}
	case *distilbert:
		return Embedding{"distilbert.embeddings.word_embeddings.weight", "vocab_projector.weight", n.Tied}
	}
	return Embedding{}
}

// WithEmbedding returns a copy of the model with the given vocabulary size and weight tying.
func (f *Family) WithEmbedding(vocabulary int, tied bool) (*Family, error) {
	var stored map[string]json.RawMessage
	if err := decode(f.config, &stored); err != nil {
		return nil, err
	}
	config := map[string]any{"vocab_size": vocabulary, "tie_word_embeddings": tied}
	for key, value := range stored {
		if config[key] == nil {
			config[key] = value
		}
	}
	text, err := json.MarshalIndent(config, "", "  ")
	if err != nil {
		return nil, err
	}
	return Read(text)
}
