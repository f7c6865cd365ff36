package kube

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Kinds of objects that run a training job.
const (
	Job      = "job"      // an Indexed Job, which every cluster supports
	JobSet   = "jobset"   // needs JobSet's controller
	TrainJob = "trainjob" // needs Kubeflow Trainer 2
)

// Training describes a training job whose nodes are pods. Each pod runs gorun node, and the first pod is the
// launcher.
type Training struct {
	Pod
	Kind    string
	Title   string   // the program's display name; prefix of the derived name
	Program string   // path in the image
	Flags   []string // gorun's flags, except the number of ranks

	Ranks     int
	MostRanks int // maximum ranks, including growth and spares; 0 for Ranks
	PerNode   int // ranks per pod; 0 for one per GPU, or one without GPUs

	Checkpoint string // checkpoint location in Flags, if any
	InStore    bool   // Checkpoint is an object store URL

	Retries  int           // number of times that all pods may fail
	Deadline time.Duration // 0 for none
	Queue    string        // Kueue queue name

	KeySecret string // existing Secret that holds the key; "" generates one
	Seed      []byte // secret from which a generated key is derived
}

const (
	keyDir     = "/var/run/secrets/gorun"
	keyEntry   = "cluster.key"
	queueLabel = "kueue.x-k8s.io/queue-name"
	maxPods    = 10_000
	maxRetries = 10_000
)

// Objects returns the resources that run the job, in dependency order.
func (t Training) Objects() ([]Object, error) {
	t.PerNode = cmp.Or(t.PerNode, max(t.GPUs, 1))
	t.CPU = cmp.Or(t.CPU, strconv.Itoa(t.PerNode))
	t.Name = cmp.Or(t.Name, slug(t.Title)+hashSuffix(t.identity()))
	if err := t.check(); err != nil {
		return nil, err
	}
	w, err := newWorkload(t.Pod, "training", keyDir, "/dev/shm", "/tmp", "/usr/local/bin", t.Program)
	if err != nil {
		return nil, err
	}
	if t.Checkpoint != "" && !t.InStore && !isPersistent(t.Checkpoint, w.volumes) {
		return nil, fmt.Errorf("--checkpoint %s: this directory is not on a writable volume, so it would be lost with the pod: "+
			"use an object store, or a directory on a volume claim, as in --volume CLAIM:/runs --checkpoint /runs/digits", t.Checkpoint)
	}
	w.useAzureIdentity(t.Flags...)
	objects := w.hidden()
	if t.KeySecret == "" {
		t.KeySecret = t.Name + "-key"
		objects = append(objects, t.key(w))
	}
	switch t.Kind {
	case JobSet:
		return append(objects, t.queued(w.object(jobSetAPI, "JobSet", t.Name)).with("spec", t.jobSet(w))), nil
	case TrainJob:
		return append(objects, t.trainJob(w)...), nil
	}
	return append(objects, t.indexedJob(w)...), nil
}

// identity returns a string that describes all of the job's options, whose hash makes the default object name
// unique. It omits secrets, so that the name cannot reveal them.
func (t Training) identity() string {
	names := t.variables()
	t.Seed, t.Hidden = nil, nil
	return fmt.Sprintf("%#v %q", t, names)
}

// pods returns the number of pods needed for all ranks.
func (t Training) pods() int { return (max(t.Ranks, t.MostRanks)-1)/t.PerNode + 1 }

