package image

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/x509"
	"debug/elf"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	ocilayout "github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/internal/onnxtest"
	"github.com/gorun-ml/gorun/serving/signature"
)

// written is a bundle.
func written(t *testing.T) (dir string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "digits")
	_, err := bundle.Write(dir, bundle.Version{
		Model:      onnxtest.Elementwise("Identity", 1),
		Provenance: map[string]string{bundle.Revision: "7f76760"},
	})
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// program is an ELF file with nothing in it but its headers.
func program(t *testing.T, machine elf.Machine, segments ...elf.ProgType) (path string) {
	t.Helper()
	h := elf.Header64{
		Ident: [elf.EI_NIDENT]byte{0x7f, 'E', 'L', 'F', byte(elf.ELFCLASS64), byte(elf.ELFDATA2LSB), byte(elf.EV_CURRENT)},
		Type:  uint16(elf.ET_EXEC), Machine: uint16(machine), Version: uint32(elf.EV_CURRENT),
		Phoff: 64, Ehsize: 64, Phentsize: 56, Phnum: uint16(len(segments)), Shentsize: 64,
	}
	var file bytes.Buffer
	err := binary.Write(&file, binary.LittleEndian, h)
	for _, s := range segments {
		err = errors.Join(err, binary.Write(&file, binary.LittleEndian, elf.Prog64{Type: uint32(s)}))
	}
	path = filepath.Join(t.TempDir(), "gorun")
	if err = errors.Join(err, os.WriteFile(path, file.Bytes(), 0o700)); err != nil {
		t.Fatal(err)
	}
	return path
}

