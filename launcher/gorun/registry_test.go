package main

import (
	"archive/tar"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/validate"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/gorun-ml/gorun/launcher/internal/cli/modelarg"
)

// ociRegistry starts a registry and sets $REGISTRY to its address. Blob downloads from repositories below stuck/
// hang, and create the file "asked".
func ociRegistry(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 0 {
		ts.Fatalf("usage: registry")
	}
	asked := ts.MkAbs("asked")
	handler := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == "GET" && strings.Contains(r.URL.Path, "/stuck/") && strings.Contains(r.URL.Path, "/blobs/") {
			os.WriteFile(asked, nil, 0o644)
			<-r.Context().Done()
			return
		}
		handler.ServeHTTP(w, r)
	}))
	ts.Defer(server.Close)
	ts.Setenv("REGISTRY", strings.TrimPrefix(server.URL, "http://"))
}

// unpacked DIR LAYOUT|HOST/NAME:TAG validates an image with an independent library and extracts it into DIR.
func unpacked(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: unpacked DIR LAYOUT|HOST/NAME:TAG")
	}
	var image v1.Image
	if modelarg.InRegistry(args[1]) {
		ref, err := name.ParseReference(args[1])
		ts.Check(err)
		image, err = remote.Image(ref)
		ts.Check(err)
	} else {
		index, err := layout.ImageIndexFromPath(ts.MkAbs(args[1]))
		ts.Check(err)
		manifest, err := index.IndexManifest()
		ts.Check(err)
		image, err = index.Image(manifest.Manifests[0].Digest)
		ts.Check(err)
	}
	ts.Check(validate.Image(image))
	root := ts.MkAbs(args[0])
	files := tar.NewReader(mutate.Extract(image))
	for {
		h, err := files.Next()
		if err == io.EOF {
			return
		}
		ts.Check(err)
		path := filepath.Join(root, h.Name)
		if h.Typeflag == tar.TypeDir {
			ts.Check(os.MkdirAll(path, 0o755))
			continue
		}
		ts.Check(os.MkdirAll(filepath.Dir(path), 0o755))
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, h.FileInfo().Mode())
		ts.Check(err)
		_, err = io.Copy(f, files)
		ts.Check(errors.Join(err, f.Close()))
	}
}
