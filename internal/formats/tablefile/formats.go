package tablefile

import (
	"encoding/json"
	"fmt"

	"github.com/gorun-ml/gorun/internal/text"
)

// Declared returns the cell formats that a Parquet file declares, by column name. They come from its metadata (see
// text.FormatsKey) and from its time-of-day columns, which are read as seconds.
func (h *Header) Declared() (map[string]text.Format, error) {
	var formats map[string]text.Format
	if h.Formats != "" {
		if err := json.Unmarshal([]byte(h.Formats), &formats); err != nil {
			return nil, fmt.Errorf("its metadata %s is damaged: %w: save the file without it", text.FormatsKey, err)
		}
	}
	if formats == nil {
		formats = map[string]text.Format{}
	}
	for _, name := range h.clocks {
		formats[name] = text.Format{Kind: text.Clock}
	}
	return formats, nil
}

// Percentages returns the unit of each column that the file declares to be in % or ‰, by name.
func (h *Header) Percentages() (map[string]string, error) {
	formats, err := h.Declared()
	units := map[string]string{}
	for name, f := range formats {
		if text.Percentage(f.Unit) {
			units[name] = f.Unit
		}
	}
	return units, err
}