func (t Training) check() error {
	switch {
	case !slices.Contains([]string{Job, JobSet, TrainJob}, t.Kind):
		return fmt.Errorf("--kind %q: want %s, %s or %s", t.Kind, Job, JobSet, TrainJob)
	case t.Ranks < 1:
		return fmt.Errorf("-np %d: want at least 1 rank", t.Ranks)
	case t.PerNode < 1:
		return fmt.Errorf("--per-node %d: want at least 1 rank", t.PerNode)
	case t.Ranks%t.PerNode != 0:
		return fmt.Errorf("-np %d: pods have %d ranks each: want a multiple of that, or a different --per-node", t.Ranks, t.PerNode)
	case t.pods() > maxPods:
		return fmt.Errorf("%d pods: want at most %d: give each more ranks with --per-node", t.pods(), maxPods)
	case t.Retries < 0 || t.Retries > maxRetries:
		return fmt.Errorf("--retries %d: want 0 to %d", t.Retries, maxRetries)
	case t.Deadline != 0 && t.Deadline < time.Second:
		return fmt.Errorf("--deadline %v: want a duration such as 12h, or 0 for none", t.Deadline)
	case t.Queue != "" && !(matches(subdomainForm, t.Queue) && matches(valueForm, t.Queue)):
		return fmt.Errorf("--queue %q: want a name as kubectl get localqueues shows it", t.Queue)
	case t.KeySecret == "" && len(t.Seed) < sha256.Size:
		return errors.New("no seed to generate a key from: name a Secret with --key-secret")
	}
	for _, own := range t.environment(workload{}) {
		if name, _, _ := strings.Cut(own, "="); name != "HOME" && slices.Contains(t.variables(), name) {
			return fmt.Errorf("--env %s: gorun kube sets it for each pod: remove it", name)
		}
	}
	if t.KeySecret != "" {
		if err := checkReference("--key-secret", t.KeySecret); err != nil {
			return err
		}
	}
	return cmp.Or(checkTexts(t.Flags...), checkTexts(t.Program))
}

// key returns the Secret with which the job's pods authenticate each other. The key is derived from the user's
// secret in the Seed field and from the job's name, so reapplying the manifest changes nothing. The Secret is
// immutable, so that it cannot be replaced while the job runs.
func (t Training) key(w workload) Object {
	mac := hmac.New(sha256.New, t.Seed)
	mac.Write([]byte(t.Namespace + "/" + t.Name))
	return w.secret(t.KeySecret, map[string]string{keyEntry: string(mac.Sum(nil))}).with("immutable", true)
}

// environment returns the variables that gorun node needs in addition to JOB_COMPLETION_INDEX, which Kubernetes
// sets to the pod's index.
func (t Training) environment(w workload) []string {
	first := t.Name + "-0"
	if t.Kind != Job {
		first = t.Name + "-" + nodeName + "-0-0"
	}
	return []string{
		"GORUN_NODES=" + strconv.Itoa(t.pods()),
		"GORUN_FIRST_NODE=" + first + "." + t.Name,
		"GORUN_KEY_FILE=" + keyDir + "/" + keyEntry,
		"GORUN_GRACE=" + w.Grace.String(),
		"HOME=/tmp",
	}
}

// pod returns the pod spec for a node.
func (t Training) pod(w workload) Object {
	command := slices.Concat([]string{"gorun", "node", "--np=" + strconv.Itoa(t.Ranks)}, t.Flags, []string{"--", t.Program})
	key := Object{"secretName": t.KeySecret, "defaultMode": 0o400, "items": []Object{{"key": keyEntry, "path": keyEntry}}}
	container := Object{"name": nodeName, "command": allVerbatim(command)}
	spec := w.spec(container, t.environment(w),
		volume{name: "key", kind: "secret", source: key, path: keyDir, readOnly: true},
		volume{name: "shm", kind: "emptyDir", source: Object{"medium": "Memory"}, path: "/dev/shm"}, // the default is only 64 MB
		volume{name: "tmp", kind: "emptyDir", source: Object{}, path: "/tmp"},
	)
	// Identify the Job by UID, because pods of a deleted Job may still be running when a new Job with the same name
	// starts.
	uid := Object{"fieldRef": Object{"fieldPath": "metadata.labels['batch.kubernetes.io/controller-uid']"}}
	container["env"] = append(container["env"].([]Object), Object{"name": "GORUN_JOB_ID", "valueFrom": uid})
	return spec.with("restartPolicy", "Never") // required for a pod failure policy
}
