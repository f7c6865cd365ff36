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

// Serving describes the pods that serve a model, from a container image that holds the exported model (a bundle).
// Its Args are flags for gorun serve.
type Serving struct {
	Pod
	Kind        string
	Model       string
	Least, Most int // minimum and maximum number of replicas
	Waiting     int // average queued requests per pod above which the autoscaler adds pods

	TLS        bool // Args enable TLS
	ClientCert bool // Args require client certificates
	RPCPort    int  // gRPC port that Args enable; 0 for none
}

const (
	servingPort = 8080
	// queueMetric is gorun serve's gauge of requests that are waiting for a worker.
	queueMetric = "nv_inference_pending_request_count"
	// shutdownReserve is the part of the grace period that is not available to requests. gorun serve gives load
	// balancers 5 s to notice the shutdown, and needs a moment to exit.
	shutdownReserve = 6 * time.Second
)

// Objects returns the resources that serve the model. Their default name depends only on the model's name, so
// applying a new image replaces the previous pods.
func (s Serving) Objects() ([]Object, error) {
	if name := slug(s.Model); name == s.Model {
		s.Name = cmp.Or(s.Name, name)
	} else {
		s.Name = cmp.Or(s.Name, name+hashSuffix(s.Model))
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
	w.Args = slices.Concat([]string{"--grace=" + (w.Grace - shutdownReserve).String()}, s.Args)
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
	case s.Most < max(s.Least, 1) || s.Most > maxPods:
		return fmt.Errorf("--max-replicas %d: want %d to %d", s.Most, max(s.Least, 1), maxPods)
	case s.Waiting < 1:
		return fmt.Errorf("--queue-length %d: want at least 1 request", s.Waiting)
	case grace <= shutdownReserve:
		return fmt.Errorf("--grace %v: want more than %v, which load balancers need to stop sending requests", grace, shutdownReserve)
	case s.RPCPort < 0 || s.RPCPort >= 1<<16 || s.RPCPort == servingPort:
		return fmt.Errorf("--grpc-port %d: want a port other than %d, such as 8081", s.RPCPort, servingPort)
	case s.Kind == KServe && (s.TLS || s.RPCPort != 0):
		return fmt.Errorf("--kind %s: KServe reaches a pod on one port, without TLS: remove --tls-cert and --grpc-port", KServe)
	case slices.Contains(s.variables(), "PORT") || slices.Contains(s.variables(), "AIP_HTTP_PORT"):
		return fmt.Errorf("--env: the Service and the probes expect port %d: remove PORT and AIP_HTTP_PORT", servingPort)
	}
	return nil
}

// probe returns a Kubernetes health probe for an HTTP path of the server, with the given period in seconds and
// failure threshold.
func (s Serving) probe(path string, seconds, failures int) Object {
	probe := Object{"periodSeconds": seconds, "timeoutSeconds": seconds, "failureThreshold": failures}
	switch {
	case s.ClientCert: // the kubelet has no client certificate
		return probe.with("tcpSocket", Object{"port": servingPort})
	case s.TLS:
		return probe.with("httpGet", Object{"path": path, "port": servingPort, "scheme": "HTTPS"})
	}
	return probe.with("httpGet", Object{"path": path, "port": servingPort})
}

// container returns a container that runs the image's default command. The liveness probe tolerates a busy server
// for one minute.
func (s Serving) container(name string, ports ...Object) Object {
	return Object{
		"name": name, "ports": ports,
		"readinessProbe": s.probe("/v2/health/ready", 2, 2),
		"livenessProbe":  s.probe("/v2/health/live", 10, 6),
	}
}

// scrapeAnnotations returns the annotations that tell Prometheus where to scrape metrics.
func (s Serving) scrapeAnnotations() Object {
	notes := Object{"prometheus.io/scrape": "true", "prometheus.io/port": strconv.Itoa(servingPort), "prometheus.io/path": "/metrics"}
	if s.TLS {
		notes["prometheus.io/scheme"] = "https"
	}
	return notes
}

// deployment returns a Deployment, its Service and, if the number of replicas can vary, an autoscaler.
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
	// The server listens only after loading the model.
	container := s.container("server", inside...).with("startupProbe", s.probe("/v2/health/live", 1, 600))
	spec := Object{
		"selector": Object{"matchLabels": w.selector},
		"strategy": Object{"rollingUpdate": Object{"maxUnavailable": 0}},
		"template": Object{"metadata": Object{"labels": w.labels, "annotations": s.scrapeAnnotations()}, "spec": w.spec(container, nil)},
	}
	objects := []Object{
		w.object("v1", "Service", s.Name).with("spec", Object{"selector": w.selector, "ports": outside}),
		w.object("apps/v1", "Deployment", s.Name).with("spec", spec),
	}
	if s.Least == s.Most {
		spec["replicas"] = s.Least // omitted with an autoscaler, or each apply would reset the count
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
