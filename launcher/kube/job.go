package kube

import (
	"maps"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

const (
	jobSetAPI  = "jobset.x-k8s.io/v1alpha2"
	trainerAPI = "trainer.kubeflow.org/v1alpha1"
	// nodeName is that of the container, and of a JobSet's Job. Kubeflow Trainer looks for it.
	nodeName = "node"
)

// failurePolicy says what a pod's end means for the job. The first rule that fits counts; a pod
// that none fits is replaced, up to the backoff limit.
func (t Training) failurePolicy() Object {
	onStatus := func(action string, statuses ...int) Object {
		return Object{"action": action, "onExitCodes": Object{"containerName": nodeName, "operator": "In", "values": statuses}}
	}
	rules := []Object{
		{"action": "Ignore", "onPodConditions": []Object{{"type": "DisruptionTarget", "status": "True"}}},
		onStatus("FailJob", control.StatusUsage, control.StatusCheckpoint, control.StatusDisagree, control.StatusAuth),
	}
	if t.Checkpoint != "" { // without one, a job that is always stopped would begin anew for ever
		rules = append(rules, onStatus("Ignore", control.StatusTemporary))
	}
	return Object{"rules": rules}
}

// job is the spec of an Indexed Job around a pod.
func (t Training) job(w workload, pod Object) Object {
	spec := Object{
		"completionMode": "Indexed", "completions": t.pods(), "parallelism": t.pods(),
		"backoffLimit":         t.Retries * t.pods(), // Kubernetes counts pods, and a job that fails takes all with it
		"podFailurePolicy":     t.failurePolicy(),
		"podReplacementPolicy": "Failed", // never two pods of one name
		// The launcher knows when training is over: a pod that comes after that has nobody to wait for.
		"successPolicy": Object{"rules": []Object{{"succeededIndexes": "0"}}},
		"template":      Object{"metadata": Object{"labels": w.labels}, "spec": pod},
	}
	if t.Deadline > 0 {
		spec["activeDeadlineSeconds"] = int64(t.Deadline / time.Second)
	}
	return spec
}

// queued hands an object to Kueue, if the job has a queue.
func (t Training) queued(o Object) Object {
	o["metadata"].(Object)["labels"].(Object).with(queueLabel, t.Queue)
	return o
}

// indexedJob is a Job, and the headless Service that gives its pods their names.
func (t Training) indexedJob(w workload) []Object {
	return []Object{
		w.object("v1", "Service", t.Name).with("spec", Object{"clusterIP": "None", "publishNotReadyAddresses": true, "selector": w.selector}),
		t.queued(w.object("batch/v1", "Job", t.Name)).with("spec", t.job(w, t.pod(w).with("subdomain", t.Name))),
	}
}

// jobSet is the spec of a JobSet, which makes the Service itself. It restarts nothing: its Job
// replaces single pods, while the others keep their state.
func (t Training) jobSet(w workload) Object {
	labels := maps.Clone(w.labels)
	if t.Kind == TrainJob {
		labels["trainer.kubeflow.org/trainjob-ancestor-step"] = "trainer"
	}
	return Object{
		"network": Object{"enableDNSHostnames": true, "publishNotReadyAddresses": true},
		"replicatedJobs": []Object{{
			"name": nodeName, "replicas": 1,
			"template": Object{"metadata": Object{"labels": labels}, "spec": t.job(w, t.pod(w))},
		}},
	}
}

// trainJob is a TrainJob with a runtime of its own, because only a runtime can have a failure policy.
func (t Training) trainJob(w workload) []Object {
	return []Object{
		w.object(trainerAPI, "TrainingRuntime", t.Name).with("spec", Object{
			"mlPolicy": Object{"numNodes": t.pods()}, "template": Object{"spec": t.jobSet(w)},
		}),
		t.queued(w.object(trainerAPI, "TrainJob", t.Name)).with("spec", Object{
			"runtimeRef": Object{"apiGroup": "trainer.kubeflow.org", "kind": "TrainingRuntime", "name": t.Name},
		}),
	}
}
