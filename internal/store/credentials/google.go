package credentials

import (
	"cmp"
	"context"
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"
)

const (
	googleTokens  = "https://oauth2.googleapis.com/token"
	storageScope  = "https://www.googleapis.com/auth/devstorage.read_write"
	platformScope = "https://www.googleapis.com/auth/cloud-platform"
)

// Google finds Application Default Credentials: a file, gcloud's login, the metadata server.
// An emulator gets none, as with Google's own clients.
func Google(h Host) (*Source, error) {
	if h.Variable("STORAGE_EMULATOR_HOST") != "" {
		return fixed("an anonymous user (STORAGE_EMULATOR_HOST is set)", Secret{}), nil
	}
	if token := h.Variable("CLOUDSDK_AUTH_ACCESS_TOKEN"); token != "" {
		return fixed("the token in CLOUDSDK_AUTH_ACCESS_TOKEN", Secret{Token: token}), nil
	}
	if path := cmp.Or(h.Variable("GOOGLE_APPLICATION_CREDENTIALS"), h.atHome(".config/gcloud/application_default_credentials.json")); path != "" {
		return googleFile(h, path)
	}
	var at string
	if host := h.Variable("GCE_METADATA_HOST"); host != "" {
		at = "http://" + host
	} else if h.made("product_name", "google compute engine") || h.Variable("CLOUD_ML_JOB_ID", "CLOUD_RUN_JOB", "K_SERVICE") != "" && h.Variable("KUBERNETES_SERVICE_HOST") == "" {
		at = linkLocal // Knative sets K_SERVICE on any Kubernetes; on Google's the firmware tells
	}
	if at == "" || strings.EqualFold(h.Variable("NO_GCE_CHECK"), "true") {
		return nil, errors.New("no credentials: set GOOGLE_APPLICATION_CREDENTIALS, or type gcloud auth application-default login")
	}
	return refreshed("the machine's service account", func(ctx context.Context) (Secret, error) {
		return h.bearer(ctx, question{url: at + "/computeMetadata/v1/instance/service-accounts/default/token", header: map[string]string{"Metadata-Flavor": "Google"}})
	}), nil
}

// account is a file of credentials, of any type (https://google.aip.dev/auth).
type account struct {
	Type string

	Email      string `json:"client_email"`
	KeyID      string `json:"private_key_id"`
	PrivateKey string `json:"private_key"`
	TokenURI   string `json:"token_uri"`
	key        *rsa.PrivateKey

	ClientID     string `json:"client_id"`
	ClientSecret string `json:"client_secret"`
	RefreshToken string `json:"refresh_token"`

	Audience    string
	SubjectType string `json:"subject_token_type"`
	TokenURL    string `json:"token_url"`
	Impersonate string `json:"service_account_impersonation_url"`
	Subject     struct {
		File, URL   string
		Environment string `json:"environment_id"`
		Headers     map[string]string
		Format      struct {
			Field string `json:"subject_token_field_name"`
		}
	} `json:"credential_source"`
}

func googleFile(h Host, path string) (*Source, error) {
	a, err := readAccount(path)
	if err != nil {
		return nil, fmt.Errorf("GOOGLE_APPLICATION_CREDENTIALS: %w", err)
	}
	return refreshed("the account "+cmp.Or(a.Email, "in "+path), func(ctx context.Context) (Secret, error) {
		a, err := readAccount(path) // keys are rotated
		if err != nil {
			return Secret{}, err
		}
		q := question{url: cmp.Or(a.TokenURI, googleTokens)}
		switch a.Type {
		case "service_account":
			if q.proof, err = a.assertion(q.url, time.Now()); err != nil {
				return Secret{}, err
			}
			q.form = url.Values{"grant_type": {"urn:ietf:params:oauth:grant-type:jwt-bearer"}, "assertion": {q.proof}}
		case "authorized_user":
			q.proof = a.RefreshToken
			q.form = url.Values{"grant_type": {"refresh_token"}, "client_id": {a.ClientID}, "client_secret": {a.ClientSecret}, "refresh_token": {q.proof}}
		default:
			return a.exchange(ctx, h)
		}
		return h.bearer(ctx, q)
	}), nil
}

