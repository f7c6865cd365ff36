package bundle

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
)

// inventory is the name of the software bill of materials (SBOM), in CycloneDX 1.5 format. It lists the bundle's
// files and, for each version, the Go modules of the program that wrote it. It has no serial number or timestamp,
// so that it is reproducible.
const inventory = "sbom.cdx.json"

// bom is a software bill of materials (SBOM). It has the subset of the CycloneDX fields that this package writes.
type bom struct {
	Format     string       `json:"bomFormat"`
	Spec       string       `json:"specVersion"`
	Version    int          `json:"version"`
	Metadata   bomMetadata  `json:"metadata"`
	Components []component  `json:"components"`
	Relations  []dependency `json:"dependencies"`
}

type bomMetadata struct {
	Component component `json:"component"`
}

type component struct {
	Type    string    `json:"type"`
	Ref     string    `json:"bom-ref"`
	Name    string    `json:"name"`
	Version string    `json:"version,omitempty"`
	Hashes  []bomHash `json:"hashes,omitempty"`
	PURL    string    `json:"purl,omitempty"`
}

type bomHash struct {
	Algorithm string `json:"alg"`
	Content   string `json:"content"`
}

type dependency struct {
	Ref string   `json:"ref"`
	On  []string `json:"dependsOn"`
}

// bomModel is the SBOM reference of the model itself. Versions, files and modules have their own references.
const bomModel = "model"

func bomVersion(number int) string { return "version-" + strconv.Itoa(number) }

// buildBOM returns the software bill of materials (SBOM) of a bundle. listed maps the bundle's files to their
// digests, and before is the previous SBOM. modules lists the Go modules of the program that wrote the newest
// version. The module lists of all other versions are copied from the previous SBOM. If modules is empty, the
// newest version's list is copied too.
func buildBOM(name string, listed map[string]string, newest int, modules []debug.Module, before bom) bom {
	b := bom{
		Format: "CycloneDX", Spec: "1.5", Version: 1,
		Metadata: bomMetadata{component{Type: "machine-learning-model", Ref: bomModel, Name: name, Version: strconv.Itoa(newest)}},
	}
	parts, relations := make(map[string]component), map[string][]string{bomModel: nil}
	for file, sum := range listed {
		if file == inventory {
			continue
		}
		p := component{Type: "file", Ref: "file:" + file, Name: file, Hashes: []bomHash{{"SHA-256", sum}}}
		owner := bomModel
		folder, _, nested := strings.Cut(file, "/")
		if number, err := strconv.Atoi(folder); nested && err == nil {
			owner = bomVersion(number)
			parts[owner] = component{Type: "machine-learning-model", Ref: owner, Name: name, Version: folder}
			if !slices.Contains(relations[bomModel], owner) {
				relations[bomModel] = append(relations[bomModel], owner)
			}
		}
		parts[p.Ref] = p
		relations[owner] = append(relations[owner], p.Ref)
	}
	use := func(version string, p component) {
		if _, there := relations[version]; there {
			parts[p.Ref] = p
			relations[version] = append(relations[version], p.Ref)
		}
	}
	for _, m := range modules {
		use(bomVersion(newest), module(m))
	}
	for version, of := range before.modules() {
		if version != bomVersion(newest) || len(modules) == 0 {
			for _, p := range of {
				use(version, p)
			}
		}
	}
	for _, ref := range slices.Sorted(maps.Keys(parts)) {
		b.Components = append(b.Components, parts[ref])
	}
	for _, ref := range slices.Sorted(maps.Keys(relations)) {
		slices.Sort(relations[ref])
		b.Relations = append(b.Relations, dependency{ref, slices.Compact(relations[ref])})
	}
	return b
}

// modules returns the Go modules that each bundle version depends on, keyed by the version's SBOM reference (see
// bomVersion).
func (b bom) modules() map[string][]component {
	libraries := make(map[string]component)
	for _, p := range b.Components {
		if p.Type == "library" {
			p.PURL = purl(p.Name, p.Version) // older releases formatted it differently
			libraries[p.Ref] = p
		}
	}
	of := make(map[string][]component)
	for _, r := range b.Relations {
		for _, ref := range r.On {
			if p, ok := libraries[ref]; ok {
				of[r.Ref] = append(of[r.Ref], p)
			}
		}
	}
	return of
}

// module returns the SBOM component for a Go module.
func module(m debug.Module) component {
	if r := m.Replace; r != nil {
		m.Version = ""
		if r.Version != "" { // otherwise the replacement is a local directory
			m.Path, m.Version = r.Path, r.Version
		}
	}
	p := component{Type: "library", Name: m.Path, Version: m.Version}
	if p.Version == "(devel)" {
		p.Version = ""
	}
	p.PURL = purl(p.Name, p.Version)
	p.Ref = moduleRef(p.Name, p.Version)
	return p
}

// purl returns a module's package URL. The golang purl type requires lowercase paths, and scanners look the URL up
// verbatim.
func purl(path, version string) string { return moduleRef(strings.ToLower(path), version) }

// moduleRef returns a module's SBOM reference. It preserves case, to distinguish paths that differ only in case.
func moduleRef(path, version string) string {
	if version != "" {
		version = "@" + strings.ReplaceAll(version, "+", "%2B")
	}
	return "pkg:golang/" + path + version
}

// program returns the modules that a program was built from, starting with the standard library.
func program(info *debug.BuildInfo) []debug.Module {
	modules := []debug.Module{{Path: "std", Version: strings.TrimPrefix(info.GoVersion, "go")}}
	if info.Main.Path != "" {
		modules = append(modules, info.Main)
	}
	for _, m := range info.Deps {
		modules = append(modules, *m)
	}
	return modules
}

// readBOM reads the bundle's SBOM. It returns an empty one for older bundles that have none.
func readBOM(dir string) (b bom, err error) {
	path := filepath.Join(dir, inventory)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return bom{}, nil
	}
	if err != nil {
		return b, fmt.Errorf("bundle %s: %w", dir, err)
	}
	if err := json.Unmarshal(text, &b); err != nil {
		return b, fmt.Errorf("%s: %w", path, err)
	}
	return b, nil
}

// Modules returns the Go modules of the program that wrote a version, as a map from module path to module version.
// The map is empty if the bundle has no SBOM.
func Modules(dir string, number int) (map[string]string, error) {
	b, err := readBOM(dir)
	if err != nil {
		return nil, err
	}
	versions := make(map[string]string)
	for _, p := range b.modules()[bomVersion(number)] {
		versions[p.Name] = p.Version
	}
	return versions, nil
}
