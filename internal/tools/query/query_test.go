package query

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/internal/tools/query/scratch"
	"github.com/weirstream/weir/internal/tools/query/table"
	"github.com/weirstream/weir/internal/tools/query/translate"
)

// These statements need no topic. They cover what PostgreSQL cannot judge: Weir's own functions, its headings and its refusals.
// conformance/statements compares the rest with PostgreSQL.

// answer returns the headings and the rows, or the error.
func answer(t *testing.T, text string) (headings []string, rows string) {
	t.Helper()
	r := &runner{Options: Options{Limits: Limits{Memory: 64 << 20}}, text: text}
	r.statement, r.syntaxError = translate.Parse(text)
	r.hasEnds = true
	result, err := r.answer(t.Context(), &table.Catalog{Clock: env.Real().Clock, Disk: scratch.NewDisk(env.Real().FS, 1<<30)})
	if err != nil {
		return nil, "error: " + err.Error()
	}
	defer result.Close()
	var lines []string
	if err := result.Each(func(row []cell.Cell) error {
		lines = append(lines, strings.Trim(fmt.Sprint(row), "[]"))
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return result.Columns, strings.Join(lines, "; ")
}

func TestAnswers(t *testing.T) {
	t.Parallel()
	for statement, want := range map[string]string{
		"select 0.06 + 0.01 = 0.07, round(0.35 * 1.5, 2), 7 / 2, 7 / 2.0, 1.50, 1.50::text":                                         "1 0.53 3 3.5 1.5 1.50",
		"select offset + 1, user from (values (1, 'ann')) t(offset, \"user\") where offset > 0 offset 0":                            "2 ann",
		"select 'ab' regexp '^a' || 'b', 'ab' not regexp '\\bb', regexp_extract('ab', '(x)?(b)', 2), glob('a*', 'A')":               "1 1 b 0",
		"select regexp_extract('ab', '(x)?b', 1), regexp_replace('abc', 'b*', 'X', 'g'), regexp_replace(' a ', '^ *| *$', '', 'g')": "NULL XaXXcX a",
		"select decimal('9.50') < 10, decimal('{\"x\": \"1.5\"}'::jsonb -> 'x'), 1::decimal(3, 1), cast(2 as decimal(3))":           "1 1.5 1 2",
		"select date '1998-12-01' - interval '90' day (3), interval '1' year":                                                       "1998-09-02 00:00:00 1 year",
		"select ago('1d1h') < ago('24h'), to_time(1700000000000), to_time('2026-10-25T01:31+02')":                                   "1 2023-11-14 22:13:20 2026-10-24 23:31:00",
		"select strptime('17/May/2015:10:05:03 +0200', '%d/%b/%Y:%H:%M:%S %z'), strptime('20260107', '%Y%m%d')":                     "2015-05-17 08:05:03 2026-01-07 00:00:00",
		"select strftime('%Y-%m %H', '2026-05-17 10:00+02'), unixepoch('1970-01-01 00:00:01.5', 'subsec')":                          "2026-05 08 1.5",
		"select date_trunc('day', '2026-05-18T12:00:00+02:00', 'Europe/Berlin'), to_date('17 May 2026', 'DD Mon YYYY')":             "2026-05-17T22:00:00Z 2026-05-17",
		`select key, value ->> 'a' from json_each('[{"a": 1}, {"a": "b"}]')`:                                                        "0 1; 1 b",
		"select n % 2 as odd, sum(n) as total from generate_series(1, 4) n where odd = 1 group by odd having total > 0":             "1 4",
		"select n from generate_series(1, 2) n group by rollup (n) order by n":                                                      "1; 2; NULL",
		"select case when n = 1 then 9 else n end from generate_series(1, 2) n order by n":                                          "2; 9",
		"select count(*) from (select random() as r from generate_series(1, 99)) t where r <> r":                                    "0",
		"select exists (select distinct 1 from generate_series(1, 2) offset 1)":                                                     "0",
		"select median(n), percentile_disc(0.5) within group (order by n desc) from generate_series(1, 4) n":                        "2.5 3",
		"with recursive r(n) as (select 1 union all select n + 1 from r where n < 3) select string_agg(n::text, ',') from r":        "1,2,3",
		"select a.n, b from generate_series(1, 2) a(n), string_to_table(repeat('x,', a.n - 1) || 'y', ',') b order by 1, 2":         "1 y; 2 x; 2 y",
		"select " + strings.Repeat("(", 300) + "1" + strings.Repeat(")", 300):                                                       "1",
		"select " + strings.Repeat("(select ", 30) + "1" + strings.Repeat(")", 30):                                                  "1",
		"select " + strings.Repeat("(", 30) + "(select 1)" + strings.Repeat(" + 1)", 30):                                            "31",
	} {
		if _, got := answer(t, statement); got != want {
			t.Errorf("%.200s\n got %s\nwant %s", statement, got, want)
		}
	}
}

// SQLite must not find the rows of a join by their bytes.
func TestJoinsMatchEqualValuesOfOtherForms(t *testing.T) {
	t.Parallel()
	for _, forms := range [][2]string{
		{"n * 1.5", "n * 1.500"}, {"n * interval '1 day'", "n * interval '24 hours'"}, {"('[' || n || ']')::jsonb", "('[ ' || n || '.0]')::jsonb"},
	} {
		with := fmt.Sprintf("with a as (select %s as x from generate_series(1, 200) n limit 999), b as (select %s as x from generate_series(1, 200) n limit 999) ", forms[0], forms[1])
		for _, rest := range []string{"a join b using (x)", "a left join b on a.x = b.x where b.x is not null", "a where x in (select x from b)"} {
			if _, got := answer(t, with+"select count(*) from "+rest); got != "200" {
				t.Errorf("%s, %s: got %s rows, want 200", forms[1], rest, got)
			}
		}
	}
}

func TestHeadingsAreAsWritten(t *testing.T) {
	t.Parallel()
	headings, _ := answer(t, `select COUNT(*), 1 as Total, 2 "a ""b""", t.N, n is distinct from 1, * from (select 1 as N, max(2)) t group by 4, 7`)
	if got, want := strings.Join(headings, "|"), `COUNT(*)|Total|a "b"|N|n is distinct from 1|N|max(2)`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	const from = " from (values (1, 'a')) t(n, s)"
	for statement, want := range map[string]string{
		"select n,\n  s > 1" + from:                                            "text and integer; x::numeric is the number in a text, and x::text the text of a number\n    s > 1 from",
		"select s, count(*)" + from:                                            "the column s must be in GROUP BY",
		"select 1" + from + " where sum(n) > 0":                                "WHERE cannot have an aggregate",
		"select (select max(n))" + from:                                        "an aggregate of the columns of an outer query",
		"select 1" + from + " where rank() over () = 1":                        "only the select list and ORDER BY can have OVER",
		"select rank()":                                                        "needs OVER",
		"select sum(n) over w" + from:                                          "there is no window w",
		"select lag(n, -1) over ()" + from:                                     "negative or computed",
		"select sum(n) over (order by 1.5 range 1 preceding)" + from:           "RANGE with a distance",
		"select cast(s as string)" + from:                                      "this type is not supported",
		"select s::char(2)" + from:                                             "this type is not supported",
		"select interval '1 2' day to hour":                                    "write its units in the quotes",
		"select date '2026-01-01'::int":                                        "date cannot be cast to integer",
		"select ifnull(1, 2)":                                                  "write coalesce",
		"select lengt('a')":                                                    "did you mean length?",
		"select round(1.5::float8, 1)":                                         "cast its arguments to",
		"select array[1]":                                                      "arrays and subscripts",
		"select 'a' collate nocase":                                            "a collation other than",
		"select 1 as a, 2 as a order by a":                                     "several columns a",
		"select n" + from + ", (select 1 as n) u":                              "ambiguous",
		"select 1 union select 1, 2":                                           "the same number of columns",
		"select 1 order by 1 fetch first row with ties":                        "WITH TIES",
		"select 1 into t":                                                      "can only read",
		"with d as (delete from t) select 1":                                   "can only read",
		"with recursive r(n) as (select 1 union select 1.5 from r) table r":    "cast it in the first",
		"select generate_series(1, 2), count(*)":                               "write it in FROM",
		"select 1 from generate_series(1, 2, 0)":                               "cannot be zero",
		"select 1 as end, end":                                                 "a reserved word needs double quotes",
		"select random() as r where r < 0.5":                                   "the alias of a random value",
		"select rank() over () > any (select 1)":                               "compute it in a subquery of FROM",
		`select upper('é' collate "C")`:                                        "write it after the whole expression",
		"select count(*) over (order by now() range time '01:00' preceding)":   "RANGE with a distance",
		"with recursive r as (table q), q as (select 1) table r":               "can only read those before it",
		"with recursive r(n) as (select 1 union select max(n) from r) table r": "write those in the query that reads it",
		"select substring('abab' from '(ab)+')":                                "group 1 of the pattern is repeated",
		"select substring('abc' from '(a|ab)b?c')":                             "several alternatives",
		"select 'a":                                                 "unterminated quoted string",
		"select " + strings.Repeat("(", 100_000):                    "nested too deeply",
		"select " + strings.Repeat("not ", 50_000) + "true":         "nested too deeply",
		"select 1e10001":                                            "more than 10,000 digits",
		"select 10.0 ^ 5000":                                        "cast to double precision",
		"select repeat('ab', 9000000)":                              "limit of memory",
		"select replace(repeat('a', 9999), 'a', repeat('b', 9999))": "limit of memory",
		"select rtrim(repeat('a', 99999), repeat('b', 99999))":      "too long for each other",
		"select repeat('a', 999999) regexp 'a{999}b'":               "too long for each other",
		"select 'a' regexp '(aaaa){1000}'":                          "the pattern is too large",
		`select 'a' ~ '\ba'`:                                        `\b is not supported`,
		"select substring('a' from 'a*b*?')":                        "both greedy and not",
		"select 'ς' ~* 'σ'":                                         "more than two cases",
		"select regexp_extract('a', 'a', 1)":                        "no group 1",
		`select '{"a": {}}'::jsonb ->> '$.a'`:                       "and no path",
		"select now() at time zone 'CET'":                           "not a time zone",
		"select date_trunc('eon', now())":                           "is not a unit",
		"select date '0001-01-01' - 1":                              "outside of the years",
		"select to_char(now(), 'J')":                                "a format cannot have",
		"select ago('1 hour')":                                      "not a duration",
		"select strptime('x', '%Y')":                                "does not have the format",
		"select strptime('x', '%Q')":                                "the format cannot have",
	} {
		if _, got := answer(t, statement); !strings.HasPrefix(got, "error: ") || !strings.Contains(got, want) {
			t.Errorf("%.200s\n got %s\nwant an error with %q", statement, got, want)
		}
	}
}

// Each of these would take exponential or quadratic time or memory.
func TestRepeatedPartsAreBounded(t *testing.T) {
	t.Parallel()
	nest := func(inner, around string) string {
		for range 60 {
			inner = strings.Replace(around, "@", inner, 1)
		}
		return inner
	}
	many := func(item string) string { return strings.Repeat(item+",", 50_000) + item }
	wide := "with w as (select " + strings.Repeat("1, ", 1500) + "1 as n) "
	for statement, want := range map[string]string{
		"select " + nest("true", "(@ between symmetric true and false)"):                         "too large",
		"select " + nest("true", "(@ < any (array[true, false]))"):                               "too large",
		"select " + nest("true", "(select @ as a where a and a)"):                                "too large",
		"select " + nest("1", "(select rank() over w + rank() over w window w as (order by @))"): "too large",
		nest("select 1 as n", "select n from (@) t group by cube (n, n)"):                        "too large",
		nest("select 1", "select *, * from (@) t"):                                               "more than 2000 columns",
		nest("select 1", "with w as (@) select 1 from w, w as v"):                                "nested too deep",
		wide + "select 1 from " + many("w"):                                                      "too large",
		wide + "select 1 from w where 1 in (" + many("n") + ")":                                  "too large",
		"select 1 as n group by rollup (" + many("n") + ")":                                      "more than 64 grouping sets",
		"select 1 as n group by " + many("n"):                                                    "too large",
		"select 1 order by " + many("1"):                                                         "more than 2000 keys",
		"select " + strings.Repeat("~ ", 120_000) + "1":                                          "nested too deeply",
	} {
		if _, got := answer(t, statement); !strings.HasPrefix(got, "error: ") || !strings.Contains(got, want) {
			t.Errorf("%.100s\n got %.200s\nwant an error with %q", statement[max(len(statement)-100, 0):], got, want)
		}
	}
}
