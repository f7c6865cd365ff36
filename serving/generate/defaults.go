package generate

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/gorun-ml/gorun/internal/compute/family"
	"github.com/gorun-ml/gorun/internal/ml/settings"
	"github.com/gorun-ml/gorun/internal/text/bom"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

// readGeneration reads generation_config.json or, as transformers does, falls back to config.json. It prints a
// warning about settings that are not applied.
func readGeneration(f *pretrained.File) (family.Generation, error) {
	path := f.Path("generation_config.json")
	text, err := os.ReadFile(path)
	legacy := errors.Is(err, fs.ErrNotExist)
	if legacy {
		path = f.Path("config.json")
		text, err = os.ReadFile(path)
	}
	if err != nil {
		return family.Generation{}, err
	}
	g, found, err := family.ReadGeneration(bom.Decode(text), legacy, f.Family())
	if err == nil {
		err = Request{Stop: g.Stop}.check()
	}
	if err != nil {
		return g, fmt.Errorf("%s: %s", path, err.Error()) // not wrapped, so that it is not taken for a RequestError
	}
	var warning settings.Warning
	warning.Add(filepath.Base(path), found)
	warning.Print("model " + filepath.Dir(path))
	return g, nil
}

// Defaults returns r with Temperature, TopK, TopP, MinP, RepetitionPenalty, MaxTokens and Stop overridden by the
// model's generation_config.json. Callers should apply their user's settings afterwards. The file's do_sample
// setting chooses between sampling and greedy decoding. If the file lacks it, the result samples only if
// r.Temperature is positive.
func (m *Model) Defaults(r Request) Request {
	g := m.generation
	switch {
	case g.Sample != nil && *g.Sample:
		r.Temperature, r.TopK = *cmp.Or(g.Temperature, new(1.0)), 50 // the defaults of transformers, which omits them from the file
	case g.Sample != nil:
		r.Temperature = 0
	case r.Temperature > 0:
		r.Temperature = *cmp.Or(g.Temperature, &r.Temperature)
	}
	r.TopK, r.TopP = max(*cmp.Or(g.TopK, &r.TopK), 0), *cmp.Or(g.TopP, &r.TopP)
	if g.TopP != nil && *g.TopP == 0 { // leaves only the most likely token
		r.TopK = 1
	}
	r.MinP, r.MaxTokens = cmp.Or(g.MinP, r.MinP), cmp.Or(g.MaxNewTokens, r.MaxTokens)
	r.RepetitionPenalty = *cmp.Or(g.Penalty, &r.RepetitionPenalty)
	if len(g.Stop) > 0 {
		r.Stop = slices.Clone(g.Stop)
	}
	return r
}
