package jobfiles

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/launcher/job"
)

// savedPhrase matches a phrase such as "model saved to PATH, version 2" in a job's final summary line. Session.Save
// and the packages export and pretrained add such phrases.
var savedPhrase = regexp.MustCompile(`^((?:model|adapters) saved to )(.+?)(?:, version ([0-9]+))?$`)

// Warnings returns a line for each directory whose files remain on a remote host.
func (r *Receiver) Warnings() (lines []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range r.all {
		place := f.Host + ":" + f.Path
		switch {
		case !f.stays():
		case f.State == control.FolderInUse:
			lines = append(lines, fmt.Sprintf("warning: if the ranks on host %s saved any files, they are in %s", f.Host, place))
		case f.err != nil:
			lines = append(lines, fmt.Sprintf("warning: the files that ranks saved stay in the temporary directory %s, "+
				"because copying them here failed: %v", place, f.err))
		default:
			lines = append(lines, fmt.Sprintf("warning: the files that ranks saved are in the temporary directory %s: "+
				"copy them before the host clears it", place))
		}
	}
	return lines
}

// stays reports whether files that ranks saved may remain in this temporary directory on the remote host, because
// they were not copied back.
func (f *remoteFolder) stays() bool {
	return f.State != control.FolderEmpty && f.State != control.FolderSent
}

// CorrectVerdict returns the verdict v with the paths of saved models and files updated to where those files are now.
// firstHost is the host of rank 0, and ownHost is the launcher's host. Files that were copied back to the
// launcher's host are in the directory dir.
func (r *Receiver) CorrectVerdict(v job.Verdict, firstHost, ownHost, dir string) job.Verdict {
	r.mu.Lock()
	defer r.mu.Unlock()
	var first *remoteFolder
	for _, f := range r.all {
		if f.stays() {
			v.Folders = append(v.Folders, job.Folder{Host: f.Host, Path: f.Path})
		}
		if f.State == control.FolderEmpty || f.Host != firstHost {
			continue
		}
		if first == nil {
			first = f
		}
		if v.Bundle == nil {
			continue
		}
		if name, inside := f.nameOf(v.Bundle.Path); inside {
			first = f // a host may have several agents
			if !f.stays() {
				v.Bundle = &control.Bundle{Host: ownHost, Path: f.localPath(name, dir), SHA256: v.Bundle.SHA256}
			}
		}
	}
	phrases := strings.Split(v.Summary, " · ")
	for i := range phrases {
		if first != nil {
			phrases[i] = first.correctPhrase(phrases[i], dir)
		}
		if ownHost != "" && firstHost != ownHost {
			phrases[i] = nameHost(phrases[i], firstHost, dir)
		}
	}
	v.Summary = strings.Join(phrases, " · ")
	for _, f := range r.all {
		if place := f.Host + ":" + f.Path; v.OK && f.stays() && f.State != control.FolderInUse && !strings.Contains(v.Summary, place) {
			v.Summary = strings.TrimPrefix(v.Summary+" · saved files are in "+place, " · ")
		}
	}
	return v
}

// nameHost rewrites a summary phrase such as "model saved to PATH" to "model saved to HOST:PATH" if the path does
// not exist on this host. A relative path is resolved against dir, the working directory.
func nameHost(phrase, host, dir string) string {
	match := savedPhrase.FindStringSubmatch(phrase)
	if match == nil || strings.Contains(match[2], ":") { // a URL, or already prefixed with a host
		return phrase
	}
	path := match[2]
	if !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	if _, err := os.Stat(filepath.Join(path, match[3])); err == nil {
		return phrase
	}
	return match[1] + host + ":" + path + strings.TrimPrefix(phrase, match[1]+match[2])
}

// nameOf converts a path that a rank reported to a path relative to the remote temporary directory f. It also
// reports whether the path is inside that directory.
func (f *remoteFolder) nameOf(path string) (name string, inside bool) {
	if !filepath.IsAbs(path) {
		return filepath.Clean(path), !store.IsAddress(path) && !strings.HasPrefix(path, "file:")
	}
	return strings.CutPrefix(path, f.Path+string(filepath.Separator))
}

// localPath returns where a received file or directory was placed.
func (f *remoteFolder) localPath(name, dir string) string {
	for above := name; above != "." && above != ".."; above = filepath.Dir(above) {
		if to, ok := f.moved[above]; ok {
			return to + strings.TrimPrefix(name, above)
		}
	}
	return filepath.Join(dir, name)
}

// correctPhrase updates the path in a phrase of the job's summary, such as "model saved to PATH", if the model was
// saved in the remote temporary directory f.
func (f *remoteFolder) correctPhrase(phrase, dir string) string {
	match := savedPhrase.FindStringSubmatch(phrase)
	if match == nil {
		return phrase
	}
	name, inside := f.nameOf(match[2])
	if !inside {
		return phrase
	}
	name = filepath.Join(name, match[3])
	path := f.Host + ":" + filepath.Join(f.Path, name)
	if !f.stays() {
		path = strings.TrimPrefix(f.localPath(name, dir), dir+string(filepath.Separator))
	}
	if match[3] == "" {
		return match[1] + path
	}
	return match[1] + filepath.Dir(path) + ", version " + filepath.Base(path)
}