func readAccount(path string) (a account, err error) {
	text, err := readSecret(path)
	if err != nil {
		return a, err
	}
	if json.Unmarshal([]byte(text), &a) != nil { // whose error would quote the file
		return a, fmt.Errorf("%s: want a JSON file of credentials", path)
	}
	switch a.Type {
	case "service_account":
		if a.key = privateKey(a.PrivateKey); a.key == nil {
			return a, fmt.Errorf("%s: private_key is no RSA key in PEM", path)
		}
	case "authorized_user":
	case "external_account":
		if a.Subject.File+a.Subject.URL == "" || a.Subject.Environment != "" {
			return a, fmt.Errorf("%s: want a credential_source that is a token's file or URL", path)
		}
	default:
		return a, fmt.Errorf("%s: type %.40q: want service_account, authorized_user or external_account", path, a.Type)
	}
	return a, nil
}

// privateKey is nil for a text that is no key.
func privateKey(text string) *rsa.PrivateKey {
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		return nil
	}
	if key, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
		return key
	}
	parsed, _ := x509.ParsePKCS8PrivateKey(block.Bytes)
	key, _ := parsed.(*rsa.PrivateKey)
	return key
}

// assertion is the signed claim to be a service account (RFC 7523).
func (a account) assertion(audience string, now time.Time) (string, error) {
	encode := func(fields map[string]any) string {
		text, _ := json.Marshal(fields) // strings and numbers
		return base64.RawURLEncoding.EncodeToString(text)
	}
	issued := now.Add(-time.Minute).Unix() // Google refuses one from its future
	text := encode(map[string]any{"alg": "RS256", "typ": "JWT", "kid": a.KeyID}) + "." +
		encode(map[string]any{"iss": a.Email, "scope": storageScope, "aud": audience, "iat": issued, "exp": issued + 3600})
	sum := sha256.Sum256([]byte(text))
	signature, err := rsa.SignPKCS1v15(nil, a.key, crypto.SHA256, sum[:])
	return text + "." + base64.RawURLEncoding.EncodeToString(signature), err
}

// exchange trades a workload's token for Google's (RFC 8693), and that for a service account's.
func (a account) exchange(ctx context.Context, h Host) (Secret, error) {
	subject, err := a.subject(ctx, h)
	if err != nil {
		return Secret{}, err
	}
	s, err := h.bearer(ctx, question{url: a.TokenURL, proof: subject, form: url.Values{
		"grant_type": {"urn:ietf:params:oauth:grant-type:token-exchange"}, "audience": {a.Audience}, "scope": {platformScope},
		"requested_token_type": {"urn:ietf:params:oauth:token-type:access_token"}, "subject_token": {subject}, "subject_token_type": {a.SubjectType},
	}})
	if err != nil || a.Impersonate == "" {
		return s, err
	}
	text, err := h.ask(ctx, question{url: a.Impersonate, proof: s.Token, header: map[string]string{"Authorization": "Bearer " + s.Token}, json: `{"scope":["` + storageScope + `"]}`})
	if err != nil {
		return Secret{}, err
	}
	var said struct {
		AccessToken string
		ExpireTime  time.Time
	}
	if json.Unmarshal(text, &said) != nil || said.AccessToken == "" {
		return Secret{}, errNoSecret
	}
	return Secret{Token: said.AccessToken, Expires: said.ExpireTime}, nil
}

// subject is the token that the workload's own platform has given it.
func (a account) subject(ctx context.Context, h Host) (token string, err error) {
	if a.Subject.File != "" {
		token, err = readSecret(a.Subject.File)
	} else {
		var text []byte
		text, err = h.ask(ctx, question{url: a.Subject.URL, header: a.Subject.Headers, proof: a.Subject.Headers["Authorization"]})
		token = strings.TrimSpace(string(text))
	}
	field := a.Subject.Format.Field
	if err != nil || field == "" {
		return token, err
	}
	var fields map[string]any
	_ = json.Unmarshal([]byte(token), &fields) // what is no JSON has no fields
	if token, _ = fields[field].(string); token == "" {
		return "", denied{fmt.Errorf("its credential_source has no field %q", field)}
	}
	return token, nil
}
