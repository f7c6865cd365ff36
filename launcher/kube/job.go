package kube

import (
	"maps"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

const (
	jobSetAPI  = "jobset.x-k8s.io/v1alpha2"
	trainerAPI = "trainer.kubeflow.org/v1alpha1"
	// nodeName is the name of the container and of a JobSet's Job. Kubeflow Trainer requires this name.
	nodeName = "node"
)

// failurePolicy returns the Job's pod failure policy. The first matching rule applies. A pod that matches no rule
// is replaced, up to the backoff limit.
func (t Training) failurePolicy() Object {
	onStatus := func(action string, statuses ...int) Object {
		return Object{"action": action, "onExitCodes": Object{"containerName": nodeName, "operator": "In", "values": statuses}}
	}
	rules := []Object{
		{"action": "Ignore", "onPodConditions": []Object{{"type": "DisruptionTarget", "status": "True"}}},
		onStatus("FailJob", control.StatusUsage, control.StatusCheckpoint, control.StatusDisagree, control.StatusAuth),
	}
	if t.Checkpoint != "" { // without a checkpoint, a job that keeps being stopped would restart from scratch forever
		rules = append(rules, onStatus("Ignore", control.StatusTemporary))
	}
	return Object{"rules": rules}
}

// job returns the spec of an Indexed Job for the given pod.
func (t Training) job(w workload, pod Object) Object {
	spec := Object{
		"completionMode": "Indexed", "completions": t.pods(), "parallelism": t.pods(),
		"backoffLimit":         t.Retries * t.pods(), // Kubernetes counts pod failures, and a failing job fails all its pods
		"podFailurePolicy":     t.failurePolicy(),
		"podReplacementPolicy": "Failed", // never run two pods with the same name
		// The job succeeds when the launcher's pod does. A pod that started after that would have no launcher to
		// connect to.
		"successPolicy": Object{"rules": []Object{{"succeededIndexes": "0"}}},
		"template":      Object{"metadata": Object{"labels": w.labels}, "spec": pod},
	}
	if t.Deadline > 0 {
		spec["activeDeadlineSeconds"] = int64(t.Deadline / time.Second)
	}
	return spec
}

// queued adds Kueue's queue label to o, if the job has a queue.
func (t Training) queued(o Object) Object {
	o["metadata"].(Object)["labels"].(Object).with(queueLabel, t.Queue)
	return o
}

// indexedJob returns a Job and the headless Service that gives its pods DNS names.
func (t Training) indexedJob(w workload) []Object {
	return []Object{
		w.object("v1", "Service", t.Name).with("spec", Object{"clusterIP": "None", "publishNotReadyAddresses": true, "selector": w.selector}),
		t.queued(w.object("batch/v1", "Job", t.Name)).with("spec", t.job(w, t.pod(w).with("subdomain", t.Name))),
	}
}

// jobSet returns the spec of a JobSet, which creates its own Service. The JobSet restarts nothing. Its Job replaces
// individual pods, so that the other pods keep their state.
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

// trainJob returns a TrainJob with its own TrainingRuntime, because only a runtime can specify a failure policy.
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
