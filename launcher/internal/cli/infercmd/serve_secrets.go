package infercmd

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/text/bom"
	"github.com/gorun-ml/gorun/serving/audit"
	"github.com/gorun-ml/gorun/serving/loader"
	"github.com/gorun-ml/gorun/serving/server"
	"github.com/gorun-ml/gorun/serving/signature"
)

func readToken(path string) (string, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	token := strings.TrimSpace(string(bom.Decode(text)))
	if token == "" {
		return "", errors.New(path + " is empty")
	}
	return token, nil
}

// A secretFile is a file of credentials, from --token-file or --key, that gorun serve reloads periodically.
type secretFile struct {
	flag, path string
	reload     func() (changed bool, err error)
	problem    string // the error that was last reported
}

// watchSecrets reloads --token-file and --key until ctx is done. token is the server's initial bearer token. When
// the trusted keys change, watchSecrets sends on the given channel, so that the loader retries the bundles that it
// rejected.
func (o *serveFlags) watchSecrets(ctx context.Context, s *server.Server, token string, l *loader.Loader, again chan<- struct{}) {
	files := []*secretFile{{flag: "token-file", path: o.tokenFile, reload: func() (bool, error) {
		next, err := readToken(o.tokenFile)
		if err != nil || next == token {
			return false, err
		}
		token = next
		s.SetToken(token)
		return true, nil
	}}, {flag: "key", path: o.trusted, reload: func() (bool, error) {
		keys, err := signature.ReadPublic(o.trusted)
		if err != nil || slices.EqualFunc(keys, l.Keys(), func(a, b *ecdsa.PublicKey) bool { return a.Equal(b) }) {
			return false, err
		}
		l.Trust(keys)
		select {
		case again <- struct{}{}:
		case <-ctx.Done():
		}
		return true, nil
	}}}
	files = slices.DeleteFunc(files, func(f *secretFile) bool {
		info, err := os.Stat(f.path)
		return f.path == "" || err == nil && !info.Mode().IsRegular() // a pipe, as from <(command), can be read only once
	})
	for len(files) > 0 {
		select {
		case <-ctx.Done():
			return
		case <-time.After(o.reload):
		}
		for _, f := range files {
			o.reloadSecret(f)
		}
	}
}

// reloadSecret reloads f. It logs each change, and logs a repeated error only once.
func (o *serveFlags) reloadSecret(f *secretFile) {
	switch changed, err := f.reload(); {
	case err == nil:
		f.problem = ""
		if changed {
			o.access.log.Append(audit.Entry{Event: f.flag, Status: "reloaded"})
			o.logInfo("--" + f.flag + ": reloaded " + f.path)
		}
	case err.Error() != f.problem:
		f.problem = err.Error()
		o.access.log.Append(audit.Entry{Event: f.flag, Status: "refused", Reason: f.problem})
		o.logger.Warn().Msg("--" + f.flag + " could not be reloaded, so its previous value stays in use: " + f.problem)
	}
}
