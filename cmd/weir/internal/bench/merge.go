package bench

import (
	"regexp"
	"slices"
	"strings"
)

const (
	tableStart    = "| Workload |"
	methodHeading = "## Method"
	missedHeading = "## Missed targets"
)

// section is a heading of the page, followed by its paragraphs. A table is one paragraph.
type section []string

func parseSections(page string) []section {
	var all []section
	for p := range strings.SplitSeq(strings.TrimSpace(page), "\n\n") {
		if len(all) == 0 || strings.HasPrefix(p, "## ") {
			all = append(all, nil)
		}
		all[len(all)-1] = append(all[len(all)-1], p)
	}
	return all
}

// find returns the index of the first paragraph with a prefix, or -1.
func (s section) find(prefix string) int {
	return slices.IndexFunc(s, func(p string) bool { return strings.HasPrefix(p, prefix) })
}

// MergePage returns the page old with the results in the page fresh, which has only some workloads. The sections in fresh
// bring their prose, which describes how the new results were measured. Only the method keeps its own, with a wider range of dates.
func MergePage(old, fresh string) string {
	all, news := parseSections(extendDates(old, fresh)), parseSections(fresh)
	measured := func(name string) bool { return strings.Contains(fresh, "\n| "+name+" |") }
	for i := range all {
		all[i] = all[i].withoutReasons(measured)
	}
	for _, s := range news {
		if i := slices.IndexFunc(all, func(o section) bool { return o[0] == s[0] }); i >= 0 {
			all[i] = all[i].withProse(s).merge(s)
			continue
		}
		end := slices.IndexFunc(all, func(o section) bool { return o[0] == missedHeading || o[0] == strings.TrimSpace(ManualHeading) })
		if end < 0 {
			end = len(all)
		}
		all = slices.Insert(all, end, s)
	}
	all = slices.DeleteFunc(all, func(s section) bool { return len(s) == 1 && s[0] == missedHeading })
	return strings.Join(slices.Concat(all...), "\n\n") + "\n"
}

// extendDates makes the dates of the measurements in the page old reach to the date of the page fresh.
func extendDates(old, fresh string) string {
	dates := regexp.MustCompile(`Measured (?:on|from) ([\d-]+)(?: to [\d-]+)?:`)
	first, last := dates.FindStringSubmatch(old), dates.FindStringSubmatch(fresh)
	if first == nil || last == nil || first[1] == last[1] {
		return old
	}
	return strings.Replace(old, first[0], "Measured from "+first[1]+" to "+last[1]+":", 1)
}

// withoutReasons removes the reasons of the workloads that were measured again.
func (s section) withoutReasons(measured func(name string) bool) section {
	var kept section
	stale := false // a reason may have several paragraphs
	for _, p := range s {
		if name, _, ok := strings.Cut(p, ".** "); ok && s[0] == missedHeading {
			stale = measured(strings.TrimPrefix(name, "**"))
		}
		if !stale {
			kept = append(kept, p)
		}
	}
	return kept
}

// withProse replaces the prose with that of a fresh section with the same heading, if that has any.
func (s section) withProse(fresh section) section {
	isProse := func(p string) bool {
		return !strings.HasPrefix(p, "#") && !strings.HasPrefix(p, tableStart)
	}
	prose := slices.DeleteFunc(slices.Clone(fresh), func(p string) bool { return !isProse(p) })
	if len(prose) == 0 || s[0] == methodHeading || s[0] == missedHeading {
		return s
	}
	at := max(1, slices.IndexFunc(s, isProse))
	return slices.Insert(slices.DeleteFunc(s, isProse), at, prose...)
}

// merge adds the results and the reasons of a fresh section with the same heading.
func (s section) merge(fresh section) section {
	for _, p := range fresh[1:] {
		table := s.find(tableStart)
		switch {
		case strings.HasPrefix(p, tableStart) && table >= 0:
			s[table] = mergeTable(s[table], p)
		case strings.HasPrefix(p, tableStart), s[0] == missedHeading:
			s = append(s, p)
		}
	}
	return s
}

// mergeTable replaces the lines of the workloads that are in both tables, and appends those of the others.
func mergeTable(old, fresh string) string {
	all := splitWorkloads(old)
	for _, lines := range splitWorkloads(fresh) {
		name, _, _ := strings.Cut(lines, " |")
		if i := all.find(name + " |"); i >= 0 {
			all[i] = lines
		} else {
			all = append(all, lines)
		}
	}
	return strings.Join(all, "\n")
}

// splitWorkloads splits a table into its header and the lines of each workload. Only the first of those has the name.
func splitWorkloads(table string) section {
	var all section
	for line := range strings.SplitSeq(table, "\n") {
		if len(all) > 0 && (strings.HasPrefix(line, "|  |") || strings.HasPrefix(line, "|-")) {
			all[len(all)-1] += "\n" + line
		} else {
			all = append(all, line)
		}
	}
	return all
}
