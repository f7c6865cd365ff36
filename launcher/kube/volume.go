package kube

import (
	"fmt"
	"path"
	"strings"
)

// claim is the kind of volume that outlasts its pod.
const claim = "persistentVolumeClaim"

// volume is one, and where it is mounted.
type volume struct {
	name     string
	kind     string // the field that has its source
	source   Object
	path     string
	readOnly bool
}

func (v volume) mount() Object {
	mount := Object{"name": v.name, "mountPath": text(v.path)}
	if v.readOnly {
		mount["readOnly"] = true
	}
	return mount
}

// parseVolumes reads [secret/|configmap/]NAME:/PATH[:ro]; a name alone is that of a claim.
func parseVolumes(typed, taken []string) ([]volume, error) {
	var all []volume
	for _, t := range typed {
		source, at, _ := strings.Cut(t, ":")
		at, readOnly := strings.CutSuffix(at, ":ro")
		kind, name, named := strings.Cut(source, "/")
		if !named {
			kind, name = "pvc", source
		}
		v := volume{name: slug(name) + mark(kind+"/"+name), path: path.Clean(at), readOnly: readOnly || kind != "pvc"}
		switch kind {
		case "pvc":
			v.kind, v.source = claim, Object{"claimName": name}
		case "secret":
			v.kind, v.source = "secret", Object{"secretName": name}
		case "configmap":
			v.kind, v.source = "configMap", Object{"name": name}
		}
		if v.kind == "" || !path.IsAbs(at) || strings.Contains(at, ":") {
			return nil, fmt.Errorf("--volume %q: want CLAIM:/PATH, CLAIM:/PATH:ro, secret/NAME:/PATH or configmap/NAME:/PATH", t)
		}
		if err := checkReference("--volume", name); err != nil {
			return nil, err
		}
		for _, needed := range taken {
			if within(needed, v.path) {
				return nil, fmt.Errorf("--volume %q: would hide %s, which gorun needs: choose another path", t, needed)
			}
		}
		for _, other := range all {
			if other.path == v.path {
				return nil, fmt.Errorf("--volume %q: another volume is there already: choose another path", t)
			}
		}
		all = append(all, v)
	}
	return all, nil
}

// within says whether a clean path is a folder, or below it.
func within(file, folder string) bool {
	return file == folder || strings.HasPrefix(file, strings.TrimSuffix(folder, "/")+"/")
}

// lasts says whether what a pod writes to a folder outlasts it.
func lasts(folder string, volumes []volume) bool {
	var innermost volume
	for _, v := range volumes {
		if within(path.Clean(folder), v.path) && len(v.path) > len(innermost.path) {
			innermost = v
		}
	}
	return innermost.kind == claim && !innermost.readOnly
}
