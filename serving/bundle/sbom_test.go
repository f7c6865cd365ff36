package bundle

import (
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
)

func TestWhatABundleIsMadeOf(t *testing.T) {
	program := func(gorun string) []debug.Module {
		return program(&debug.BuildInfo{
			GoVersion: "go1.26.8", Main: debug.Module{Path: "example.com/train", Version: "(devel)"},
			Deps: []*debug.Module{
				{Path: "github.com/gorun-ml/gorun", Version: gorun},
				{Path: "gorgonia.org/tensor", Version: "v0.9.24", Replace: &debug.Module{Path: "../tensor"}},
				{Path: "gorgonia.org/cu", Version: "v0.9.4", Replace: &debug.Module{Path: "example.com/cu", Version: "v0.9.6+incompatible"}},
			},
		})
	}
	listed := map[string]string{"README.md": "aa", "1/model.onnx": "bb", inventory: "cc"}
	first := buildBOM("digits", listed, 1, program("v1.0.0"), bom{})
	listed["2/model.onnx"] = "dd"
	second := buildBOM("digits", listed, 2, program("v1.1.0"), first)
	var refs []string
	for _, p := range second.Components {
		refs = append(refs, p.Ref)
	}
	want := []string{
		"file:1/model.onnx", "file:2/model.onnx", "file:README.md",
		"pkg:golang/example.com/cu@v0.9.6%2Bincompatible", "pkg:golang/example.com/train",
		"pkg:golang/github.com/gorun-ml/gorun@v1.0.0", "pkg:golang/github.com/gorun-ml/gorun@v1.1.0",
		"pkg:golang/gorgonia.org/tensor", "pkg:golang/std@1.26.8", "version-1", "version-2",
	}
	if !slices.Equal(refs, want) {
		t.Errorf("components %q, want %q", refs, want)
	}
	same := []string{"pkg:golang/example.com/cu@v0.9.6%2Bincompatible", "pkg:golang/example.com/train", "pkg:golang/gorgonia.org/tensor", "pkg:golang/std@1.26.8"}
	on := map[string][]string{
		"model":     {"file:README.md", "version-1", "version-2"},
		"version-1": append([]string{"file:1/model.onnx", "pkg:golang/github.com/gorun-ml/gorun@v1.0.0"}, same...),
		"version-2": append([]string{"file:2/model.onnx", "pkg:golang/github.com/gorun-ml/gorun@v1.1.0"}, same...),
	}
	for _, r := range second.Relations {
		slices.Sort(on[r.Ref])
		if !slices.Equal(r.On, on[r.Ref]) {
			t.Errorf("%s is made of %q, want %q", r.Ref, r.On, on[r.Ref])
		}
		delete(on, r.Ref)
	}
	if len(on) > 0 {
		t.Errorf("nothing is said of %v", on)
	}
}

// TestPackageURLs has Go's in lower case, as the type's definition wants them
// (https://github.com/package-url/purl-spec, types/golang-definition.json), whoever wrote them.
func TestPackageURLs(t *testing.T) {
	modules := []debug.Module{
		{Path: "github.com/BurntSushi/toml", Version: "v1.4.1-0.20240526193622-a339e1f7089c"},
		{Path: "github.com/Azure/azure-sdk-for-go", Version: "v68.0.0+incompatible"},
		{Path: "google.golang.org/genproto"},
	}
	listed := map[string]string{"1/model.onnx": "aa"}
	b := buildBOM("digits", listed, 1, modules, bom{})
	for i, p := range b.Components {
		if p.Type == "library" {
			b.Components[i].PURL = "pkg:golang/" + p.Name // as if an older program had written it
		}
	}
	for _, b := range []bom{buildBOM("digits", listed, 1, modules, bom{}), buildBOM("digits", listed, 1, nil, b)} {
		got := make(map[string]string)
		for _, p := range b.Components {
			if p.Type == "library" {
				got[p.Name] = p.PURL
			}
		}
		if want := map[string]string{
			"github.com/BurntSushi/toml":        "pkg:golang/github.com/burntsushi/toml@v1.4.1-0.20240526193622-a339e1f7089c",
			"github.com/Azure/azure-sdk-for-go": "pkg:golang/github.com/azure/azure-sdk-for-go@v68.0.0%2Bincompatible",
			"google.golang.org/genproto":        "pkg:golang/google.golang.org/genproto",
		}; !maps.Equal(got, want) {
			t.Errorf("package URLs %v, want %v", got, want)
		}
	}
}

// TestTheInventoryOfABundle has the digests of the list, for all files that can have one.
func TestTheInventoryOfABundle(t *testing.T) {
	dir := written(t)
	if n, err := Write(dir, doubled()); err != nil || n != 2 {
		t.Fatal(n, err)
	}
	contents, err := Contents(dir)
	if err != nil {
		t.Fatal(err)
	}
	delete(contents, inventory)
	delete(contents, sums)
	b, err := readBOM(dir)
	if err != nil {
		t.Fatal(err)
	}
	files := make(map[string]string)
	for _, p := range b.Components {
		if p.Type == "file" {
			files[p.Name] = p.Hashes[0].Content
		}
	}
	if !maps.Equal(files, contents) {
		t.Errorf("files %v, want %v", files, contents)
	}
	for number := 1; number <= 2; number++ {
		modules, err := Modules(dir, number)
		if err != nil || modules["std"] == "" || len(modules) < 2 {
			t.Errorf("version %d: modules %v, %v", number, modules, err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, inventory), []byte("{"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := Write(dir, doubled()); err == nil || !strings.Contains(err.Error(), "sbom.cdx.json: unexpected end") {
		t.Errorf("where the inventory is none: %v", err)
	}
}
