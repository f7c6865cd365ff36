package kube

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"
)

// Kinds of objects that serve a model.
const (
	Deployment = "deployment" // with a Service and an autoscaler
	KServe     = "kserve"     // an InferenceService
)

// Serving is pods that run the image of a bundle. Its Args are flags of gorun serve.
type Serving struct {
	Pod
	Kind        string
	Model       string
	Least, Most int // replicas
	Waiting     int // requests that wait in a pod, on average, above which pods are added

	TLS        bool // Args have it answer over TLS,
	ClientCert bool // and only to those who have a certificate
	RPCPort    int  // on which Args have it answer over gRPC; 0 for none
}

const (
	servingPort = 8080
	// queueMetric is gorun serve's gauge of the requests that wait for a worker.
	queueMetric = "nv_inference_pending_request_count"
	// ending is the part of the grace period that requests don't get: gorun serve gives
	// balancers 5 s to notice, and needs a moment to end.
	ending = 6 * time.Second
)

// Objects are those that serve the model. Their name follows from the model's alone, so that
// another image replaces the pods of the last.
func (s Serving) Objects() ([]Object, error) {
	if name := slug(s.Model); name == s.Model {
		s.Name = cmp.Or(s.Name, name)
	} else {
		s.Name = cmp.Or(s.Name, name+mark(s.Model))
	}
	if s.Kind == KServe {
		s.Grace = cmp.Or(s.Grace, spots[s.Spot].grace, kserveGrace)
	}
	w, err := newWorkload(s.Pod, "serving", "/usr/local/bin", "/models/"+s.Model)
	if err == nil {
		err = s.check(w.Grace)
	}
	if err != nil {
		return nil, err
	}
	w.useAzureIdentity()
	w.Args = slices.Concat([]string{"--grace=" + (w.Grace - ending).String()}, s.Args)
	if s.Kind == KServe {
		service, err := s.inferenceService(w)
		return append(w.hidden(), service), err
	}
	return append(w.hidden(), s.deployment(w)...), nil
}

func (s Serving) check(grace time.Duration) error {
	switch {
	case s.Kind != Deployment && s.Kind != KServe:
		return fmt.Errorf("--kind %q: want %s or %s", s.Kind, Deployment, KServe)
	case s.Least < 0 || s.Least == 0 && s.Kind != KServe:
		return fmt.Errorf("--replicas %d: want at least 1; only --kind %s scales to 0", s.Least, KServe)
	case s.Most < max(s.Least, 1) || s.Most > mostPods:
		return fmt.Errorf("--max-replicas %d: want %d to %d", s.Most, max(s.Least, 1), mostPods)
	case s.Waiting < 1:
		return fmt.Errorf("--queue-length %d: want at least 1 request", s.Waiting)
	case grace <= ending:
		return fmt.Errorf("--grace %v: want more than %v, in which balancers turn elsewhere", grace, ending)
	case s.RPCPort < 0 || s.RPCPort >= 1<<16 || s.RPCPort == servingPort:
		return fmt.Errorf("--grpc-port %d: want a port other than %d, such as 8081", s.RPCPort, servingPort)
	case s.Kind == KServe && (s.TLS || s.RPCPort != 0):
		return fmt.Errorf("--kind %s: KServe reaches a pod on one port, without TLS: leave out --tls-cert and --grpc-port", KServe)
	case slices.Contains(s.variables(), "PORT") || slices.Contains(s.variables(), "AIP_HTTP_PORT"):
		return fmt.Errorf("--env: the Service and the probes expect port %d: leave out PORT and AIP_HTTP_PORT", servingPort)
	}
	return nil
}

// probe asks a path every so many seconds, and gives up after some failures.
func (s Serving) probe(path string, seconds, failures int) Object {
	probe := Object{"periodSeconds": seconds, "timeoutSeconds": seconds, "failureThreshold": failures}
	switch {
	case s.ClientCert: // the kubelet has none
		return probe.with("tcpSocket", Object{"port": servingPort})
	case s.TLS:
		return probe.with("httpGet", Object{"path": path, "port": servingPort, "scheme": "HTTPS"})
	}
	return probe.with("httpGet", Object{"path": path, "port": servingPort})
}

// container has the image's own command. A server that is busy is not restarted for a minute.
func (s Serving) container(name string, ports ...Object) Object {
	return Object{
		"name": name, "ports": ports,
		"readinessProbe": s.probe("/v2/health/ready", 2, 2),
		"livenessProbe":  s.probe("/v2/health/live", 10, 6),
	}
}

// scraped tells Prometheus where the metrics are.
func (s Serving) scraped() Object {
	notes := Object{"prometheus.io/scrape": "true", "prometheus.io/port": strconv.Itoa(servingPort), "prometheus.io/path": "/metrics"}
	if s.TLS {
		notes["prometheus.io/scheme"] = "https"
	}
	return notes
}

// deployment is a Deployment, its Service and, if the number of pods may change, its autoscaler.
func (s Serving) deployment(w workload) []Object {
	scheme, outer := "http", 80
	if s.TLS {
		scheme, outer = "https", 443
	}
	inside := []Object{{"name": scheme, "containerPort": servingPort}}
	outside := []Object{{"name": scheme, "port": outer, "targetPort": scheme}}
	if s.RPCPort != 0 {
		inside = append(inside, Object{"name": "grpc", "containerPort": s.RPCPort})
		outside = append(outside, Object{"name": "grpc", "port": s.RPCPort, "targetPort": "grpc"})
	}
	container := s.container("server", inside...).with("startupProbe", s.probe("/v2/health/live", 1, 600)) // it listens once the model is loaded
	spec := Object{
		"selector": Object{"matchLabels": w.selector},
		"strategy": Object{"rollingUpdate": Object{"maxUnavailable": 0}},
		"template": Object{"metadata": Object{"labels": w.labels, "annotations": s.scraped()}, "spec": w.spec(container, nil)},
	}
	objects := []Object{
		w.object("v1", "Service", s.Name).with("spec", Object{"selector": w.selector, "ports": outside}),
		w.object("apps/v1", "Deployment", s.Name).with("spec", spec),
	}
	if s.Least == s.Most {
		spec["replicas"] = s.Least // beside an autoscaler, each apply would undo its work
		return objects
	}
	return append(objects, w.object("autoscaling/v2", "HorizontalPodAutoscaler", s.Name).with("spec", Object{
		"scaleTargetRef": Object{"apiVersion": "apps/v1", "kind": "Deployment", "name": s.Name},
		"minReplicas":    s.Least, "maxReplicas": s.Most,
		"metrics": []Object{{"type": "Pods", "pods": Object{
			"metric": Object{"name": queueMetric},
			"target": Object{"type": "AverageValue", "averageValue": strconv.Itoa(s.Waiting)},
		}}},
	}))
}
