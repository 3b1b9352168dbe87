package catalog

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/internal/lossy"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
	"github.com/weirstream/weir/connect/plugin"
)

// Watches look for the values of a table that change on their way into records. Most tables need none.
type Watches []lossy.Watch[string]

// NewWatches returns the watches for the columns that a table's records have unmasked.
func NewWatches(tracker *lossy.Tracker, m *change.Maker, t *change.Table) (all Watches) {
	for i := range t.Columns {
		c := &t.Columns[i]
		inKey := slices.Contains(t.Key, c.Name)
		if !inKey && (!m.Keep(t, c.Name) || m.Edit != nil && (*debezium.Edit)(m.Edit(t, c)).Masks()) {
			continue
		}
		losses := lossesOf(&m.Format, c.Type, c.Modifier, inKey)
		if m.Unknown == change.UnknownLeftOut && isLeftOut(m, c) {
			losses = []loss{{
				Affects: func(string) bool { return true }, What: "a type without a schema, so the records lack it",
				Remedy: "Remove include.unknown.datatypes, which sends it as text.",
			}}
		}
		all = append(all, lossy.Watches(tracker, lossy.Column{Table: t.String(), Name: c.Name, At: i, InKey: inKey}, losses)...)
	}
	return all
}

// Check examines a new row, which may be nil.
func (all Watches) Check(row []change.Cell) {
	for i := range all {
		if w := &all[i]; row != nil && row[w.At].Kind == change.Text {
			w.Check(row[w.At].Text)
		}
	}
}

func isLeftOut(m *change.Maker, c *change.Column) bool {
	row := convert(change.NewMaker(change.Maker{Format: m.Format}), &change.Table{Columns: []change.Column{*c}}, 0, nil)
	values, _ := row.Data.(plugin.Struct)
	return len(values) == 0
}

type loss = lossy.Loss[string]

const noSetting = "No setting keeps it: change the value or the column's type."

// lossesOf lists the ways in which the values of a type change. The others are kept, or fail their records, or have their exact form in a
// header. That is not enough for a part of something: an element of an array, or a column of the key.
func lossesOf(f *change.Format, t *change.Type, modifier int32, isPart bool) []loss {
	switch {
	case t.Base != nil:
		return lossesOf(f, t.Base, max(t.Modifier, modifier), isPart)
	case t.Element != nil:
		return arrayLosses(lossesOf(f, t.Element, modifier, true))
	case (t.Name == "time" || t.Name == "timestamp") && f.Times == "connect":
		return []loss{{Affects: exceedsScale(3), What: lossy.Microseconds, Remedy: "Set time.precision.mode=adaptive."}}
	case !isPart:
	case t.Name == "interval" && f.Intervals != "string":
		return []loss{{
			Affects: hasMonths, What: "an interval with months or years, which is sent with 730.5 hours for each month",
			Remedy: "Set interval.handling.mode=string.",
		}}
	case t.Name == "timetz":
		return []loss{{
			Affects: func(text string) bool { return !strings.HasSuffix(text, "+00") }, What: "a time with an offset, which is converted to UTC",
			Remedy: noSetting,
		}}
	case t.Name == "varbit":
		return []loss{{
			Affects: func(text string) bool { return text != "0" && !strings.HasPrefix(text, "1") }, What: "a bit string with leading zeros, which are not sent",
			Remedy: noSetting,
		}}
	}
	return numberLosses(f, t.Name)
}

func numberLosses(f *change.Format, name string) []loss {
	switch {
	case (name == "numeric" || name == "money") && f.Decimals == "double":
		return []loss{{Affects: lossy.ExceedsDouble, What: lossy.Rounded, Remedy: "Set decimal.handling.mode=precise or string."}}
	case name == "money" && f.Decimals == "precise" && f.MoneyDigits < 2:
		return []loss{{Affects: exceedsScale(f.MoneyDigits), What: "an amount with cents, which is rounded", Remedy: "Set money.fraction.digits=2."}}
	}
	return nil
}

// arrayLosses returns the losses of an array, given those of its elements.
func arrayLosses(ofElement []loss) []loss {
	all := []loss{{
		Affects: func(text string) bool { return strings.HasPrefix(text, "[") }, What: "an array whose first index is not 1, which is not sent",
		Remedy: noSetting,
	}}
	for _, l := range ofElement {
		affects := l.Affects
		l.Affects = func(text string) bool {
			for rest := strings.Trim(text, "{}"); rest != ""; {
				var item string
				item, rest, _ = strings.Cut(rest, ",") // only money has commas, and its last part has the fraction
				if item != "NULL" && affects(strings.Trim(item, `"`)) {
					return true
				}
			}
			return false
		}
		all = append(all, l)
	}
	return all
}

// hasMonths examines an interval such as P1Y2M3DT4H5M.
func hasMonths(text string) bool {
	date, _, _ := strings.Cut(text, "T")
	return strings.ContainsAny(date, "YM")
}

// exceedsScale returns a test for a number or a time whose fraction does not end with the given number of digits.
func exceedsScale(scale int) func(string) bool {
	return func(text string) bool {
		_, fraction, _ := strings.Cut(text, ".")
		return strings.ContainsAny(fraction[min(max(scale, 0), len(fraction)):], "123456789")
	}
}
