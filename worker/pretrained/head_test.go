package pretrained

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
)

func sameAnswers(t *testing.T, what string, got, want []float32) {
	t.Helper()
	if len(got) != len(want) || !(approx.MaxRelDiff(got, want, 0) < 1e-5) {
		t.Errorf("%s: the answers are %v, want %v", what, got, want)
	}
}

// The tiny classifiers are for red, green and blue, and timm's has no names.
func TestEachClassKeepsItsWeights(t *testing.T) {
	for name, classes := range map[string][]string{
		"bert-classifier":       {"blue", "red", "green"},
		"distilbert-classifier": {"Blue", "RED", "green"},
		"llama-classifier":      {"blue", "red", "green"},
		"vit":                   {"blue", "red", "green"},
		"timm-resnet18":         {"2", "0", "1"},
	} {
		f := opened(t, tiny(name))
		own := answers(t, built(t, f.Net()))
		f.Classes = classes
		for how, net := range map[string]nn.Net{"trained": f.Net(), "frozen": f.Frozen(), "adapted": f.Net(nn.LoRA{Rank: 1})} {
			if how == "adapted" && name == "timm-resnet18" {
				continue // it has no layer for adapters
			}
			m := built(t, net)
			sameAnswers(t, name+" "+how, answers(t, m), []float32{own[2], own[0], own[1]})
			if m.Notice() != "" {
				t.Errorf("%s %s: the notice is %q", name, how, m.Notice())
			}
		}
	}
}

func TestOtherClassesGetANewHead(t *testing.T) {
	f := opened(t, tiny("bert-classifier"))
	own := answers(t, built(t, f.Net()))
	for _, classes := range [][]string{{"red", "green", "teal"}, {"happy", "sad"}} {
		f.Classes = classes
		m := built(t, f.Net())
		if got := answers(t, m); slices.Contains(own, got[0]) {
			t.Errorf("%v: the answers are %v, and with the stored head %v", classes, got, own)
		}
		if want := `is for "red", "green", "blue", so a new one is trained for "` + classes[0]; !strings.Contains(m.Notice(), want) {
			t.Errorf("the notice is %q, want %q", m.Notice(), want)
		}
	}
}

func TestTheHeadOfAdaptersKeepsItsClasses(t *testing.T) {
	dir := t.TempDir()
	_, after := tunings["bert lora"].save(t, dir)
	f := opened(t, filepath.Join(dir, "saved"))
	f.Classes = []string{"yes", "no"}
	sameAnswers(t, "swapped", answers(t, built(t, f.Net())), []float32{after[1], after[0]})
	f.Classes = []string{"up", "down"}
	refused(t, failure(f.Net()), `were trained for "no", "yes"`)
}

func TestAFrozenNetworkHasAModel(t *testing.T) {
	for _, name := range []string{"llama", "resnet"} {
		f := opened(t, tiny(name))
		m := built(t, f.Frozen())
		sameAnswers(t, name, answers(t, m), answers(t, built(t, f.Net())))
		if _, _, err := m.Score(); err != nil || len(m.Params()) > 0 {
			t.Errorf("%s has %d parameters, and its loss the error %v", name, len(m.Params()), err)
		}
	}
}

func TestAResNetIsSavedWithTheSizeOfItsImages(t *testing.T) {
	for name, image := range map[string]nn.Shape{"timm-resnet18": {1, 20, 24}, "resnet": {3, 20, 20}} {
		for _, classes := range [][]string{nil, {"cat", "dog"}} {
			base, dir := edited(t, tiny(name), configFile), t.TempDir()
			fine(t, os.WriteFile(filepath.Join(base, preprocessorFile), []byte(`{"crop_pct": 0.875, "size": 224}`), 0o600))
			f := opened(t, base)
			f.Classes, f.Image = classes, image
			trained(t, built(t, f.Net()), func(s *worker.Session) error { return f.Save(s, dir) })
			if got := opened(t, dir).Family().Image; !got.Equal(image) {
				t.Errorf("%s was trained on %v, and is saved for %v", name, image, got)
			}
			var saved struct {
				Crop float64 `json:"crop_pct"`
				Size map[string]int
			}
			fine(t, readJSON(dir, preprocessorFile, &saved))
			if saved.Crop != 0.875 || saved.Size["shortest_edge"] != 20 && saved.Size["width"] != 24 {
				t.Errorf("%s was trained on %v, and its preprocessor is saved as %+v", name, image, saved)
			}
		}
	}
}
