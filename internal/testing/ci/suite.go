package main

import (
	"fmt"
	"path"
	"strings"
)

// suite is a package of the conformance module. Each of its parts is a unit, and so are the remaining tests, which therefore
// include any new one.
type suite struct {
	dir string
	part
	parts  []part
	smoke  string // if set, the gate runs only these of the remaining tests; their names are without Test
	newer  bool   // it runs again on PostgreSQL 18 and MySQL 8.4
	manual bool   // it has no units, because its tests skip themselves unless a flag gives their size
}

// part is some tests of a suite. Its components, needs and inputs come on top of the suite's, and mean what they do in a [unit].
type part struct {
	name, run                               string // run is a pattern for -run
	components, needs, tests, builds, reads string
	seeds, perUnit                          int  // only in parts; if set, the tests take -seed and -seeds, and each range of seeds is a unit
	fullOnly                                bool // the tests take too long for the gate, or would only skip themselves there
	notNewer                                bool // the version of the database does not matter
	alone                                   bool // at full size it runs several seeds at a time, which time out on a machine with other work
}

func conformanceUnits() (units []unit) {
	for _, s := range suites() {
		if !s.manual {
			units = append(units, s.units("conformance")...)
		}
	}
	for _, s := range suites() {
		if s.newer {
			s.needs, s.fullOnly = s.needs+" newer_databases", true
			units = append(units, s.units("newer-databases")...)
		}
	}
	return units
}

func (s suite) units(stage string) (units []unit) {
	if len(s.parts) == 0 {
		return s.partUnits(stage, part{}, "")
	}
	var taken []string
	for _, p := range s.parts {
		taken = append(taken, p.run)
		if !p.notNewer || stage == "conformance" {
			units = append(units, s.partUnits(stage, p, " -run '"+p.run+"'")...)
		}
	}
	return append(units, s.partUnits(stage, part{name: "rest"}, " -skip '"+strings.Join(taken, "|")+"'")...)
}

func (s suite) partUnits(stage string, p part, selection string) (units []unit) {
	command := goTest + " -parallel 3 -v ./" + s.dir
	u := unit{
		name: path.Join(stage, s.dir, p.name), full: "cd conformance && " + fullSize + command + selection, fullAlone: p.alone,
		components: strings.TrimSpace(s.components + " " + p.components), needs: s.needs + " " + p.needs,
		tests: path.Join("conformance", s.dir) + " " + s.tests + " " + p.tests, builds: s.builds + " " + p.builds, reads: s.reads + " " + p.reads,
	}
	if u.components != "" {
		u.components, u.needs = "broker "+u.components, "weir "+u.needs
	}
	if p.run == "" && s.smoke != "" {
		selection = runOnly(s.smoke)
	}
	if !s.fullOnly && !p.fullOnly {
		u.gate = "cd conformance && " + command + selection
	}
	if p.seeds == 0 {
		return []unit{u}
	}
	for first := 1; first <= p.seeds; first += p.perUnit {
		ranged, count := u, min(p.perUnit, p.seeds-first+1)
		ranged.name += fmt.Sprintf("/%d-%d", first, first+count-1)
		ranged.full += fmt.Sprintf(" -seed %d -seeds %d", first, count)
		units, u.gate = append(units, ranged), "" // the gate runs its few seeds as the first range
	}
	return units
}
