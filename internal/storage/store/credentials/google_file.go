//go:build !train

package credentials

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/google"
)

const (
	storageScope  = "https://www.googleapis.com/auth/devstorage.read_write"
	platformScope = "https://www.googleapis.com/auth/cloud-platform"
)

// scopes maps each type of credentials file to the OAuth scope that it requests. Token exchange and impersonation
// need the wider scope.
var scopes = map[google.CredentialsType]string{
	google.ServiceAccount: storageScope, google.AuthorizedUser: storageScope,
	google.ExternalAccount: platformScope, google.ExternalAccountAuthorizedUser: platformScope, google.ImpersonatedServiceAccount: platformScope,
}

// An account is the contents of a Google credentials file (https://google.aip.dev/auth).
type account struct {
	Type  google.CredentialsType
	Email string `json:"client_email"`
	text  string
}

func googleFile(h Host, path string) (*Source, error) {
	a, err := readAccount(path)
	if err != nil {
		return nil, fmt.Errorf("GOOGLE_APPLICATION_CREDENTIALS: %w", err)
	}
	return refreshed("the account "+cmp.Or(a.Email, "in "+path), func(ctx context.Context) (Secret, error) {
		a, err := readAccount(path) // reread, because keys are rotated
		if err != nil {
			return Secret{}, err
		}
		metadata, _ := h.ec2Metadata() // a malformed address counts as none
		e := &exchange{host: h, ctx: ctx, offEC2: metadata == "" && strings.Contains(a.text, `"environment_id"`)}
		ctx = context.WithValue(ctx, oauth2.HTTPClient, &http.Client{Transport: e})
		found, err := google.CredentialsFromJSONWithType(ctx, []byte(a.text), a.Type, scopes[a.Type])
		if err != nil {
			return Secret{}, e.explain(err)
		}
		token, err := found.TokenSource.Token()
		if err != nil {
			return Secret{}, e.explain(err)
		}
		if token.AccessToken == "" {
			return Secret{}, errNoSecret
		}
		return Secret{Token: token.AccessToken, Expires: token.Expiry.Round(0)}, nil
	}).from(path), nil
}

func readAccount(path string) (a account, err error) {
	if a.text, err = readSecret(path); err != nil {
		return a, err
	}
	if json.Unmarshal([]byte(a.text), &a) != nil { // drop the error, which would quote the file
		return a, fmt.Errorf("%s: want a JSON credentials file", path)
	}
	if scopes[a.Type] == "" {
		return a, fmt.Errorf("%s: type %.40q: want a service account, a user, an external account or an impersonated service account", path, a.Type)
	}
	return a, nil
}
