package kube

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// kserveGrace is the shortest grace period among KServe's deployment modes. A manifest cannot set the period,
// because Knative rejects the field.
const kserveGrace = 30 * time.Second

// Environment variables and mount paths that Knative reserves.
var (
	knativeVariables = []string{"K_SERVICE", "K_CONFIGURATION", "K_REVISION"}
	knativePaths     = []string{"/dev", "/dev/log", "/tmp", "/var", "/var/log"}
)

// inferenceService returns an InferenceService, which leaves routing and scaling to KServe. In its default mode,
// KServe passes the pod to Knative, whose webhook allows only some pod fields (pkg/apis/serving/fieldmask.go).
func (s Serving) inferenceService(w workload) (Object, error) {
	for _, name := range w.variables() {
		if slices.Contains(knativeVariables, name) {
			return nil, fmt.Errorf("--env %s: Knative sets it for each pod: remove it", name)
		}
	}
	for _, v := range w.volumes {
		if slices.Contains(knativePaths, v.path) {
			return nil, fmt.Errorf("--volume: Knative reserves %s: choose another path", v.path)
		}
	}
	container := s.container("kserve-container", Object{"containerPort": servingPort, "protocol": "TCP"})
	predictor := w.spec(container, nil)

	security := predictor["securityContext"].(Object)
	delete(security, "fsGroup") // these two fields are valid only at pod level
	delete(security, "fsGroupChangePolicy")
	own, _ := container["securityContext"].(Object)
	maps.Copy(security, own)
	container["securityContext"] = security
	delete(predictor, "securityContext")
	delete(predictor, "terminationGracePeriodSeconds")
	if w.Account != "" {
		delete(predictor, "automountServiceAccountToken") // Knative allows only false, and true is the default
	}

	maps.Copy(predictor, Object{"minReplicas": s.Least, "maxReplicas": s.Most, "annotations": s.scrapeAnnotations()})
	return w.object("serving.kserve.io/v1beta1", "InferenceService", s.Name).with("spec", Object{"predictor": predictor}), nil
}

// Notes returns warnings for the user about non-default Knative and KServe settings that the generated manifests
// need in order to run as specified. It returns nil unless Kind is KServe.
func (s Serving) Notes() (lines []string) {
	w, err := newWorkload(s.Pod, "serving")
	if s.Kind != KServe || err != nil {
		return nil
	}
	var features []string
	for _, f := range []struct {
		name   string
		needed bool
	}{
		{"nodeselector", w.placing["nodeSelector"] != nil},
		{"tolerations", w.placing["tolerations"] != nil},
		{"persistent-volume-claim", slices.ContainsFunc(w.volumes, func(v volume) bool { return v.kind == claim })},
		{"persistent-volume-write", slices.ContainsFunc(w.volumes, func(v volume) bool { return !v.readOnly })},
	} {
		if f.needed {
			features = append(features, "kubernetes.podspec-"+f.name)
		}
	}
	if features != nil {
		lines = append(lines, "on Knative, no pod starts unless its ConfigMap config-features enables "+strings.Join(features, ", "))
	}
	if s.Grace > kserveGrace {
		lines = append(lines, fmt.Sprintf("--grace %v: KServe kills a pod after its own grace period: 5m on Knative, and %v without it", s.Grace, kserveGrace))
	}
	return lines
}
