package registry

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"

	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/credentials"
)

func dockerStore() (credentials.Store, error) {
	store, err := credentials.NewStoreFromDocker(credentials.StoreOptions{})
	if err != nil {
		return nil, fmt.Errorf("docker's configuration: %w", err)
	}
	return store, nil
}

// dockerCredential reads Docker's configuration and runs its credential helper each time a registry requires a
// login.
func dockerCredential(ctx context.Context, host string) (auth.Credential, error) {
	store, err := dockerStore()
	if err != nil {
		return auth.EmptyCredential, err
	}
	return credentials.Credential(store)(ctx, host)
}

// login is an HTTP client that logs in again when a registry refuses its password or token.
type login struct{ current atomic.Pointer[auth.Client] }

func newLogin(client *http.Client) *login {
	l := new(login)
	l.current.Store(&auth.Client{Client: client, Cache: auth.NewCache(), Credential: dockerCredential})
	return l
}

// Do sends a request. It drops the cached login after a 403, which is how ECR reports an expired password. oras
// does that itself only after a 401.
func (l *login) Do(r *http.Request) (*http.Response, error) {
	client := l.current.Load()
	resp, err := client.Do(r)
	if err != nil || resp.StatusCode != http.StatusForbidden {
		return resp, err
	}
	fresh := *client
	fresh.Cache = auth.NewCache()
	l.current.Store(&fresh)
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return resp, nil
	}
	_ = resp.Body.Close() // the next response replaces it
	return fresh.Do(r)
}
