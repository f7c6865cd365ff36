package location

import (
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	for _, path := range []string{
		"", "ck", "./ck", "/data/ck", "../ck:1", "runs/2026-12-21T04:49", "a:b", "c:/ck", "./gs:/runs", "runs/gs://x", ":/x", "1a:/x", "run 1:/x",
	} {
		if file, store := CheckFile(path), CheckStore(path); file != nil || store != nil {
			t.Errorf("%q: %v, %v; want none", path, file, store)
		}
	}
	for _, c := range []struct{ address, file, store string }{
		{"s3://b/p", "does not support s3:// here yet: want a local path", ""},
		{"s3:/b/p", "does not support s3:// here yet", "two slashes and a lowercase scheme: s3://b/p"},
		{"S3://b/p", "does not support S3:// here yet", "two slashes and a lowercase scheme: s3://b/p"},
		{"gs://b/p", "does not support gs:// here yet", ""},
		{"gs:/b/p", "does not support gs:// here yet", "two slashes and a lowercase scheme: gs://b/p"},
		{"az://c/p", "does not support az:// here yet", ""},
		{"abfss://c@account.dfs.core.windows.net/p", "abfss:// here yet", "abfss://: want a directory"},
		{"hdfs:///p", "hdfs:// here yet", "hdfs://: want a directory"},
		{"https://h/p", "https:// here yet", "https://: want a directory"},
		{"nas:/export/ck", "nas:// here yet", "such as that of a mounted store"},
		{"file:///data/ck", "want a plain path: /data/ck", ""},
		{"file:/data/ck", "want a plain path: /data/ck", "want three slashes, or a plain path: /data/ck"},
	} {
		for _, kind := range []struct {
			err  error
			want string
		}{{CheckFile(c.address), c.file}, {CheckStore(c.address), c.store}} {
			if (kind.err == nil) != (kind.want == "") || kind.err != nil && !(strings.HasPrefix(kind.err.Error(), c.address+": ") && strings.Contains(kind.err.Error(), kind.want)) {
				t.Errorf("%s: %v, want %q", c.address, kind.err, kind.want)
			}
		}
	}
}

func TestPath(t *testing.T) {
	for address, want := range map[string]string{
		"file:///a%20b": "/a b", "file://localhost/a": "/a", "file:///100%": "/100%", "file://host/a": "file://host/a", "a%20b": "a%20b",
	} {
		if got := Path(address); got != want {
			t.Errorf("%s is %s, want %s", address, got, want)
		}
	}
}

func TestARefusalShowsNoSecret(t *testing.T) {
	for _, address := range []string{"https://a.blob.invalid/c?sig=hidden", "ftp://ann:hidden@host/a", "AZ://c/p?sig=hidden"} {
		if said := CheckStore(address).Error() + CheckFile(address).Error(); strings.Contains(said, "hidden") {
			t.Error(said)
		}
	}
}

// FuzzCheck: what both take for a path is one that this host's files may have.
func FuzzCheck(f *testing.F) {
	for _, s := range []string{"", "ck", "s3://b", "gs:/b", "file:", "a://", "ab://", "://", "é:/x"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		before, _, found := strings.Cut(s, "://")
		address := found && len(before) > 1 && strings.Trim(before, "abcdefghijklmnopqrstuvwxyz") == ""
		if CheckFile(s) == nil && address {
			t.Errorf("%q is taken for a path", s)
		}
		if CheckStore(s) != nil && CheckFile(s) == nil {
			t.Errorf("%q may be a file, and no folder", s)
		}
	})
}
