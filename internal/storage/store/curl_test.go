package store

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/store/storetest"
)

// BenchmarkBesideCurl puts a checkpoint's file of 128 MiB into each real store, by turns with
// curl, which sends no digest. To S3 it sends one too, because checking it costs the store time.
// The SHA-256 that every checkpoint has is timed apart.
func BenchmarkBesideCurl(b *testing.B) {
	data := make([]byte, 128<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	file := filepath.Join(b.TempDir(), "data")
	check(b, os.WriteFile(file, data, 0o600))
	for _, scheme := range storetest.Schemes() {
		b.Run(scheme, func(b *testing.B) {
			server := storetest.Start(scheme)
			defer server.Close()
			if !server.Real() {
				b.Skip("needs -emulators: type scripts/e2e/stores speed")
			}
			env, curl := server.Bare("run/x")
			bucket := open(b, server.Address("run"), env.Lookup)
			bucket.policy = defaultPolicy
			var hashing, ours, theirs, signed []float64
			timed := func(all *[]float64, do func()) {
				began := time.Now()
				do()
				*all = append(*all, time.Since(began).Seconds())
				check(b, bucket.Delete(b.Context(), "x"))
			}
			upload := func(args []string) {
				check(b, exec.Command("curl", slices.Concat(args, []string{"--fail", "--silent", "--upload-file", file})...).Run())
			}
			x := Body{Pieces: [][]byte{data}, Bytes: int64(len(data))}
			for b.Loop() {
				timed(&hashing, func() { x.SHA256 = sha256.Sum256(data) })
				timed(&ours, func() { check(b, bucket.Put(b.Context(), "x", x)) })
				timed(&theirs, func() { upload(curl) })
				if at := slices.Index(curl, "x-amz-content-sha256: UNSIGNED-PAYLOAD"); at >= 0 {
					timed(&signed, func() {
						upload(slices.Replace(slices.Clone(curl), at, at+1, fmt.Sprintf("x-amz-content-sha256: %x", x.SHA256)))
					})
				}
			}
			median := func(all []float64) float64 { slices.Sort(all); return all[len(all)/2] }
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(len(data))/1e6/median(ours), "MB/s")
			b.ReportMetric(float64(len(data))/1e6/median(theirs), "curl-MB/s")
			b.ReportMetric(100*median(theirs)/median(ours), "%")
			b.ReportMetric(100*median(theirs)/(median(ours)+median(hashing)), "%-with-SHA-256")
			if signed != nil {
				b.ReportMetric(100*median(signed)/median(ours), "%-of-curl-with-digest")
			}
		})
	}
}
