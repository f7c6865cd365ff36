package kube

import (
	"fmt"
	"path"
	"strings"
)

// claim is the volume source field for a PersistentVolumeClaim, the only kind of volume here whose writes outlive
// the pod.
const claim = "persistentVolumeClaim"

// A volume is a pod volume and its mount point.
type volume struct {
	name     string
	kind     string // name of the volume source field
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

// parseVolumes parses volumes of the form [secret/|configmap/]NAME:/PATH[:ro]. A name without a prefix is a
// PersistentVolumeClaim.
func parseVolumes(typed, taken []string) ([]volume, error) {
	var all []volume
	for _, t := range typed {
		source, at, _ := strings.Cut(t, ":")
		at, readOnly := strings.CutSuffix(at, ":ro")
		kind, name, named := strings.Cut(source, "/")
		if !named {
			kind, name = "pvc", source
		}
		v := volume{name: slug(name) + hashSuffix(kind+"/"+name), path: path.Clean(at), readOnly: readOnly || kind != "pvc"}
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
				return nil, fmt.Errorf("--volume %q: another volume is already mounted there: choose another path", t)
			}
		}
		all = append(all, v)
	}
	return all, nil
}

// within reports whether the clean path file is equal to dir or inside it.
func within(file, dir string) bool {
	return file == dir || strings.HasPrefix(file, strings.TrimSuffix(dir, "/")+"/")
}

// isPersistent reports whether files that a pod writes to dir outlive the pod.
func isPersistent(dir string, volumes []volume) bool {
	var innermost volume
	for _, v := range volumes {
		if within(path.Clean(dir), v.path) && len(v.path) > len(innermost.path) {
			innermost = v
		}
	}
	return innermost.kind == claim && !innermost.readOnly
}
