package text

import "fmt"

// Decimals follows a column of numbers that is read in one pass and has no Format, so that 1.234 is a
// fraction. It remembers the lines that make this reading doubtful.
type Decimals struct{ comma, point, thousands int }

// See notes the decimal mark of a field.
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

// Differ is an error if one column of a table has decimal commas and another has numbers that are then
// thousands.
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
	return fmt.Errorf("line %d has a number with a decimal comma, so that one with a point in line %d may be one of thousands: write them without points", comma, thousands)
}

// Mixed is an error if some numbers have a decimal comma and some a point: 1.234 may mean 1234.
func (d *Decimals) Mixed() error {
	if d.comma == 0 || d.point == 0 {
		return nil
	}
	return fmt.Errorf("line %d has a number with a decimal comma, line %d one with a point: write all the same way", d.comma, d.point)
}
