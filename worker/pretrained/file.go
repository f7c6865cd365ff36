// Package pretrained loads pretrained models for full fine-tuning, LoRA fine-tuning or inference. It reads
// directories saved by transformers, and downloads models from the Hugging Face Hub.
//
//	file, err := pretrained.Open("openai-community/gpt2")
//	m, err := model.Of(file.Net(nn.LoRA{Rank: 8, Of: "c_attn"}))
//	…
//	err = file.Save(session, "models/mine")
//
// Tensors keep the names and layouts of transformers, so transformers and PEFT can load the saved models.
package pretrained

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/gorun-ml/gorun/internal/compute/family"
	"github.com/gorun-ml/gorun/internal/formats/hub"
	"github.com/gorun-ml/gorun/internal/formats/weights"
	"github.com/gorun-ml/gorun/internal/ml/settings"
	"github.com/gorun-ml/gorun/internal/text/bom"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/data/tokens"
	"github.com/gorun-ml/gorun/worker/nn"
)

const configFile = "config.json"

// A File is an opened pretrained model. Its exported fields configure the network that Net returns.
type File struct {
	// Length is the sequence length. 0 means 256, or the model's maximum sequence length if that is less. Training
	// on the CPU skips the padding of shorter samples.
	Length int
	// Classes, if set, gives the model a classification head. If the stored model has a head for the same class
	// names, in any order, each class keeps its weights. Otherwise the head is newly initialized. If Classes is
	// empty, the model keeps its own head.
	Classes []string
	// Image is the input shape of a ResNet, as channels × height × width. Nil means the model's default.
	Image nn.Shape
	// BFloat16 stores frozen matrices in bfloat16, which halves their memory. Computation stays in float32.
	BFloat16 bool
	// Int8 makes package serving/generate quantize the matrices to 8 bits, which takes about a quarter of the memory
	// of float32. Any other use of the network fails, and so does setting BFloat16 as well.
	Int8 bool

	name    string // as passed to Open
	dir     string // holds config.json and the weights; for adapters, the base model's directory
	family  *family.Family
	weights *weights.Set
	adapter *adapter  // nil for a full model
	built   *builtNet // set by the last call of Net

	copiesHead bool // the adapters untie the base's tied head, so it starts as a copy of the embedding

	tokenizer func() (*tokens.Tokenizer, error)
	mu        sync.Mutex
	converted map[bool]*weights.Set // by BFloat16
}

// Traits describes a model's inputs and outputs, according to its config.json.
type Traits = family.Traits

// Open opens a pretrained model. name is a directory, an object store prefix, or OWNER/NAME on the Hugging Face
// Hub, with an optional @REVISION. Downloads are stored in the Hub cache, and later calls need no network access.
// For a directory of PEFT adapters, Open also opens the base model.
//
// The weights are memory-mapped and read on demand. Ignored settings and tensors are listed in a warning on
// standard error.
func Open(name string) (*File, error) { return OpenContext(context.Background(), name) }

// OpenContext is like Open, but stops a download when ctx is canceled.
func OpenContext(ctx context.Context, name string) (*File, error) {
	f := &File{name: name}
	if err := f.open(ctx); err != nil {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if err = errors.Join(err, f.Close()); errors.Is(err, hub.ErrRateLimit) {
			return nil, err // a restart may succeed
		}
		return nil, worker.BadInput(err)
	}
	f.tokenizer = sync.OnceValues(f.readTokenizer)
	return f, nil
}

func (f *File) open(ctx context.Context) (err error) {
	if f.dir, err = find(ctx, f.name); err != nil {
		return err
	}
	var warning settings.Warning
	if exists(f.dir, adapterConfigFile) {
		if f.adapter, err = readAdapter(f.dir, &warning); err != nil {
			return fmt.Errorf("adapters %s: %w", f.name, err)
		}
		f.Classes = f.adapter.notes.Classes
		if f.dir, err = find(ctx, f.adapter.base()); err != nil {
			return fmt.Errorf("the base model of %s, named in its %s: %w", f.name, adapterConfigFile, err)
		}
	}
	config, err := os.ReadFile(filepath.Join(f.dir, configFile))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s has no %s: specify a model directory saved by transformers or package pretrained; "+
			"a bundle is for gorun predict and gorun serve", f.dir, configFile)
	} else if err != nil {
		return err
	}
	if f.family, err = family.Read(bom.Decode(config)); err != nil {
		return fmt.Errorf("model %s: %w", f.name, err)
	}
	warning.Add(configFile, settings.Findings{Unknown: f.family.Unknown})
	if f.weights, err = weights.Open(f.dir); err != nil {
		return err
	}
	if err := f.weights.Verify(); err != nil {
		return err
	}
	if a := f.adapter; a != nil {
		if err := a.checkBase(f.weights); err != nil {
			return err
		}
		if n := a.classes(); len(f.Classes) == 0 && n > 0 && n != len(f.family.Labels) {
			f.Classes = family.Numbered(n) // PEFT doesn't store their names
		}
	}
	if err := f.fitEmbedding(); err != nil {
		return err
	}
	warning.Print("model " + f.name)
	return nil
}

func exists(dir, name string) bool {
	_, err := os.Stat(filepath.Join(dir, name))
	return err == nil
}

// Tokenizer returns the model's tokenizer. It is read on the first call.
func (f *File) Tokenizer() (*tokens.Tokenizer, error) { return f.tokenizer() }

func (f *File) readTokenizer() (*tokens.Tokenizer, error) {
	if f.family.Vocabulary == 0 {
		return nil, worker.BadInput(fmt.Errorf("%s is an image model and has no tokenizer: use a text model", f.name))
	}
	t, err := tokens.ReadTokenizerFiles(f.Path)
	if err == nil && !tokenizerMatches(t.Size(), f.family.Traits) {
		err = fmt.Errorf("the tokenizer of %s has %d tokens, but the model has %d: put the model's own tokenizer.json into %s",
			f.name, t.Size(), f.family.Vocabulary, f.Dir())
	}
	if err != nil {
		return nil, worker.BadInput(err)
	}
	return t, nil
}

// tokenizerMatches reports whether a tokenizer with size tokens can belong to a model. Models may pad their
// vocabulary by a few hundred entries, but their end-of-text tokens must exist in the tokenizer.
func tokenizerMatches(size int, model Traits) bool {
	const spare = 2048
	beyond := func(end int) bool { return end >= size && end < model.Vocabulary }
	return size <= model.Vocabulary && size+spare >= model.Vocabulary && !slices.ContainsFunc(model.Ends, beyond)
}

// Close unmaps the weights. Networks and models created from the file must not be used afterwards.
func (f *File) Close() (err error) {
	sets := []*weights.Set{f.converted[false], f.converted[true], f.weights}
	if f.adapter != nil {
		sets = append(sets, f.adapter.weights)
	}
	for _, s := range sets {
		if s != nil {
			err = errors.Join(err, s.Close())
		}
	}
	return err
}
