package generate

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/gorun-ml/gorun/internal/family"
	"github.com/gorun-ml/gorun/internal/settings"
	"github.com/gorun-ml/gorun/internal/text/bom"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

// readGeneration reads generation_config.json or, like transformers, config.json if there is none.
// It warns of the settings that it doesn't apply.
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
		return g, fmt.Errorf("%s: %s", path, err.Error()) // not wrapped: it is no fault of a request
	}
	var warning settings.Warning
	warning.Add(filepath.Base(path), found)
	warning.Print("model " + filepath.Dir(path))
	return g, nil
}

// Defaults returns r with the values of the model's generation_config.json in place of r's own:
// Temperature, TopK, TopP, MinP, RepetitionPenalty, MaxTokens and Stop. Callers then set what their
// user asked for. The file's do_sample decides whether tokens are sampled; without it, r's Temperature does.
func (m *Model) Defaults(r Request) Request {
	g := m.generation
	switch {
	case g.Sample != nil && *g.Sample:
		r.Temperature, r.TopK = *cmp.Or(g.Temperature, new(1.0)), 50 // transformers' defaults, which it leaves out of the file
	case g.Sample != nil:
		r.Temperature = 0
	case r.Temperature > 0:
		r.Temperature = *cmp.Or(g.Temperature, &r.Temperature)
	}
	r.TopK, r.TopP = max(*cmp.Or(g.TopK, &r.TopK), 0), *cmp.Or(g.TopP, &r.TopP)
	if g.TopP != nil && *g.TopP == 0 { // only the likeliest token is left
		r.TopK = 1
	}
	r.MinP, r.MaxTokens = cmp.Or(g.MinP, r.MinP), cmp.Or(g.MaxNewTokens, r.MaxTokens)
	r.RepetitionPenalty = *cmp.Or(g.Penalty, &r.RepetitionPenalty)
	if len(g.Stop) > 0 {
		r.Stop = slices.Clone(g.Stop)
	}
	return r
}
