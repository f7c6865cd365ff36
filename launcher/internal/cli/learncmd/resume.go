package learncmd

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/worker"
)

// settingsName is the key under which gorun learn stores its settings in the worker session, and thus in
// checkpoints.
const settingsName = "settings of gorun learn"

// settings holds the model kind, input files and flags of gorun learn that must stay the same when a job resumes
// from a checkpoint. Learners also reject changed settings, but they store only a digest and cannot report what
// changed.
type settings struct {
	Kind  string
	Files string // quoted, like flag values, because JSON would alter invalid UTF-8
	Flags map[string]string
}

// outputFlags are the flags of gorun learn that affect only where and how the result is written, so a resumed job
// may change them.
var outputFlags = []string{"output", "json", "quiet", "elsewhere"}

func (l *learnOptions) settings() settings {
	s := settings{Kind: l.name, Files: strings.Trim(fmt.Sprintf("%q", l.files), "[]"), Flags: map[string]string{}}
	l.flags.VisitAll(func(f *pflag.Flag) {
		switch value := flagText(f); {
		case slices.Contains(outputFlags, f.Name) || slices.Contains(l.mutable, f.Name):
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

// changes returns a message for each setting in s that differs from the checkpointed settings, with the old and new
// values.
func (s settings) changes(was settings) (all []string) {
	if s.Kind != was.Kind {
		return []string{fmt.Sprintf("the kind was %s, and is %s now", was.Kind, s.Kind)}
	}
	if s.Files != was.Files {
		all = append(all, fmt.Sprintf("the files were %s, and are %s now", was.Files, s.Files))
	}
	for _, name := range slices.Sorted(maps.Keys(s.Flags)) {
		if before, known := was.Flags[name]; known && before != s.Flags[name] { // checkpoints of an older gorun have fewer flags
			all = append(all, fmt.Sprintf("--%s was %s, and is %s now", name, before, s.Flags[name]))
		}
	}
	return all
}

// checkSettings rejects a checkpoint that was written with different settings. fresh is true if the session has no
// stored settings yet.
func (l *learnOptions) checkSettings(s *worker.Session) (fresh bool, err error) {
	kept, err := s.Kept(settingsName)
	if err != nil || kept == nil {
		return true, err
	}
	var was settings
	if err := json.Unmarshal(kept, &was); err != nil {
		return false, worker.BadInput(fmt.Errorf("the checkpoint's settings are damaged (%w): start without --resume", err))
	}
	if all := l.settings().changes(was); all != nil {
		return false, worker.BadInput(fmt.Errorf(
			"the checkpoint has different settings: %s; resume with the same settings, or start without --resume", strings.Join(all, "; ")))
	}
	return false, nil
}

// storeSettings stores the settings of gorun learn in the worker session, so that all later checkpoints include
// them. It does so in a collective step of its own, which does no training.
func (l *learnOptions) storeSettings(s *worker.Session) error {
	text, err := json.Marshal(l.settings())
	if err != nil {
		return err
	}
	return s.Sum(nil, func() worker.Progress {
		s.Keep(settingsName, text)
		return worker.Progress{What: "settings", Done: 1, Of: 1, NoLoss: true}
	})
}
