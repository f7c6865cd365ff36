package pretrained

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/internal/storage/store/storetest"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
)

func TestAModelInAStoreAnswersAlike(t *testing.T) {
	server := storetest.New()
	defer server.Close()
	for _, name := range store.Variables("s3://") {
		value, _ := server.Lookup(name)
		t.Setenv(name, value)
	}
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	const whole, adapters = "s3://" + storetest.Bucket + "/whole", "s3://" + storetest.Bucket + "/adapters"
	// The first is saved as the base of the second, which reads it from the store.
	for _, c := range []struct {
		from, to, wrong string
		adapters        []nn.LoRA
	}{{tiny("gpt2"), whole, "", nil}, {whole, adapters, whole, []nn.LoRA{{Rank: 2}}}} {
		f := opened(t, c.from)
		m := built(t, f.Net(c.adapters...))
		trained(t, m, func(s *worker.Session) error { return f.Save(s, c.to) })
		if d := approx.MaxRelDiff(answers(t, built(t, opened(t, c.to).Net())), answers(t, m), 0); !(d < 1e-5) {
			t.Errorf("%s: the answers differ by %g", c.to, d)
		}
		if c.wrong != "" {
			refused(t, f.CheckFolder(c.wrong), "holds the model that training starts from")
		}
	}
}

func TestAModelThatAStoreRefusesIsKept(t *testing.T) {
	server := storetest.New()
	defer server.Close()
	for _, name := range store.Variables("s3://") {
		value, _ := server.Lookup(name)
		t.Setenv(name, value)
	}
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	err := new(File).upload("s3://nobucket/model", false, func(dir string) error {
		return os.WriteFile(filepath.Join(dir, configFile), []byte("{}"), 0o600)
	})
	_, kept, _ := strings.Cut(fmt.Sprint(err), "the model is saved in ")
	if kept == "" || !exists(kept, configFile) {
		t.Errorf("%v, want the folder that holds the model", err)
	}
}
