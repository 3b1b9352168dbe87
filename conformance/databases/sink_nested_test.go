package databases

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

// TestNestedValuesAreKeptOrFail writes each text to a column with limits, and compares with a type without limits. The
// record must fail if and only if the server would change the value.
func TestNestedValuesAreKeptOrFail(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, []string{"postgresql"}, func(t *testing.T, db *database) {
		db.run("CREATE DOMAIN cents AS numeric(5,2)", "CREATE TYPE span AS RANGE (subtype = cents)",
			"CREATE TYPE item AS (price cents, gone int, name varchar(5), wait interval day)", "ALTER TYPE item DROP ATTRIBUTE gone",
			"CREATE TYPE loose AS (price numeric, name text, wait interval)",
			"CREATE TYPE cart AS (items item[], ok bool, raw bytea)", "CREATE TYPE loose_cart AS (items loose[], ok bool, raw bytea)")
		intervals := []string{
			"1 day 03:04", "2 years", "P1Y2M", "P1DT2H", "PT3M", "1.5 days", "-1 days +02:00:01", "1-2", "@ 3 days 90 mins ago", "3 4:00", "5",
		}
		for _, c := range []struct {
			limited, loose string
			texts          []string
		}{
			{"interval year", "interval", intervals},
			{"interval year to month", "interval", intervals},
			{"interval day", "interval", intervals},
			{"interval day to hour", "interval", intervals},
			{"interval minute", "interval", intervals},
			{"interval day[]", "interval[]", []string{`{"1 day",NULL}`, `{"1 day 01:00"}`}},
			{"bit(3)", "varbit", []string{"101", "10", "1011"}},
			{"varbit(3)", "varbit", []string{"10", "1011"}},
			{"name", "text", []string{"a", strings.Repeat("a", 64)}},
			{"cents[]", "numeric[]", []string{"{1.25}", "{1.255}"}},
			{"span", "numrange", []string{"[1.25,)", "empty", "[1,2.255]"}},
			{"span_multirange", "nummultirange", []string{`{[1.25,2.25), empty, ("3.25",)}`, "{}", "{[1,2),[3,4.255]}"}},
			{"tstzrange", "tstzrange", []string{`["2026-01-31 10:00:00+02",infinity)`, "(,)"}},
			{"item", "loose", []string{`(1.25,"a""\\,)",1 day)`, `(,"",)`, "(,NULL,)", "(1.255,,)", "(,abcde ,)", "(,,01:00)"}},
			{"cart", "loose_cart", []string{`("{""(1.25,a,)""}",t,"\\x00ff")`, `("{""(1.255,a,)""}",,)`}},
		} {
			if strings.Contains(c.loose, "multirange") && db.rows("SELECT count(*) AS n FROM pg_type WHERE typtype = 'm'")[0] == "n=0" {
				continue // PostgreSQL 13
			}
			db.run("DROP TABLE IF EXISTS t, weir_offsets", "CREATE TABLE t (id int PRIMARY KEY, c "+c.limited+")")
			s := db.sink(upserts())
			for _, text := range c.texts {
				want := db.rows(fmt.Sprintf("SELECT '%s'::%s::text c", text, c.loose))
				stored := db.rows(fmt.Sprintf("SELECT '%s'::%s::text::%s::text c", text, c.loose, c.limited))
				err := s.write(plainJSON(t, fmt.Sprintf(`{"id": 1, "c": %q}`, text))...)
				if fits := want[0] == stored[0]; fits != (err == nil) || !fits && plugin.BadRecords(err) == nil {
					t.Errorf("%s into %s, which stores it as %s: %v", text, c.limited, strings.TrimPrefix(stored[0], "c="), err)
				} else if fits {
					equal(t, db.rows("SELECT c::text FROM t"), want...)
				}
			}
		}
	})
}

func TestBooleanStringsAndExtremeFloatsInNewColumns(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, serverKinds(), func(t *testing.T, db *database) {
		db.sink(upserts("auto.create", "true")).mustWriteJSON(`{"id": 1, "ok": false, "n": 6.123233995736766e-17}`, `{"id": 2, "ok": "true", "n": 1e300}`)
		equal(t, db.rows("SELECT count(*) AS n FROM t WHERE ok AND n > 1e299 OR NOT ok AND n > 0"), "n=2")
	})
}
