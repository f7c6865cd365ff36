//go:build train

package credentials

import "errors"

const notLinked = "this binary was built with the train tag, which omits the cloud SDKs; run make build to get bin/gorun, which includes them"

func awsFromSDK(Host, string) (*Source, error) {
	return nil, errors.New("AWS_ACCESS_KEY_ID is not set, and roles and profiles can't be used: " + notLinked)
}

func googleFile(_ Host, path string) (*Source, error) {
	return nil, errors.New(path + " can't be used: " + notLinked)
}
