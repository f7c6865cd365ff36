package tokens

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/gorun-ml/gorun/internal/ml/settings"
)

// tokenizerFile is the decoded contents of a tokenizer.json. Its truncation and padding lengths are ignored,
// because transformers also applies them only on request.
type tokenizerFile struct {
	Added         []addedToken               `json:"added_tokens"`
	Normalizer    *step                      `json:"normalizer"`
	PreTokenizer  *step                      `json:"pre_tokenizer"`
	Model         modelFile                  `json:"model"`
	PostProcessor *step                      `json:"post_processor"`
	Decoder       *step                      `json:"decoder"`
	Truncation    struct{ Direction string } `json:"truncation"`
}

// fileKeys lists the keys of tokenizer.json that are ignored without a warning, because they don't affect the token
// IDs. They hold lengths, offsets, token types and redundant values.
var fileKeys = settings.Rules{Harmless: "version padding max_length strategy stride trim_offsets type_id id tokens str_rep"}

// step is one stage of the pipeline in a tokenizer.json: a normalizer, pre-tokenizer, post-processor or decoder. It
// has the fields of all step types, and Type determines which apply.
type step struct {
	Type string

	Normalizers, PreTokenizers, Processors, Decoders []*step // Sequence

	Pattern  struct{ String, Regex string } // Replace, Split
	Content  string                         // Replace, Strip
	Behavior string                         // Split
	Invert   bool

	Prepend    string
	Charsmap   []byte `json:"precompiled_charsmap"`
	StripLeft  bool   `json:"strip_left"`
	StripRight bool   `json:"strip_right"`

	CleanText    bool  `json:"clean_text"` // BertNormalizer
	Chinese      bool  `json:"handle_chinese_chars"`
	StripAccents *bool `json:"strip_accents"`
	Lowercase    bool

	IndividualDigits bool   `json:"individual_digits"`
	UseRegex         *bool  `json:"use_regex"`        // ByteLevel
	AddPrefixSpace   *bool  `json:"add_prefix_space"` // ByteLevel, Metaspace
	PrependScheme    string `json:"prepend_scheme"`
	Replacement      string
	Split            *bool

	CLS, SEP      namedID // post-processors
	Single, Pair  []templateItem
	SpecialTokens map[string]struct{ IDs []int } `json:"special_tokens"`

	Prefix      string // decoders
	Cleanup     bool
	Start, Stop int
}

// flat returns the steps nested in a tokenizer.json step of type Sequence, recursively. For any other type it
// returns just s, and for a nil s it returns nil.
func (s *step) flat() (steps []step) {
	if s == nil {
		return nil
	}
	if s.Type != "Sequence" {
		return []step{*s}
	}
	for _, inner := range slices.Concat(s.Normalizers, s.PreTokenizers, s.Processors, s.Decoders) {
		steps = append(steps, inner.flat()...)
	}
	return steps
}

// or returns *setting, or the given default if the file omits the setting.
func or[T any](setting *T, otherwise T) T {
	if setting == nil {
		return otherwise
	}
	return *setting
}

func unknown(what, name string) error {
	return fmt.Errorf("the %s, %#.300q, is not supported: "+
		"tokenize with Hugging Face's tokenizers library, and read the tokens with tokens.Open", what, name)
}

func lacks(what, token string) error {
	return fmt.Errorf("its %s needs the token %.40q, which is not in the vocabulary: save the tokenizer again", what, token)
}

func damaged(err error) error {
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		err = fmt.Errorf("%.40s at %.80q", wrong.Value, wrong.Field)
	}
	return fmt.Errorf("is truncated or is not a tokenizer.json (%w): download or save it again", err)
}

// withoutPath removes the path from err, because the caller already prints it.
func withoutPath(err error) error {
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		return p.Err
	}
	return err
}

// JSON returns the tokenizer in tokenizer.json format. The caller must not modify the result.
func (t *Tokenizer) JSON() []byte { return t.file }

// ParseTokenizer is like ReadTokenizer, but takes the contents of a tokenizer.json. It retains file, and prints no
// warnings.
func ParseTokenizer(file []byte) (*Tokenizer, error) {
	t, _, err := parse(file)
	return t, err
}

func parse(file []byte) (*Tokenizer, *tokenizerFile, error) {
	f := new(tokenizerFile)
	if err := json.Unmarshal(file, f); err != nil {
		return nil, nil, damaged(err)
	}
	t, err := f.build(file)
	return t, f, err
}

// build returns the tokenizer that f describes. file is what f was decoded from.
func (f *tokenizerFile) build(file []byte) (t *Tokenizer, err error) {
	t = &Tokenizer{file: file, keepsEnd: f.Truncation.Direction == "Left"}
	if t.normalizer, err = newNormalizer(f.Normalizer.flat()); err != nil {
		return nil, err
	}
	if t.splitter, err = newSplitter(f.PreTokenizer.flat(), len(t.normalizer) > 0); err != nil {
		return nil, err
	}
	if t.decoder, err = newDecoder(f.Decoder); err != nil {
		return nil, err
	}
	if t.model, err = newModel(&f.Model, &t.vocabulary); err != nil {
		return nil, err
	}
	if t.size == 0 {
		return nil, errors.New("its vocab is empty: train the tokenizer before it is saved")
	}
	t.addTokens(f.Added)
	if t.single, t.double, err = newTemplates(f.PostProcessor.flat(), t.size); err != nil {
		return nil, err
	}
	// Llama 2 treats a whole text as one word. Splitting it into short words gives the same tokens, and short words
	// can be cached.
	if m, ok := t.model.(*bpe); ok && m.apart && !t.splitter.bytes {
		t.cuts = []cut{{scan: scanBeforeRuns(spaceSign)}}
	}
	t.cuts = slices.Concat(t.splitter.cuts, t.cuts)
	return t, nil
}
