package page

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"embed"
	"io"
	"io/fs"
	"log"
	"net"
	"net/http"
	"time"
)

// assets are all that the page needs. They say nothing of the job, so they need no token.
//
//go:embed assets
var assets embed.FS

const (
	policy      = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'"
	readWithin  = 10 * time.Second
	writeWithin = 30 * time.Second // for an answer, or for one update of an open page
)

// connection is the key of a request's net.Conn in its context.
type connection struct{}

func (p *Page) newServer() *http.Server {
	files, _ := fs.Sub(assets, "assets") // the name is valid
	routes := http.NewServeMux()
	routes.Handle("GET /", http.FileServerFS(files))
	routes.Handle("GET /live", p.guarded(http.HandlerFunc(p.stream)))
	routes.Handle("GET /metrics", p.guarded(p.metrics()))
	return &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Security-Policy", policy)
			w.Header().Set("X-Content-Type-Options", "nosniff")
			w.Header().Set("Cache-Control", "no-store")
			if p.config.Token == "" && !isLocal(r.Host) {
				http.Error(w, "without --token-file this page answers to localhost and to IP addresses only", http.StatusForbidden)
				return
			}
			routes.ServeHTTP(w, r)
		}),
		ReadHeaderTimeout: readWithin, WriteTimeout: writeWithin, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 32 << 10,
		ErrorLog: log.New(io.Discard, "", 0), // what clients do wrong is nothing for the job's output
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			p.gate.Enter(c)
			return context.WithValue(ctx, connection{}, c)
		},
		ConnState: func(c net.Conn, s http.ConnState) {
			if s == http.StateClosed {
				p.gate.Prove(c, false)
			}
		},
	}
}

// guarded lets only those pass who bear the token, if there is one.
func (p *Page) guarded(next http.Handler) http.Handler {
	if p.config.Token == "" {
		return next
	}
	want := sha256.Sum256([]byte("Bearer " + p.config.Token))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if given := sha256.Sum256([]byte(r.Header.Get("Authorization"))); subtle.ConstantTimeCompare(given[:], want[:]) != 1 {
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, "the token of --token-file is needed: Authorization: Bearer TOKEN", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}
