package storetest

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"time"
)

// An Environment holds a client's environment variables.
type Environment map[string]string

// Lookup is like os.LookupEnv, but reads e.
func (e Environment) Lookup(name string) (string, bool) {
	value, ok := e[name]
	return value, ok
}

// With returns a copy of e with additional variables, given as name and value pairs.
func (e Environment) With(pairs ...string) Environment {
	e = maps.Clone(e)
	for ; len(pairs) > 0; pairs = pairs[2:] {
		e[pairs[0]] = pairs[1]
	}
	return e
}

// Nowhere returns an environment without credentials. It also keeps clients away from the metadata service if the
// tests run in a cloud.
func Nowhere() Environment {
	return Environment{"AWS_EC2_METADATA_DISABLED": "true", "NO_GCE_CHECK": "true", "AZURE_TOKEN_CREDENTIALS": "EnvironmentCredential"}
}

// Lookup looks up a variable in the environment of a client with the default credentials.
func (s *Server) Lookup(name string) (string, bool) { return s.Login("").Lookup(name) }

// Logins lists the store's authentication methods: those with long-lived credentials, and those whose credentials
// last an hour.
func (s *Server) Logins() (lasting, hourly []string) {
	switch s.scheme {
	case "gs":
		return nil, []string{"metadata", "account", "user", "workload", "impersonation", "impersonated", "workforce"}
	case "az":
		return []string{"key", "sas", "connection"}, []string{"federated", "secret", "metadata", "identity", "msi"}
	}
	return []string{"keys", "profile", "process"}, []string{"container", "web", "metadata", "role"}
}

// Login returns the environment of a client that uses the given method from Logins; "" selects the first. All URLs
// in it point to this server.
func (s *Server) Login(way string) Environment {
	own, token := s.URL+"/-", filepath.Join(s.dir, "token")
	s3 := Nowhere().With("AWS_ENDPOINT_URL", s.URL, "AWS_REGION", region)
	gs := Nowhere().With("CLOUDSDK_API_ENDPOINT_OVERRIDES_STORAGE", s.URL+"/storage/v1/")
	az := Nowhere().With("AZURE_STORAGE_ACCOUNT", account, "AZURE_STORAGE_SERVICE_ENDPOINT", s.URL+"/"+account)
	file := func(format string, values ...any) Environment {
		return gs.With("GOOGLE_APPLICATION_CREDENTIALS", s.file(way+".json", fmt.Sprintf(format, values...)))
	}
	const external = `{"type":"external_account","audience":"pool","subject_token_type":"jwt","token_url":%q,`
	application := az.With("AZURE_AUTHORITY_HOST", own, "AZURE_TENANT_ID", way, "AZURE_CLIENT_ID", "trainer")
	managed := az.With("AZURE_TOKEN_CREDENTIALS", "prod", "AZURE_POD_IDENTITY_AUTHORITY_HOST", s.URL)
	switch s.scheme + " " + way {
	case "s3 ", "s3 keys":
		return s3.With("AWS_ACCESS_KEY_ID", key, "AWS_SECRET_ACCESS_KEY", secret)
	case "s3 profile":
		text := "[default]\naws_access_key_id=other\n\n[work]\r\naws_access_key_id = " + key +
			" # mine\r\naws_secret_access_key = " + secret + "\r\n[last]\naws_secret_access_key=other"
		return s3.With("AWS_PROFILE", "work", "AWS_SHARED_CREDENTIALS_FILE", s.file("credentials", text))
	case "s3 role":
		config := "[profile work]\nrole_arn = arn:trainer\nsource_profile = user\n[profile user]\naws_access_key_id = user\naws_secret_access_key = " + password
		return s3.With("AWS_PROFILE", "work", "AWS_CONFIG_FILE", s.file("role", config), "AWS_ENDPOINT_URL_STS", own+"/assume")
	case "s3 process": // the profile also sets the endpoint
		printed := s.file("printed", `{"Version":1,"AccessKeyId":"`+key+`","SecretAccessKey":"`+secret+`"}`)
		return Nowhere().With("AWS_CONFIG_FILE", s.file("process", "[default]\nregion = "+region+"\nendpoint_url = "+s.URL+"\ncredential_process = cat "+printed))
	case "s3 container":
		return s3.With("AWS_CONTAINER_CREDENTIALS_FULL_URI", own+"/container", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token)
	case "s3 web":
		return s3.With("AWS_ENDPOINT_URL_STS", own+"/sts", "AWS_ROLE_ARN", "arn:trainer", "AWS_WEB_IDENTITY_TOKEN_FILE", token)
	case "s3 metadata":
		return s3.With("AWS_EC2_METADATA_DISABLED", "false", "AWS_EC2_METADATA_SERVICE_ENDPOINT", s.URL)
	case "gs ", "gs metadata":
		return gs.With("NO_GCE_CHECK", "false", "GCE_METADATA_HOST", strings.TrimPrefix(s.URL, "http://"))
	case "gs account":
		der, err := x509.MarshalPKCS8PrivateKey(s.accountKey())
		must(err)
		return file(`{"type":"service_account","client_email":"trainer@tests","token_uri":%q,"private_key":%q}`,
			own+"/account", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	case "gs user":
		return file(`{"type":"authorized_user","token_uri":%q,"client_id":"gcloud","client_secret":%q,"refresh_token":%q}`, own+"/user", session, password)
	case "gs workload":
		return file(external+`"credential_source":{"file":%q}}`, own+"/exchange", token)
	case "gs impersonation":
		return file(external+`"service_account_impersonation_url":%q,`+
			`"credential_source":{"url":%q,"headers":{"Metadata":"true"},"format":{"type":"json","subject_token_field_name":"value"}}}`,
			own+"/federate", own+"/impersonate", own+"/subject")
	case "gs impersonated":
		return file(`{"type":"impersonated_service_account","service_account_impersonation_url":%q,"source_credentials":`+
			external+`"credential_source":{"file":%q}}}`,
			own+"/impersonate", own+"/federate", token)
	case "gs workforce":
		return file(`{"type":"external_account_authorized_user","token_url":%q,"client_id":"gcloud","client_secret":%q,"refresh_token":%q}`,
			own+"/workforce", session, password)
	case "az ", "az key":
		return az.With("AZURE_STORAGE_KEY", encode([]byte(accountKey)))
	case "az sas":
		return az.With("AZURE_STORAGE_SAS_TOKEN", "?"+SAS(time.Now().Add(life)))
	case "az connection":
		return Nowhere().With("AZURE_STORAGE_CONNECTION_STRING",
			"AccountName="+account+";AccountKey="+encode([]byte(accountKey))+";BlobEndpoint="+s.URL+"/"+account+";")
	case "az federated":
		return application.With("AZURE_FEDERATED_TOKEN_FILE", token)
	case "az secret":
		return application.With("AZURE_CLIENT_SECRET", password)
	case "az metadata":
		return managed
	case "az identity":
		return managed.With("IDENTITY_ENDPOINT", own+"/identity", "IDENTITY_HEADER", password)
	case "az msi":
		return managed.With("MSI_ENDPOINT", own+"/msi", "MSI_SECRET", password, "DEFAULT_IDENTITY_CLIENT_ID", "trainer")
	}
	panic("storetest: " + s.scheme + " has no login " + way)
}
