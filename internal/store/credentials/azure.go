package credentials

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"
)

const (
	storageResource = "https://storage.azure.com/"
	// azureAssetTag is in the firmware of Azure's machines. Their vendor is that of any Hyper-V.
	azureAssetTag = "7783-7084-3265-9085-8269-3286-77"
)

// Account is a storage account of Azure, and the way into it.
type Account struct {
	Name     string
	Endpoint string // of its blobs, without a slash at its end
	Source   *Source
}

// Azure finds a storage account: the one of that name, or for "" the environment's. Credentials
// are a connection string, a key, a SAS, a federated token, a client secret, or a managed identity.
func Azure(h Host, name string) (a Account, err error) {
	fields, err := connection(h.Variable("AZURE_STORAGE_CONNECTION_STRING"))
	if err != nil {
		return a, err
	}
	usual := h.Variable("AZURE_STORAGE_ACCOUNT")
	a.Name = cmp.Or(name, fields["accountname"], usual)
	if a.Name == "" {
		return a, errors.New("which storage account? set AZURE_STORAGE_ACCOUNT, or write az://CONTAINER@ACCOUNT/PREFIX")
	}
	if len(a.Name) < 3 || len(a.Name) > 24 || strings.Trim(a.Name, "abcdefghijklmnopqrstuvwxyz0123456789") != "" {
		return a, errors.New("want a storage account's name of 3 to 24 small letters and digits")
	}
	// What is given for one account is never sent to another.
	if fields["accountname"] != a.Name {
		fields = nil
	}
	key, sas := fields["accountkey"], fields["sharedaccesssignature"]
	keyIn, sasIn := "AZURE_STORAGE_CONNECTION_STRING", "AZURE_STORAGE_CONNECTION_STRING"
	meant := cmp.Or(usual, a.Name) == a.Name // by the single variables
	if key+sas == "" && meant {
		keyIn, sasIn = "AZURE_STORAGE_KEY", "AZURE_STORAGE_SAS_TOKEN"
		key, sas = h.Variable(keyIn), h.Variable(sasIn)
	}
	if at := fields["blobendpoint"]; at != "" {
		a.Endpoint, err = endpoint("BlobEndpoint", at)
	} else if meant {
		a.Endpoint, err = h.Endpoint("AZURE_STORAGE_SERVICE_ENDPOINT")
	}
	if err != nil {
		return a, err
	}
	a.Endpoint = cmp.Or(a.Endpoint, "https://"+a.Name+".blob."+cmp.Or(fields["endpointsuffix"], "core.windows.net"))
	if a.Source, err = h.Anonymous("AZURE_NO_SIGN_REQUEST"); a.Source != nil || err != nil {
		return a, err
	}
	switch {
	case key != "":
		raw, err := base64.StdEncoding.DecodeString(key)
		if err != nil {
			return a, fmt.Errorf("%s: want an account key, in base64", keyIn)
		}
		a.Source = fixed("the key in "+keyIn, Secret{Key: string(raw)})
	case sas != "":
		a.Source, err = signature(sasIn, sas)
	case h.Variable("AZURE_FEDERATED_TOKEN_FILE", "AZURE_CLIENT_SECRET") != "":
		a.Source, err = application(h)
	default:
		a.Source, err = managedIdentity(h)
	}
	return a, err
}

// connection reads a connection string: Name=value;Name=value. Names come out in small letters.
func connection(text string) (map[string]string, error) {
	fields := map[string]string{}
	for pair := range strings.SplitSeq(text, ";") {
		name, value, _ := strings.Cut(pair, "=")
		fields[strings.ToLower(strings.TrimSpace(name))] = strings.TrimSpace(value)
	}
	if u, err := url.Parse(fields["blobendpoint"]); err == nil && fields["accountname"] == "" { // as with a SAS
		host, _, _ := strings.Cut(u.Hostname(), ".")
		fields["accountname"] = cmp.Or(strings.Trim(u.Path, "/"), host)
	}
	if text != "" && fields["accountname"] == "" {
		return nil, errors.New("AZURE_STORAGE_CONNECTION_STRING: want AccountName or BlobEndpoint in it")
	}
	return fields, nil
}

