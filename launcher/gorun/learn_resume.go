//go:build !train

package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/worker"
)

// settingsName is what the session keeps a lesson's settings as.
const settingsName = "settings of gorun learn"

// settings are all that a resumed job must have as it was. Learners refuse other ones too, but know
// only their digests.
type settings struct {
	Kind  string
	Files string // quoted, as the texts of flags are, because JSON would change bytes that are no UTF-8
	Flags map[string]string
}

// ofResult are the flags that only say where the result goes.
var ofResult = []string{"output", "json", "quiet", "elsewhere"}

func (l *lesson) settings() settings {
	s := settings{Kind: l.name, Files: strings.Trim(fmt.Sprintf("%q", l.files), "[]"), Flags: map[string]string{}}
	l.flags.VisitAll(func(f *pflag.Flag) {
		switch value := flagText(f); {
		case slices.Contains(ofResult, f.Name) || slices.Contains(l.free, f.Name):
		case value == "" || value == "0" && strings.Contains(f.Usage, "(default"):
			s.Flags[f.Name] = "not given"
		case f.Value.Type() == "string" || f.Value.Type() == "stringSlice":
			s.Flags[f.Name] = fmt.Sprintf("%q", value)
		default:
			s.Flags[f.Name] = value
		}
	})
	return s
}

// changes names the settings that differ from earlier ones, with both values.
func (s settings) changes(was settings) (all []string) {
	if s.Kind != was.Kind {
		return []string{fmt.Sprintf("the kind was %s, and is %s now", was.Kind, s.Kind)}
	}
	if s.Files != was.Files {
		all = append(all, fmt.Sprintf("the files were %s, and are %s now", was.Files, s.Files))
	}
	for _, name := range slices.Sorted(maps.Keys(s.Flags)) {
		if before, known := was.Flags[name]; known && before != s.Flags[name] { // an older gorun has fewer flags
			all = append(all, fmt.Sprintf("--%s was %s, and is %s now", name, before, s.Flags[name]))
		}
	}
	return all
}

// checkSettings refuses a checkpoint of other settings. fresh says that the session has kept none yet.
func (l *lesson) checkSettings(s *worker.Session) (fresh bool, err error) {
	kept, err := s.Kept(settingsName)
	if err != nil || kept == nil {
		return true, err
	}
	var was settings
	if err := json.Unmarshal(kept, &was); err != nil {
		return false, worker.BadInput(fmt.Errorf("the checkpoint's settings are damaged (%w): start without --resume", err))
	}
	if all := l.settings().changes(was); all != nil {
		return false, worker.BadInput(fmt.Errorf("the checkpoint has other settings: %s: resume with the same, or start without --resume", strings.Join(all, "; ")))
	}
	return false, nil
}

// keepSettings is a step that makes them a part of all later checkpoints.
func (l *lesson) keepSettings(s *worker.Session) error {
	text, err := json.Marshal(l.settings())
	if err != nil {
		return err
	}
	return s.Sum(nil, func() worker.Progress {
		s.Keep(settingsName, text)
		return worker.Progress{What: "settings", Done: 1, Of: 1, NoLoss: true}
	})
}
