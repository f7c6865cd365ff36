// Package pretrained makes networks of models that exist: folders as transformers saves them, or
// names on Hugging Face's hub.
//
//	file, err := pretrained.Open("openai-community/gpt2")
//	m, err := model.Of(file.Net(nn.LoRA{Rank: 8, Of: "c_attn"}))
//	…
//	err = file.Save(session, "models/mine")
//
// Tensors keep transformers' names and layouts, so that transformers and PEFT read what is saved.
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

	"github.com/gorun-ml/gorun/internal/family"
	"github.com/gorun-ml/gorun/internal/hub"
	"github.com/gorun-ml/gorun/internal/settings"
	"github.com/gorun-ml/gorun/internal/text/bom"
	"github.com/gorun-ml/gorun/internal/weights"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/data/tokens"
	"github.com/gorun-ml/gorun/worker/nn"
)

const configFile = "config.json"

// File is a model that exists. Its fields say what Net makes of it.
type File struct {
	// Length is how many tokens a row has. 0 means 256, or the model's places if it has fewer.
	Length int
	// Classes give the model a classifier's head. If the file has one for the same names, in any order,
	// each class keeps its weights. Otherwise the head is new. With none the model keeps its own head.
	Classes []string
	// Image is channels × height × width of a sample, for a ResNet. Nil means the model's own.
	Image nn.Shape
	// BFloat16 keeps frozen matrices in half the memory. Products and sums stay float32.
	BFloat16 bool

	name    string // as it was opened
	dir     string // with config.json and the weights: an adapter's base
	family  *family.Family
	weights *weights.Set
	adapter *adapter // nil for a whole model
	made    *made    // by the last call of Net

	copiesHead bool // the base ties its head, and adapters untie it: it starts as the base's embedding

	tokenizer func() (*tokens.Tokenizer, error)
	mu        sync.Mutex
	converted map[bool]*weights.Set // by BFloat16
}

// Traits are what a model's config.json says of its inputs and outputs.
type Traits = family.Traits

// Open opens a folder, a prefix of an object store, or OWNER/NAME on the hub, with @REVISION for another than the newest. What it
// downloads goes to the hub's cache, and needs no network from then on. A folder of PEFT's
// adapters is opened on its base. The weights are mapped, and not read yet. Settings and tensors
// that are ignored are named in a warning on standard error.
func Open(name string) (*File, error) { return OpenContext(context.Background(), name) }

// OpenContext is Open whose download ends with ctx.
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
			return fmt.Errorf("the base of %s, which its %s names: %w", f.name, adapterConfigFile, err)
		}
	}
	config, err := os.ReadFile(filepath.Join(f.dir, configFile))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s has no %s: name a folder that transformers or package pretrained has saved a model to; a bundle is for gorun predict and gorun serve", f.dir, configFile)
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
		if err := a.fits(f.weights); err != nil {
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

// Tokenizer is the model's own. It is read once.
func (f *File) Tokenizer() (*tokens.Tokenizer, error) { return f.tokenizer() }

func (f *File) readTokenizer() (*tokens.Tokenizer, error) {
	if f.family.Vocabulary == 0 {
		return nil, worker.BadInput(fmt.Errorf("%s is a model of images, and has no tokenizer: take a model of text", f.name))
	}
	t, err := tokens.ReadTokenizerFiles(f.Path)
	if err == nil && !suits(t.Size(), f.family.Traits) {
		err = fmt.Errorf("the tokenizer of %s has %d tokens, and the model %d: put the model's own tokenizer.json into %s",
			f.name, t.Size(), f.family.Vocabulary, f.Dir())
	}
	if err != nil {
		return nil, worker.BadInput(err)
	}
	return t, nil
}

// suits reports whether a tokenizer of so many tokens can be a model's. Models round their vocabulary up,
// by some hundreds at most, but know their end of text as a token.
func suits(size int, model Traits) bool {
	const spare = 2048
	beyond := func(end int) bool { return end >= size && end < model.Vocabulary }
	return size <= model.Vocabulary && size+spare >= model.Vocabulary && !slices.ContainsFunc(model.Ends, beyond)
}

// Close unmaps the weights. Nothing that was made of the file may be used afterwards.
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
