package kube

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	gpuResource  = "nvidia.com/gpu" // also the taint on GPU nodes
	defaultGrace = time.Minute
)

// spot describes how a provider labels its spot nodes.
type spot struct {
	label string        // KEY=VALUE; also the taint, if the provider sets one
	grace time.Duration // grace period that pods get on preemption; 0 if the default applies
}

var spots = map[string]spot{
	"aks":       {"kubernetes.azure.com/scalesetpriority=spot", 25 * time.Second},
	"eks":       {"eks.amazonaws.com/capacityType=SPOT", 0},
	"gke":       {"cloud.google.com/gke-spot=true", 15 * time.Second},
	"karpenter": {"karpenter.sh/capacity-type=spot", 0},
}

// Spots returns the valid values of Pod.Spot.
func Spots() []string { return slices.Sorted(maps.Keys(spots)) }

// placement returns the pod spec fields that select nodes.
func (p Pod) placement() (Object, error) {
	selectors, taints := slices.Clone(p.Selectors), slices.Clone(p.Tolerations)
	if p.Spot != "" {
		s, ok := spots[p.Spot]
		if !ok {
			return nil, fmt.Errorf("--spot %q: want one of %s; for other providers, use --node-selector and --tolerate", p.Spot, strings.Join(Spots(), ", "))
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
		if !matches(keyForm, key) || value != "" && !matches(valueForm, value) {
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
