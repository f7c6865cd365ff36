package kube

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	gpuResource  = "nvidia.com/gpu" // also the taint of such nodes
	defaultGrace = time.Minute
)

// spot is how a provider marks nodes that it may take back.
type spot struct {
	label string        // KEY=VALUE, and the taint where there is one
	grace time.Duration // that pods can count on then; 0 if the default fits
}

var spots = map[string]spot{
	"aks":       {"kubernetes.azure.com/scalesetpriority=spot", 25 * time.Second},
	"eks":       {"eks.amazonaws.com/capacityType=SPOT", 0},
	"gke":       {"cloud.google.com/gke-spot=true", 15 * time.Second},
	"karpenter": {"karpenter.sh/capacity-type=spot", 0},
}

// Spots are the providers whose spot nodes a Pod can ask for.
func Spots() []string { return slices.Sorted(maps.Keys(spots)) }

// placement is the fields of a pod's spec that say on which nodes it runs.
func (p Pod) placement() (Object, error) {
	selectors, taints := slices.Clone(p.Selectors), slices.Clone(p.Tolerations)
	if p.Spot != "" {
		s, ok := spots[p.Spot]
		if !ok {
			return nil, fmt.Errorf("--spot %q: want one of %s; for others there are --node-selector and --tolerate", p.Spot, strings.Join(Spots(), ", "))
		}
		selectors, taints = append(selectors, s.label), append(taints, s.label)
	}
	if p.GPUs > 0 {
		taints = append(taints, gpuResource)
	}
	selector, err := pairs("--node-selector", selectors)
	if err != nil {
		return nil, err
	}
	var tolerations []Object
	for _, taint := range taints {
		key, value, _ := strings.Cut(taint, "=")
		if !has(keyForm, key) || value != "" && !has(valueForm, value) {
			return nil, fmt.Errorf("--tolerate %q: want a taint's KEY or KEY=VALUE, without its effect", taint)
		}
		toleration := Object{"key": text(key), "operator": "Exists"}
		if value != "" {
			toleration["operator"], toleration["value"] = "Equal", text(value)
		}
		tolerations = append(tolerations, toleration)
	}
	return Object{}.with("nodeSelector", selector).with("tolerations", tolerations), nil
}