// read checks a layout with another library, and returns its only image.
func read(t *testing.T, dir string) v1.Image {
	t.Helper()
	index, err := ocilayout.ImageIndexFromPath(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := validate.Index(index); err != nil {
		t.Fatal(err)
	}
	manifest, err := index.IndexManifest()
	if err != nil {
		t.Fatal(err)
	}
	if len(manifest.Manifests) != 1 {
		t.Fatalf("%d images, want one", len(manifest.Manifests))
	}
	image, err := index.Image(manifest.Manifests[0].Digest)
	if err != nil {
		t.Fatal(err)
	}
	return image
}

func TestAnImageIsMadeOfABundle(t *testing.T) {
	dir, to := written(t), filepath.Join(t.TempDir(), "images", "digits")
	gorun := program(t, elf.EM_AARCH64, elf.PT_LOAD)
	made, err := Write(t.Context(), to, dir, nil, gorun)
	if err != nil {
		t.Fatal(err)
	}
	image := read(t, to)
	digest, err := image.Digest()
	if err != nil || digest.String() != made.Digest || made.Tag != "1" || made.Platform != "linux/arm64" {
		t.Errorf("%+v, %v, %v", made, digest, err)
	}
	config, err := image.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	c := config.Config
	if want := []string{"/usr/local/bin/gorun", "serve", "--container", "/models/digits"}; !slices.Equal(c.Entrypoint, want) || c.User != "65532:65532" || config.Architecture != "arm64" {
		t.Errorf("starts %q as %s on %s, want %q", c.Entrypoint, c.User, config.Architecture, want)
	}
	if _, there := c.ExposedPorts["8080/tcp"]; !there || c.Labels["org.opencontainers.image.revision"] != "7f76760" || c.Labels["org.opencontainers.image.title"] != "digits" {
		t.Errorf("ports %v, labels %v", c.ExposedPorts, c.Labels)
	}
	contents, err := bundle.Contents(dir)
	if err != nil {
		t.Fatal(err)
	}
	const authorities = "etc/ssl/certs/ca-certificates.crt"
	want := map[string]int64{"usr/local/bin/gorun": 0o755, "etc/passwd": 0o644, authorities: 0o644}
	for name := range contents {
		want["models/digits/"+name] = 0o644
	}
	got := make(map[string]int64)
	files := tar.NewReader(mutate.Extract(image))
	for {
		h, err := files.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		if h.Uid != 0 || h.Gid != 0 || !h.ModTime.Equal(time.Unix(0, 0)) {
			t.Errorf("%s is of %d:%d, from %v", h.Name, h.Uid, h.Gid, h.ModTime)
		}
		if h.Typeflag == tar.TypeReg {
			got[h.Name] = h.Mode
		}
		if h.Name == authorities {
			checkAuthorities(t, files)
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("files %v, want %v", got, want)
	}
}

// checkAuthorities looks for those whom the large clouds have their certificates from.
func checkAuthorities(t *testing.T, file io.Reader) {
	t.Helper()
	text, err := io.ReadAll(file)
	if err != nil {
		t.Fatal(err)
	}
	found := make(map[string]bool)
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		authority, err := x509.ParseCertificate(block.Bytes)
		if err != nil || !authority.IsCA {
			t.Fatalf("%v, %v: no authority", authority, err)
		}
		found[authority.Subject.CommonName] = true
	}
	for _, name := range []string{"Amazon Root CA 1", "DigiCert Global Root G2", "GTS Root R1", "ISRG Root X1"} {
		if !found[name] {
			t.Errorf("%s is not among %d authorities", name, len(found))
		}
	}
}

func TestTheSameBundleGivesTheSameImage(t *testing.T) {
	dir, gorun := written(t), program(t, elf.EM_X86_64)
	first, err := Write(t.Context(), filepath.Join(t.TempDir(), "a"), dir, nil, gorun)
	if err != nil {
		t.Fatal(err)
	}
	other := filepath.Join(t.TempDir(), "digits") // written at another time, with other modes
	if err := errors.Join(os.CopyFS(other, os.DirFS(dir)), os.Chmod(filepath.Join(other, "README.md"), 0o600)); err != nil {
		t.Fatal(err)
	}
	second, err := Write(t.Context(), filepath.Join(t.TempDir(), "b")+"/", other, nil, gorun) // as shells write folders
	if err != nil || second != first {
		t.Errorf("%+v, %v: want %+v", second, err, first)
	}
}

// TestWhatNoImageIsMadeOf leaves nothing.
func TestWhatNoImageIsMadeOf(t *testing.T) {
	dir, gorun := written(t), program(t, elf.EM_X86_64)
	text := filepath.Join(dir, "README.md")
	key := filepath.Join(t.TempDir(), "release")
	if err := signature.WriteKeys(key); err != nil {
		t.Fatal(err)
	}
	trusted, err := signature.ReadPublic(key + ".pub")
	if err != nil {
		t.Fatal(err)
	}
	stopped, stop := context.WithCancelCause(t.Context())
	stop(errors.New("told to stop"))
	for want, c := range map[string]struct {
		ctx     context.Context
		dir     string
		program string
		trusted signature.Keys
	}{
		"README.md is not a Linux executable (bad magic number":                                            {program: text},
		"gorun is dynamically linked: use --gorun to specify a Linux gorun":                                {program: program(t, elf.EM_X86_64, elf.PT_INTERP)},
		"gorun is an ET_EXEC for EM_SPARCV9: use --gorun to specify a Linux gorun binary built with CGO_E": {program: program(t, elf.EM_SPARCV9)},
		"is not signed":   {trusted: trusted},
		"holds no bundle": {dir: t.TempDir()},
		"told to stop":    {ctx: stopped},
	} {
		if c.ctx == nil {
			c.ctx = t.Context()
		}
		if c.dir == "" {
			c.dir = dir
		}
		if c.program == "" {
			c.program = gorun
		}
		parent := t.TempDir()
		if _, err := Write(c.ctx, filepath.Join(parent, "image"), c.dir, c.trusted, c.program); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
		if left, err := os.ReadDir(parent); err != nil || len(left) > 0 {
			t.Errorf("%s: %v, %v were left", want, left, err)
		}
	}
	there := t.TempDir()
	if _, err := Write(t.Context(), there, dir, nil, gorun); err == nil || !strings.Contains(err.Error(), "exists: remove it, or choose another directory") {
		t.Errorf("to a folder that is there: %v", err)
	}
}

// TestABundleThatChangesMeanwhile is not what was verified.
func TestABundleThatChangesMeanwhile(t *testing.T) {
	dir := written(t)
	contents, err := bundle.Contents(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "README.md"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	l, err := newLayout(filepath.Join(t.TempDir(), "image"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := l.layer(t.Context(), bundleFiles(dir, contents)); err == nil || !strings.Contains(err.Error(), "README.md changed after verification: try again") {
		t.Errorf("%v", err)
	}
}
