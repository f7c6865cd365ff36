package credentials

import (
	"cmp"
	"errors"
	"os"
	"strings"
)

// AWS finds credentials in the same order as the AWS SDKs: access keys, web identity, the profile, the container
// role, the instance role. region is the region for STS requests.
func AWS(h Host, region string) (*Source, error) {
	if s, err := h.Anonymous("AWS_NO_SIGN_REQUEST"); s != nil || err != nil {
		return s, err
	}
	keys := Secret{ID: h.Variable("AWS_ACCESS_KEY_ID"), Key: h.Variable("AWS_SECRET_ACCESS_KEY"), Token: h.Variable("AWS_SESSION_TOKEN")}
	switch {
	case keys.ID != "" && keys.Key == "":
		return nil, errors.New("AWS_SECRET_ACCESS_KEY is not set")
	case keys.ID == "" && keys.Key != "":
		return nil, errors.New("AWS_ACCESS_KEY_ID is not set")
	case keys.ID != "":
		return fixed("the key in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", keys), nil
	}
	return awsFromSDK(h, region)
}

func (h Host) awsProfileName() string { return cmp.Or(h.Variable("AWS_PROFILE"), "default") }

func (h Host) awsConfigFile() string {
	return cmp.Or(h.Variable("AWS_CONFIG_FILE"), h.atHome(".aws/config"), os.DevNull)
}

// AWSSettings holds the selected profile of ~/.aws/config, which specifies the store's location. Nested settings
// have names like s3.addressing_style. The profile's services section is included.
type AWSSettings map[string]string

// AWSSettings reads the selected profile from the AWS config file. The AWS SDK is not used for this, because it
// ignores addressing_style and some builds don't link it.
func (h Host) AWSSettings() AWSSettings {
	text, _ := readSecret(h.awsConfigFile()) // like the SDK, treat an unreadable file as empty
	settings := AWSSettings{}
	if h.awsProfileName() == "default" {
		settings.read(text, "default")
	}
	settings.read(text, "profile "+h.awsProfileName())
	if name := settings["services"]; name != "" {
		settings.read(text, "services "+name)
	}
	return settings
}

// read adds the values of one section of an INI file.
func (s AWSSettings) read(text, section string) {
	inside, parent := false, ""
	for line := range strings.Lines(text) {
		if title, ok := strings.CutPrefix(strings.TrimSpace(line), "["); ok {
			title, _, _ = strings.Cut(title, "]")
			inside, parent = strings.Join(strings.Fields(strings.ReplaceAll(title, `"`, "")), " ") == section, ""
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		key = strings.ToLower(strings.TrimSpace(key))
		if !ok || !inside || strings.HasPrefix(key, "#") || strings.HasPrefix(key, ";") {
			continue
		}
		for _, comment := range []string{" #", " ;", "\t#", "\t;"} {
			value, _, _ = strings.Cut(value, comment)
		}
		value = strings.Trim(strings.TrimSpace(value), `"'`)
		switch indented := line[0] == ' ' || line[0] == '\t'; {
		case indented && parent != "":
			s[parent+"."+key] = value
		case value == "":
			parent = key
		default:
			s[key], parent = value, ""
		}
	}
}

// AWSEndpoint returns the endpoint URL that the environment or the profile sets for a service such as "s3". It
// returns "" for the default AWS endpoint.
func (h Host) AWSEndpoint(service string) (string, error) {
	settings := h.AWSSettings()
	if strings.EqualFold(cmp.Or(h.Variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"), settings["ignore_configured_endpoint_urls"]), "true") {
		return "", nil
	}
	if at, err := h.Endpoint("AWS_ENDPOINT_URL_"+strings.ToUpper(service), "AWS_ENDPOINT_URL"); at != "" || err != nil {
		return at, err
	}
	if at := cmp.Or(settings[service+".endpoint_url"], settings["endpoint_url"]); at != "" {
		return endpoint(h.awsConfigFile()+": endpoint_url", at)
	}
	return "", nil
}
