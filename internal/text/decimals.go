package text

import "fmt"

// Decimals checks the decimal marks of a numeric column that is read in one pass without a Format. Such a reader
// takes the point in 1.234 as a decimal point. Decimals records the first line with each notation, to detect
// afterwards that the point may have been a thousands separator.
type Decimals struct{ comma, point, thousands int }

// See records which decimal mark a cell of the column uses. line is the cell's line number, for error messages.
func (d *Decimals) See(field string, line int) {
	_, signs, _ := Float(field)
	if d.comma == 0 && signs&Comma != 0 {
		d.comma = line
	}
	if d.point == 0 && signs&(Point|PointOrThousands) != 0 {
		d.point = line
	}
	if d.thousands == 0 && signs&PointOrThousands != 0 {
		d.thousands = line
	}
}

// Differ returns an error if one column has decimal commas and another has numbers such as 1.234. The points in
// those numbers could then be thousands separators.
func Differ(columns []Decimals) error {
	comma, thousands := 0, 0
	for _, d := range columns {
		if d.comma > 0 {
			comma = d.comma
		} else if d.thousands > 0 {
			thousands = d.thousands
		}
	}
	if comma == 0 || thousands == 0 {
		return nil
	}
	return fmt.Errorf("line %d has a number with a decimal comma, so a point in line %d may be a thousands separator: "+
		"write the numbers without points", comma, thousands)
}

// Mixed returns an error if the column has both decimal commas and points, because 1.234 could then mean 1234.
func (d *Decimals) Mixed() error {
	if d.comma == 0 || d.point == 0 {
		return nil
	}
	return fmt.Errorf("line %d has a number with a decimal comma, line %d one with a point: write all the same way", d.comma, d.point)
}
