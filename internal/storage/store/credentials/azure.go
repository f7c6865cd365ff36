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
	// azureAssetTag identifies Azure VMs in their firmware. Their vendor string is the same as for any Hyper-V VM.
	azureAssetTag = "7783-7084-3265-9085-8269-3286-77"
)

// An Account is an Azure storage account and its credentials.
type Account struct {
	Name     string
	Endpoint string // blob endpoint, without a trailing slash
	Source   *Source
}

// Azure finds the named storage account, or the one in the environment if name is "". Credentials come from a
// connection string, a key, a SAS, a federated token, a client secret or a managed identity.
func Azure(h Host, name string) (a Account, err error) {
	fields, err := connection(h.Variable("AZURE_STORAGE_CONNECTION_STRING"))
	if err != nil {
		return a, err
	}
	usual := h.Variable("AZURE_STORAGE_ACCOUNT")
	a.Name = cmp.Or(name, fields["accountname"], usual)
	if a.Name == "" {
		return a, errors.New("no storage account specified: set AZURE_STORAGE_ACCOUNT, or use az://CONTAINER@ACCOUNT/PREFIX")
	}
	if len(a.Name) < 3 || len(a.Name) > 24 || strings.Trim(a.Name, "abcdefghijklmnopqrstuvwxyz0123456789") != "" {
		return a, errors.New("want a storage account name of 3 to 24 lowercase letters and digits")
	}
	// Never send one account's credentials to another account.
	if fields["accountname"] != a.Name {
		fields = nil
	}
	key, sas := fields["accountkey"], fields["sharedaccesssignature"]
	keyIn, sasIn := "AZURE_STORAGE_CONNECTION_STRING", "AZURE_STORAGE_CONNECTION_STRING"
	meant := cmp.Or(usual, a.Name) == a.Name // whether the individual variables apply to this account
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

// connection parses a connection string of the form Name=value;Name=value. It converts names to lowercase.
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
		return nil, errors.New("AZURE_STORAGE_CONNECTION_STRING: must contain AccountName or BlobEndpoint")
	}
	return fields, nil
}

// signature returns a source for a shared access signature (SAS), which includes its own expiry time.
func signature(variable, sas string) (*Source, error) {
	query, err := url.ParseQuery(strings.TrimPrefix(sas, "?"))
	if err != nil || query.Get("sig") == "" || strings.Contains(sas, "://") {
		return nil, fmt.Errorf("%s: want only the SAS token, such as sv=…&sig=…", variable)
	}
	query.Set("sig", strings.ReplaceAll(query.Get("sig"), " ", "+")) // restore plus signs in unescaped base64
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

// application returns a Source that logs in to Microsoft Entra ID as an application, with a client secret or with a
// federated token such as a Kubernetes pod's.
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
		q := tokenRequest{url: at, proof: h.Variable("AZURE_CLIENT_SECRET")}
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

// An identityService describes one of the Azure endpoints that issue managed identity tokens.
type identityService struct {
	at, version   string
	header, value string
	client        string // name of the query parameter that selects an identity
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
	case h.firmwareContains("chassis_asset_tag", azureAssetTag):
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
		return h.bearer(ctx, tokenRequest{url: s.at + "?" + query.Encode(), header: map[string]string{s.header: s.value}, proof: s.value})
	}), nil
}
