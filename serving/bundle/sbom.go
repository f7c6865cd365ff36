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

// inventory is the file that lists what a bundle is made of, as CycloneDX 1.5: the bundle's
// files, and for each version the Go modules of the program that wrote it. It has no serial
// number and no time, so that the same bundle has the same.
const inventory = "sbom.cdx.json"

// bom is as much of CycloneDX as is written.
type bom struct {
	Format     string `json:"bomFormat"`
	Spec       string `json:"specVersion"`
	Version    int    `json:"version"`
	Metadata   about  `json:"metadata"`
	Components []part `json:"components"`
	Relations  []uses `json:"dependencies"`
}

type about struct {
	Component part `json:"component"`
}

type part struct {
	Type    string   `json:"type"`
	Ref     string   `json:"bom-ref"`
	Name    string   `json:"name"`
	Version string   `json:"version,omitempty"`
	Hashes  []hashed `json:"hashes,omitempty"`
	PURL    string   `json:"purl,omitempty"`
}

type hashed struct {
	Algorithm string `json:"alg"`
	Content   string `json:"content"`
}

type uses struct {
	Ref string   `json:"ref"`
	On  []string `json:"dependsOn"`
}

// The references within an inventory, beside those of files and modules.
const bomModel = "model"

func bomVersion(number int) string { return "version-" + strconv.Itoa(number) }

// bill is the inventory of a bundle with the files listed, whose newest version the program
// wrote that is built of the modules. What was known of the others is in before, and of the
// newest too where there are no modules.
func bill(name string, listed map[string]string, newest int, modules []debug.Module, before bom) bom {
	b := bom{
		Format: "CycloneDX", Spec: "1.5", Version: 1,
		Metadata: about{part{Type: "machine-learning-model", Ref: bomModel, Name: name, Version: strconv.Itoa(newest)}},
	}
	parts, relations := make(map[string]part), map[string][]string{bomModel: nil}
	for file, sum := range listed {
		if file == inventory {
			continue
		}
		p := part{Type: "file", Ref: "file:" + file, Name: file, Hashes: []hashed{{"SHA-256", sum}}}
		owner := bomModel
		folder, _, nested := strings.Cut(file, "/")
		if number, err := strconv.Atoi(folder); nested && err == nil {
			owner = bomVersion(number)
			parts[owner] = part{Type: "machine-learning-model", Ref: owner, Name: name, Version: folder}
			if !slices.Contains(relations[bomModel], owner) {
				relations[bomModel] = append(relations[bomModel], owner)
			}
		}
		parts[p.Ref] = p
		relations[owner] = append(relations[owner], p.Ref)
	}
	use := func(version string, p part) {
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
		b.Relations = append(b.Relations, uses{ref, slices.Compact(relations[ref])})
	}
	return b
}

// modules are those that each version depends on, by the version's reference.
func (b bom) modules() map[string][]part {
	libraries := make(map[string]part)
	for _, p := range b.Components {
		if p.Type == "library" {
			p.PURL = purl(p.Name, p.Version) // older programs wrote it otherwise
			libraries[p.Ref] = p
		}
	}
	of := make(map[string][]part)
	for _, r := range b.Relations {
		for _, ref := range r.On {
			if p, ok := libraries[ref]; ok {
				of[r.Ref] = append(of[r.Ref], p)
			}
		}
	}
	return of
}

// module describes a module.
func module(m debug.Module) part {
	if r := m.Replace; r != nil {
		m.Version = ""
		if r.Version != "" { // else it is replaced by a folder
			m.Path, m.Version = r.Path, r.Version
		}
	}
	p := part{Type: "library", Name: m.Path, Version: m.Version}
	if p.Version == "(devel)" {
		p.Version = ""
	}
	p.PURL = purl(p.Name, p.Version)
	p.Ref = located(p.Name, p.Version)
	return p
}

// purl is a module's package URL, whose type has paths in lower case. Scanners look it up as it is.
func purl(path, version string) string { return located(strings.ToLower(path), version) }

// located tells modules apart whose paths differ in their case alone.
func located(path, version string) string {
	if version != "" {
		version = "@" + strings.ReplaceAll(version, "+", "%2B")
	}
	return "pkg:golang/" + path + version
}

// program is the modules that a program is built of, the standard library first.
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

// readBOM is the bundle's inventory, which those that older programs wrote don't have.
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

// Modules are the Go modules that wrote a version, with theirs. There are none if the bundle
// has no inventory.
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
