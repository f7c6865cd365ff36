package image

import (
	"encoding/pem"
	"strings"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// authoritiesPath is the first place where Go programs look for CA certificates. They also read the other files in
// that directory, so an organization can mount its own certificates there.
const authoritiesPath = "etc/ssl/certs/ca-certificates.crt"

// authorities returns Mozilla's root certificates in PEM format. It ignores this machine's trust store, so that the
// image is reproducible. As in Linux distributions, the result includes the few roots that browsers trust only for
// older certificates, because PEM cannot express that constraint.
func authorities() string {
	var text strings.Builder
	for root := range bundle.Roots() {
		text.Write(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}))
	}
	return text.String()
}
