package store

import "strings"

// domains maps region name prefixes to the domains of the isolated AWS partitions. The AWS SDKs have the same list
// (partitions.json).
var domains = map[string]string{
	"cn-":      "amazonaws.com.cn",
	"eusc-":    "amazonaws.eu",
	"us-iso-":  "c2s.ic.gov",
	"us-isob-": "sc2s.sgov.gov",
	"us-isof-": "csp.hci.ic.gov",
	"eu-isoe-": "cloud.adc-e.uk",
}

// domain returns the domain of the AWS services in a region.
func domain(region string) string {
	for prefix, domain := range domains {
		if strings.HasPrefix(region, prefix) {
			return domain
		}
	}
	return "amazonaws.com"
}
