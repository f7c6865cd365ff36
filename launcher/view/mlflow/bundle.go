package mlflow

import (
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/sys/checksum"
	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	// The timeout for uploading a file is uploadTimeout plus one second per slowestRate bytes.
	uploadTimeout = 30 * time.Second
	slowestRate   = 1 << 20
	// largeFile is the size in bytes from which an upload is announced to the user.
	largeFile = 32 << 20
)

// upload uploads the directory of b, a model that the job exported for serving, as the MLflow run's "model"
// artifact. The directory is already a valid MLflow model.
func (l *logger) upload(ctx context.Context, b *control.Bundle) error {
	to, ok := l.server.artifacts(l.run.Info.Artifacts)
	if !ok {
		return fmt.Errorf("the run stores artifacts at %s, but gorun can only upload through the server: "+
			"start the server with --serve-artifacts", redacted(l.run.Info.Artifacts))
	}
	host := mirror.Here()
	host.Progress = nil
	dir, err := host.Local(ctx, b.Path)
	if err != nil {
		return err
	}
	model := filepath.Join(dir, "model.onnx")
	if info, err := os.Stat(model); err == nil && info.Mode().IsRegular() {
		view.Extend(ctx, timeFor(info.Size()))
	}
	// This host may have a different model at the same path.
	if digest, err := checksum.File(model); err != nil || digest != b.SHA256 {
		return fmt.Errorf("it is on host %s and not at that path on this host: save it to a shared file system", b.Host)
	}
	return fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		u := to
		u.Path += "/model/" + name
		return l.put(ctx, u.String(), filepath.Join(dir, name))
	})
}

func timeFor(bytes int64) time.Duration {
	return uploadTimeout + time.Duration(bytes/slowestRate)*time.Second
}

func (l *logger) put(ctx context.Context, to, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.Size() >= largeFile {
		l.Note(fmt.Sprintf("uploading %s to MLflow, %d MB", info.Name(), info.Size()/1e6))
	}
	within := timeFor(info.Size())
	view.Extend(ctx, within+view.EndWithin) // leave time to set the run's status even if the upload hangs
	ctx, cancel := context.WithTimeoutCause(ctx, within, fmt.Errorf("%s took more than %s", info.Name(), words.Lasted(within)))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, to, f)
	if err != nil {
		return err
	}
	if req.ContentLength = info.Size(); req.ContentLength == 0 {
		req.Body = http.NoBody
	}
	return l.server.do(req, nil)
}

// artifacts returns the URL on this server to which the files of an artifact URI are uploaded. ok is false if the
// URI points elsewhere: credentials are never sent to another server.
func (s *server) artifacts(uri string) (to url.URL, ok bool) {
	u, err := url.Parse(uri)
	switch to = s.base; {
	case err != nil || u.Host != "" && u.Host != s.base.Host:
		return to, false
	case u.Scheme == "mlflow-artifacts":
		to.Path += "/api/2.0/mlflow-artifacts/artifacts"
	case u.Scheme == s.base.Scheme:
		to.Path = ""
	default:
		return to, false
	}
	to.Path += strings.TrimRight(u.Path, "/")
	return to, true
}

// redacted returns uri without its credentials.
func redacted(uri string) string {
	u, err := url.Parse(uri)
	if err != nil {
		return "another location"
	}
	u.User, u.RawQuery = nil, ""
	return u.String()
}