// signature is a shared access signature, which says when it expires.
func signature(variable, sas string) (*Source, error) {
	query, err := url.ParseQuery(strings.TrimPrefix(sas, "?"))
	if err != nil || query.Get("sig") == "" || strings.Contains(sas, "://") {
		return nil, fmt.Errorf("%s: want a SAS token alone, such as sv=…&sig=…", variable)
	}
	query.Set("sig", strings.ReplaceAll(query.Get("sig"), " ", "+")) // base64 that was not escaped
	secret := Secret{SAS: query.Encode()}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", time.DateOnly} {
		if at, err := time.Parse(layout, query.Get("se")); err == nil {
			secret.Expires = at
		}
	}
	s := fixed("the SAS in "+variable, secret)
	_, err = s.Get(context.Background())
	return s, err
}

// application logs in to Microsoft Entra ID, with a pod's token or with a client secret.
func application(h Host) (*Source, error) {
	for _, name := range []string{"AZURE_CLIENT_ID", "AZURE_TENANT_ID"} {
		if h.Variable(name) == "" {
			return nil, fmt.Errorf("%s is not set", name)
		}
	}
	authority, err := h.Endpoint("AZURE_AUTHORITY_HOST")
	if err != nil {
		return nil, err
	}
	at := cmp.Or(authority, "https://login.microsoftonline.com") + "/" + url.PathEscape(h.Variable("AZURE_TENANT_ID")) + "/oauth2/v2.0/token"
	client := h.Variable("AZURE_CLIENT_ID")
	return refreshed("the application "+client, func(ctx context.Context) (_ Secret, err error) {
		q := question{url: at, proof: h.Variable("AZURE_CLIENT_SECRET")}
		q.form = url.Values{"grant_type": {"client_credentials"}, "client_id": {client}, "scope": {storageResource + ".default"}}
		if q.proof != "" {
			q.form.Set("client_secret", q.proof)
			return h.bearer(ctx, q)
		}
		if q.proof, err = readSecret(h.Variable("AZURE_FEDERATED_TOKEN_FILE")); err != nil {
			return Secret{}, err
		}
		q.form.Set("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer")
		q.form.Set("client_assertion", q.proof)
		return h.bearer(ctx, q)
	}).from(h.Variable("AZURE_FEDERATED_TOKEN_FILE")), nil
}

// identityService is one of the ways in which Azure serves a managed identity.
type identityService struct {
	at, version   string
	header, value string
	client        string // the parameter that chooses among identities
}

func managedIdentity(h Host) (*Source, error) {
	const path = "/metadata/identity/oauth2/token"
	s := identityService{"", "2018-02-01", "Metadata", "true", "client_id"}
	switch v := h.Variable; {
	case v("IDENTITY_ENDPOINT") != "" && v("IDENTITY_HEADER") != "": // Container Apps, App Service
		s = identityService{v("IDENTITY_ENDPOINT"), "2019-08-01", "X-Identity-Header", v("IDENTITY_HEADER"), "client_id"}
	case v("MSI_ENDPOINT") != "" && v("MSI_SECRET") != "": // Azure ML
		s = identityService{v("MSI_ENDPOINT"), "2017-09-01", "Secret", v("MSI_SECRET"), "clientid"}
	case v("AZURE_POD_IDENTITY_AUTHORITY_HOST") != "":
		s.at = strings.TrimRight(v("AZURE_POD_IDENTITY_AUTHORITY_HOST"), "/") + path
	case h.made("chassis_asset_tag", azureAssetTag):
		s.at = linkLocal + path
	}
	only := strings.ToLower(h.Variable("AZURE_TOKEN_CREDENTIALS"))
	if s.at == "" || only != "" && only != "prod" && only != "managedidentitycredential" {
		return nil, errors.New("no credentials: set AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN, or give the pod or machine an identity")
	}
	query := url.Values{"api-version": {s.version}, "resource": {storageResource}}
	if client := h.Variable("AZURE_CLIENT_ID", "DEFAULT_IDENTITY_CLIENT_ID"); client != "" {
		query.Set(s.client, client)
	}
	return refreshed("the managed identity", func(ctx context.Context) (Secret, error) {
		return h.bearer(ctx, question{url: s.at + "?" + query.Encode(), header: map[string]string{s.header: s.value}, proof: s.value})
	}), nil
}
