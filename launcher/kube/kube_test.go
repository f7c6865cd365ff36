package kube

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

var update = flag.Bool("update", false, "rewrite the manifests in testdata")

func digits() Training {
	return Training{
		Pod:  Pod{Image: "ghcr.io/me/train:1", User: Nobody},
		Kind: Job, Title: "digits", Program: "/train", Ranks: 4, Retries: 3, Seed: make([]byte, 32),
	}
}

func server() Serving {
	return Serving{Pod: Pod{Image: "ghcr.io/me/digits:2", User: Nobody}, Kind: Deployment, Model: "digits", Least: 1, Most: 4, Waiting: 4}
}

func with[T any](v T, change func(*T)) T {
	change(&v)
	return v
}

type described interface{ Objects() ([]Object, error) }

func written(t testing.TB, d described) []byte {
	t.Helper()
	objects, err := d.Objects()
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	if err := Write(&out, objects); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// TestManifests checks the golden manifests, which scripts/e2e/kube submits to an API server.
func TestManifests(t *testing.T) {
	for name, d := range map[string]described{
		"job": digits(),
		"everything": with(digits(), func(j *Training) {
			j.Pod = Pod{
				Name: "all", Namespace: "vision", Labels: []string{"example.com/team=1e3", "on=no"}, Image: j.Image, User: 1000,
				PullSecrets: []string{"registry"}, Account: "trainer", Args: []string{"--note", "$(HOME): #1\n", "", "no"},
				Env: []string{"Y=012", "HOME=/data"}, Hidden: map[string]string{"TOKEN": "hush"}, EnvSecrets: []string{"aws"},
				Volumes: []string{"shared:/runs", "shared:/data:ro", "secret/shared:/etc/token", "configmap/a.b:/etc/settings"},
				CPU:     "3.5", Memory: "16Gi", GPUs: 2, Spot: "gke", Selectors: []string{"pool=a100"}, Tolerations: []string{"reserved"},
			}
			j.Flags, j.Checkpoint = []string{"--checkpoint=/runs/a", "--max-np=7"}, "/runs/a"
			j.MostRanks, j.Deadline, j.Queue, j.KeySecret = 7, 12*time.Hour, "research", "team-key"
		}),
		"jobset":     with(digits(), func(j *Training) { j.Kind, j.Queue, j.User = JobSet, "research", 0 }),
		"trainjob":   with(digits(), func(j *Training) { j.Kind, j.Queue = TrainJob, "research" }),
		"deployment": server(),
		"tls":        with(server(), func(s *Serving) { s.Model, s.Least, s.TLS, s.RPCPort = "Digits_2", 4, true, 8081 }),
		"kserve":     with(server(), func(s *Serving) { s.Kind, s.Least = KServe, 0 }),
	} {
		got, file := written(t, d), filepath.Join("testdata", name+".yaml")
		if *update {
			if err := os.WriteFile(file, got, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if want, err := os.ReadFile(file); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s is not this (%v); -update rewrites it:\n%s", file, err, got)
		}
	}
}

func TestAzureIdentityLabel(t *testing.T) {
	for i, c := range []struct {
		described
		want bool
	}{
		{with(digits(), func(j *Training) { j.Account, j.Flags = "a", []string{"--checkpoint=az://runs@account/x"} }), true},
		{with(digits(), func(j *Training) { j.Account, j.Spot = "a", "aks" }), true},
		{with(server(), func(s *Serving) { s.Account, s.Args = "a", []string{"--keep=az://kept@account"} }), true},
		{with(digits(), func(j *Training) { j.Account, j.Flags = "a", []string{"--checkpoint=s3://runs/x"} }), false},
		{with(digits(), func(j *Training) { j.Spot = "aks" }), false},
	} {
		if got := bytes.Contains(written(t, c), []byte(`        azure.workload.identity/use: "true"`)); got != c.want {
			t.Errorf("case %d: pods have the label: %v, want %v", i, got, c.want)
		}
	}
}

func TestRefusals(t *testing.T) {
	job := func(change func(*Training)) described { return with(digits(), change) }
	kept := func(folder string, volumes ...string) described {
		return job(func(j *Training) { j.Checkpoint, j.Volumes = folder, volumes })
	}
	for i, c := range []struct {
		described
		want string
	}{
		{kept("runs"), "not on a writable volume"},
		{kept("/runs2", "a:/runs"), "not on a writable volume"},
		{kept("/runs/../x", "a:/runs"), "not on a writable volume"},
		{kept("/runs/x", "a:/runs:ro"), "not on a writable volume"},
		{kept("/runs/x/y", "configmap/b:/runs/x", "a:/runs"), "not on a writable volume"},
		{kept("", "a:/runs", "b:/runs/"), "another volume"},
		{kept("", "a:/"), "would hide"},
		{kept("", "a:/train"), "would hide /train"},
		{kept("", "a:runs"), "want CLAIM:/PATH"},
		{kept("", "nfs/a:/runs"), "want CLAIM:/PATH"},
		{kept("", "A:/runs"), "want a name"},
		{job(func(j *Training) { j.Image = "" }), "no image given"},
		{job(func(j *Training) { j.Image = "a b" }), "--image"},
		{job(func(j *Training) { j.Name = "My_Job" }), "as in my-job"},
		{job(func(j *Training) { j.Name = strings.Repeat("a", 41) }), "at most 40"},
		{job(func(j *Training) { j.Namespace = "a.b" }), "--namespace"},
		{job(func(j *Training) { j.Kind = "pod" }), "--kind"},
		{job(func(j *Training) { j.Ranks = 0 }), "at least 1 rank"},
		{job(func(j *Training) { j.PerNode = 3 }), "a multiple"},
		{job(func(j *Training) { j.Ranks = 1 << 30 }), "at most 10000"},
		{job(func(j *Training) { j.Memory = "16" }), "--memory"},
		{job(func(j *Training) { j.Memory = "16m" }), "--memory"},
		{job(func(j *Training) { j.CPU = "0" }), "--cpu"},
		{job(func(j *Training) { j.Spot = "moon" }), "aks, eks"},
		{job(func(j *Training) { j.Queue = "a b" }), "--queue"},
		{job(func(j *Training) { j.Labels = []string{"a=b c"} }), "--label"},
		{job(func(j *Training) { j.Labels = []string{instanceLabel + "=b"} }), "finds its pods"},
		{job(func(j *Training) { j.Tolerations = []string{"a=b:NoSchedule"} }), "without its effect"},
		{job(func(j *Training) { j.Env = []string{"GORUN_NODES=1"} }), "sets it"},
		{job(func(j *Training) { j.Env = []string{"=1"} }), "--env"},
		{job(func(j *Training) { j.Args = []string{"\xff\n"} }), "UTF-8"},
		{job(func(j *Training) { j.Seed = nil }), "--key-secret"},
		{with(server(), func(s *Serving) { s.Least = 0 }), "scales to 0"},
		{with(server(), func(s *Serving) { s.Least = 5 }), "--max-replicas"},
		{with(server(), func(s *Serving) { s.Grace = 5 * time.Second }), "--grace"},
		{with(server(), func(s *Serving) { s.Kind, s.TLS = KServe, true }), "without TLS"},
		{with(server(), func(s *Serving) { s.Kind, s.Volumes = KServe, []string{"a:/tmp"} }), "Knative reserves /tmp"},
		{with(server(), func(s *Serving) { s.Kind, s.Env = KServe, []string{"K_SERVICE=a"} }), "Knative sets it"},
	} {
		if _, err := c.Objects(); err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("case %d: %v, want one line with %q", i, err, c.want)
		}
	}
}

func TestNamesAreValidAndApart(t *testing.T) {
	seen := map[string]bool{}
	long := strings.Repeat("a-", 60)
	for _, title := range []string{"a_b", "a.b", "A-b", "a-b", "1", "", "模型", "数字", long, long + "b"} {
		for _, d := range []described{
			with(digits(), func(j *Training) { j.Title = title }),
			with(digits(), func(j *Training) { j.Title, j.Args = title, []string{"--lr=1"} }),
			with(server(), func(s *Serving) { s.Model = title }),
		} {
			objects, err := d.Objects()
			if err != nil {
				t.Fatalf("%q: %v", title, err)
			}
			name := objects[len(objects)-1]["metadata"].(Object)["name"].(string)
			if seen[name] || len(name+"-node-0-9999-xxxxx") > 63 {
				t.Errorf("%q is called %s, which is taken or too long", title, name)
			}
			seen[name] = true
		}
	}
}

func TestKeysDependOnSeedAndName(t *testing.T) {
	var keys []any
	for _, j := range []Training{
		digits(),
		with(digits(), func(j *Training) { j.Seed = bytes.Repeat([]byte{1}, 32) }),
		with(digits(), func(j *Training) { j.Name = "other" }),
	} {
		objects, err := j.Objects()
		if err != nil {
			t.Fatal(err)
		}
		key := objects[0]["data"].(Object)[keyEntry]
		if slices.Contains(keys, key) {
			t.Errorf("two jobs have the key %v", key)
		}
		keys = append(keys, key)
	}
}

// expanded returns s as the kubelet would expand it if all variables were set.
func expanded(s string) string { return strings.NewReplacer("$$", "$", "$(", "<variable>").Replace(s) }

func FuzzTextStaysText(f *testing.F) {
	for _, seed := range []string{"", "no", "~", "1:30", "$(HOME)", "$$(HOME)", "a$", " a\n\tb\n---\nkind: Pod", "'\"\\", "\u0085\u2028\ufeff\x1b"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if !utf8.ValidString(s) || strings.ContainsRune(s, 0) {
			t.Skip("it is refused")
		}
		j := with(digits(), func(j *Training) {
			j.Kind, j.KeySecret, j.Args, j.Flags, j.Env = Job, "key", []string{s}, []string{s}, []string{"A=" + s}
		})
		var job struct {
			Spec struct {
				Template struct {
					Spec struct {
						Containers []struct {
							Command, Args []any
							Env           []struct{ Value any }
						}
					}
				}
			}
		}
		documents := yaml.NewDecoder(bytes.NewReader(written(t, j)))
		for range 2 { // the Service, then the Job
			if err := documents.Decode(&job); err != nil {
				t.Fatal(err)
			}
		}
		c := job.Spec.Template.Spec.Containers[0]
		for _, got := range []any{c.Command[slices.Index(c.Command, "--")-1], c.Args[0], c.Env[0].Value} {
			if text, ok := got.(string); s != "--" && (!ok || expanded(text) != s) {
				t.Errorf("%q arrives as %#v", s, got)
			}
		}
	})
}
