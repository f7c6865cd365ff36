package store

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/storage/store/credentials"
)

// A kind describes an object store provider.
type kind struct {
	scheme string
	form   string // URL syntax, for error messages
	marks  string // characters allowed in a bucket name besides lowercase letters and digits
	// open resolves the endpoint and the credentials. It makes no requests.
	open      func(b *Bucket, h credentials.Host, bucket string) (protocol, *credentials.Source, error)
	version   string          // response header that holds an object's version
	actions   map[verb]string // permission required for each kind of request
	variables []string        // environment variables that are valid on any host
}

var kinds = []kind{{
	scheme: "s3://", form: "s3://BUCKET/PREFIX", marks: "-.", open: openS3, version: "Etag",
	actions: map[verb]string{
		reading: "s3:GetObject", statting: "s3:GetObject and s3:ListBucket", writing: "s3:PutObject", listing: "s3:ListBucket", removing: "s3:DeleteObject",
	},
	variables: []string{
		"AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL_STS", "AWS_REGION", "AWS_DEFAULT_REGION",
		"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_PROFILE", "AWS_SHARED_CREDENTIALS_FILE",
		"AWS_ROLE_ARN", "AWS_ROLE_SESSION_NAME", "AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_EC2_METADATA_DISABLED", "AWS_EC2_METADATA_SERVICE_ENDPOINT",
		"AWS_CONFIG_FILE", "AWS_CA_BUNDLE", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "AWS_S3_ADDRESSING_STYLE", "AWS_NO_SIGN_REQUEST",
		"AWS_REQUEST_PAYER", "AWS_SERVER_SIDE_ENCRYPTION", "AWS_SSE_KMS_KEY_ID", "AWS_REQUEST_CHECKSUM_CALCULATION",
	},
}, {
	scheme: "gs://", form: "gs://BUCKET/PREFIX", marks: "-._", open: openGCS, version: "X-Goog-Generation",
	actions: map[verb]string{
		reading: "storage.objects.get", statting: "storage.objects.get", writing: "storage.objects.create (and .delete to replace)",
		listing: "storage.objects.list", removing: "storage.objects.delete",
	},
	variables: []string{
		"STORAGE_EMULATOR_HOST", "CLOUDSDK_API_ENDPOINT_OVERRIDES_STORAGE", "CLOUDSDK_AUTH_ACCESS_TOKEN",
		"GOOGLE_APPLICATION_CREDENTIALS", "GCE_METADATA_HOST", "NO_GCE_CHECK", "GS_NO_SIGN_REQUEST", "CLOUDSDK_BILLING_QUOTA_PROJECT",
	},
}, {
	scheme: "az://", form: "az://CONTAINER/PREFIX or az://CONTAINER@ACCOUNT/PREFIX", marks: "-@", open: openAzure, version: "Etag",
	actions: map[verb]string{
		reading: "blobs/read (r in a SAS)", statting: "blobs/read (r in a SAS)", writing: "blobs/write (w in a SAS)",
		listing: "blobs/read (l in a SAS)", removing: "blobs/delete (d in a SAS)",
	},
	variables: []string{
		"AZURE_STORAGE_ACCOUNT", "AZURE_STORAGE_SERVICE_ENDPOINT", "AZURE_STORAGE_CONNECTION_STRING", "AZURE_STORAGE_KEY", "AZURE_STORAGE_SAS_TOKEN",
		"AZURE_CLIENT_ID", "AZURE_TENANT_ID", "AZURE_CLIENT_SECRET", "AZURE_FEDERATED_TOKEN_FILE", "AZURE_AUTHORITY_HOST",
		"AZURE_POD_IDENTITY_AUTHORITY_HOST", "AZURE_TOKEN_CREDENTIALS", "AZURE_NO_SIGN_REQUEST",
	},
}}

func kindOf(address string) (kind, bool) {
	for _, k := range kinds {
		if strings.HasPrefix(address, k.scheme) {
			return k, true
		}
	}
	return kind{}, false
}

// CheckAddress validates the syntax of an object store URL, as Open does.
func CheckAddress(address string) error {
	_, _, _, err := parse(address)
	return err
}

// IsAddress reports whether s is an object store URL rather than a local path.
func IsAddress(s string) bool {
	_, ok := kindOf(s)
	return ok
}

// Variables returns the names of the environment variables that another host needs to open the given URLs. With no
// arguments, it returns those of all providers. Variables that a platform sets for a single container, such as the
// URI of its role, are excluded.
func Variables(addresses ...string) (names []string) {
	for _, k := range kinds {
		if len(addresses) == 0 || slices.ContainsFunc(addresses, func(a string) bool { return strings.HasPrefix(a, k.scheme) }) {
			names = append(names, k.variables...)
		}
	}
	return names
}

// parse splits an object store URL into its provider, bucket name and key prefix. The prefix has no leading or
// trailing slash.
func parse(address string) (k kind, bucket, prefix string, err error) {
	k, ok := kindOf(address)
	if !ok {
		return k, "", "", errors.New("want s3://, gs:// or az://")
	}
	bucket, prefix, _ = strings.Cut(address[len(k.scheme):], "/")
	if strings.Contains(address, "?") && strings.Contains(address, "sig=") {
		return k, "", "", errors.New("a SAS is a secret, and URLs appear in output: put it in AZURE_STORAGE_SAS_TOKEN")
	}
	if len(bucket) < 3 || len(bucket) > 222 || strings.Contains(bucket, "..") || !plain(bucket, k.marks) {
		return k, "", "", fmt.Errorf("want %s", k.form)
	}
	prefix = strings.Trim(prefix, "/")
	if prefix != "" && !validKey(prefix) {
		return k, "", "", errors.New("the prefix has an empty, . or .. path segment")
	}
	return k, bucket, prefix, nil
}

// plain reports whether name consists only of lowercase letters, digits and the characters in marks, so that it is
// safe in a URL.
func plain(name, marks string) bool {
	return strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789"+marks) == ""
}

// validKey reports whether key has no empty, "." or ".." segments. Servers and proxies normalize those, which would
// address a different object.
func validKey(key string) bool {
	return !slices.ContainsFunc(strings.Split(key, "/"), func(part string) bool { return part == "" || part == "." || part == ".." })
}
