package hostsel

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/words"
)

// selectHosts returns the subset of a job's hosts and slots that --only names.
func selectHosts(all []hosts.Host, only string) ([]hosts.Host, error) {
	if only == "" {
		return all, nil
	}
	if len(all) == 0 {
		return nil, launcher.Usage("--only " + only + ": requires a list of hosts from -H or --join")
	}
	some, err := hosts.ParseList(only)
	if err != nil {
		return nil, launcher.Usage("--only: " + err.Error())
	}
	for i, want := range some {
		at := slices.IndexFunc(all, func(h hosts.Host) bool { return h.Name == want.Name })
		if at < 0 || all[at].Slots > 0 && all[at].Slots < want.Slots {
			return nil, &launcher.Refusal{Status: control.StatusNoHost, Text: fmt.Sprintf(
				"--only %s: %s is not among the job's hosts, or has fewer than %s", only, want.Name, words.Plural(max(want.Slots, 1), "free slot"))}
		}
		if want.Slots == 0 {
			some[i] = all[at]
		}
	}
	return some, nil
}
