package launcher

import (
	"strings"
)

// unused says which flags had nothing to do in a job without worker.Run; "" for none.
func (o *Options) unused() string {
	var flags []string
	for _, f := range []struct {
		given      bool
		flag, task string
	}{
		{o.Checkpoint.Dir != "", "--checkpoint", "save"},
		{o.Guards.StopAfter > 0, "--stop-after", "count"},
		{o.Metrics != "", "--metrics", "measure"},
		{o.Encrypt, "--encrypt", "encrypt"},
	} {
		if f.given {
			flags = append(flags, f.flag+" had nothing to "+f.task)
		}
	}
	if flags == nil {
		return ""
	}
	line := strings.Join(flags, ", ") + ": no rank has called worker.Run, so that the program has to do this itself"
	if strings.HasSuffix(o.Program, ".py") {
		line += ", or to train in elastic.run of gorun's Python package"
	}
	if o.Encrypt {
		line += `; torch's backend "gorun" does encrypt`
	}
	return line
}
