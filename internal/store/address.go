package store

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/store/credentials"
)

// kind is a kind of store.
type kind struct {
	scheme string
	form   string // of an address
	marks  string // that a bucket's name may have, beside small letters and digits
	// open finds the store and its credentials, and sends nothing.
	open      func(b *Bucket, h credentials.Host, bucket string) (dialect, *credentials.Source, error)
	version   string          // the header that has an object's version
	actions   map[verb]string // the permissions that requests need
	variables []string        // that mean the same on any host
}

var kinds = []kind{{
	scheme: "s3://", form: "s3://BUCKET/PREFIX", marks: "-.", open: openS3, version: "Etag",
	actions: map[verb]string{
		reading: "s3:GetObject", looking: "s3:GetObject and s3:ListBucket", writing: "s3:PutObject", listing: "s3:ListBucket", removing: "s3:DeleteObject",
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
		reading: "storage.objects.get", looking: "storage.objects.get", writing: "storage.objects.create (and .delete to replace)",
		listing: "storage.objects.list", removing: "storage.objects.delete",
	},
	variables: []string{
		"STORAGE_EMULATOR_HOST", "CLOUDSDK_API_ENDPOINT_OVERRIDES_STORAGE", "CLOUDSDK_AUTH_ACCESS_TOKEN",
		"GOOGLE_APPLICATION_CREDENTIALS", "GCE_METADATA_HOST", "NO_GCE_CHECK", "GS_NO_SIGN_REQUEST", "CLOUDSDK_BILLING_QUOTA_PROJECT",
	},
}, {
	scheme: "az://", form: "az://CONTAINER/PREFIX or az://CONTAINER@ACCOUNT/PREFIX", marks: "-@", open: openAzure, version: "Etag",
	actions: map[verb]string{
		reading: "blobs/read (r in a SAS)", looking: "blobs/read (r in a SAS)", writing: "blobs/write (w in a SAS)",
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

// CheckAddress refuses an address of a store that Open would refuse for its form.
func CheckAddress(address string) error {
	_, _, _, err := parse(address)
	return err
}

// IsAddress says whether s names objects in a store, and not a folder.
func IsAddress(s string) bool {
	_, ok := kindOf(s)
	return ok
}

// Variables are those that another host needs to open the addresses; without any, those of all
// stores. What a platform sets for one container, such as the URI of its role, is not among them.
func Variables(addresses ...string) (names []string) {
	for _, k := range kinds {
		if len(addresses) == 0 || slices.ContainsFunc(addresses, func(a string) bool { return strings.HasPrefix(a, k.scheme) }) {
			names = append(names, k.variables...)
		}
	}
	return names
}

// parse takes an address apart. The prefix has no slash at either end.
func parse(address string) (k kind, bucket, prefix string, err error) {
	k, ok := kindOf(address)
	if !ok {
		return k, "", "", errors.New("want s3://, gs:// or az://")
	}
	bucket, prefix, _ = strings.Cut(address[len(k.scheme):], "/")
	if strings.Contains(address, "?") && strings.Contains(address, "sig=") {
		return k, "", "", errors.New("a SAS is a secret, and addresses are shown: put it in AZURE_STORAGE_SAS_TOKEN")
	}
	if len(bucket) < 3 || len(bucket) > 222 || strings.Contains(bucket, "..") || !plain(bucket, k.marks) {
		return k, "", "", fmt.Errorf("want %s", k.form)
	}
	prefix = strings.Trim(prefix, "/")
	if prefix != "" && !validKey(prefix) {
		return k, "", "", errors.New("its prefix has an empty or dotted part")
	}
	return k, bucket, prefix, nil
}

// plain says whether a name has only small letters, digits and marks, so that it is safe in a URL.
func plain(name, marks string) bool {
	return strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789"+marks) == ""
}

// validKey refuses the parts that servers and proxies resolve, which would lead to another object.
func validKey(key string) bool {
	return !slices.ContainsFunc(strings.Split(key, "/"), func(part string) bool { return part == "" || part == "." || part == ".." })
}
