package query

import (
	"strings"
	"testing"
)

// These are forms that users of PostgreSQL write. The answers are PostgreSQL's.

func checkAnswers(t *testing.T, cases [][2]string) {
	t.Helper()
	for _, c := range cases {
		if _, got := answer(t, c[0]); got != c[1] {
			t.Errorf("%s\n got %s\nwant %s", c[0], got, c[1])
		}
	}
}

func TestLateralSubqueries(t *testing.T) {
	t.Parallel()
	const from = " from generate_series(1, 3) n"
	checkAnswers(t, [][2]string{
		{"select sum(n * total)" + from + ", lateral (select count(*) as total from generate_series(1, 4)) u", "24"},
		{"select b" + from + ", lateral (select n * 2 as a) u, lateral (select a + n as b) v where a > 2 order by b", "6; 9"},
		{"select n, m" + from + ", lateral (select m from generate_series(1, n) m order by m desc limit 2) u order by 1, 2", "1 1; 2 1; 2 2; 3 2; 3 3"},
		{"select n, s" + from + " left join lateral (select 'a' as s where n > 1) u on n < 3 order by n", "1 NULL; 2 a; 3 NULL"},
		{"select u.*" + from + ", lateral (select null, -n, n / 2.0::float8, '', n * 1.25, n * interval '1 day') u where n = 1", "NULL -1 0.5  1.25 1 day"},
		{"select k, sum(v)" + from + ", lateral (values ('a', n), ('b', 2 * n)) u(k, v) group by k order by k", "a 6; b 12"},
		{"select (select max(column1) from (values (n), (2)) u)" + from, "2; 2; 3"},
	})
}

func TestSplittingIntoRows(t *testing.T) {
	t.Parallel()
	checkAnswers(t, [][2]string{
		{"select sum(unnest) from (select unnest(string_to_array('1, 2', ',')::int[])) t", "3"},
		{"select * from unnest(regexp_split_to_array('a  b', ' +')) with ordinality", "a 1; b 2"},
		{"select unnest(string_to_array('aé', null))", "a; é"},
		{"select count(*) from string_to_table(null, ',')", "0"},
	})
}

func TestFormatsOfNumbersAndYears(t *testing.T) {
	t.Parallel()
	formatted := func(format string) string {
		return "select string_agg(to_char(n, '" + format + "'), '|') || '|' from (values (0), (-0.004), (-0.5), (12.345), (1234.5), (99999)) t(n)"
	}
	checkAnswers(t, [][2]string{
		{formatted("9,999.99"), "      .00|      .00|     -.50|    12.35| 1,234.50| #,###.##|"},
		{formatted("FM9G999D99"), "0.|0.|-.5|12.35|1,234.5|#,###.##|"},
		{formatted("FM$9,990.00"), "$0.00|$0.00|$-0.50|$12.35|$1,234.50|$#,###.##|"},
		{formatted("000%"), " 000%| 000%|-001%| 012%| ###%| ###%|"},
		{"select to_char(7, 'FM00'), to_char(count(*), 'FM9')", "07 1"},
		{"select to_date('9/9/69', 'DD/MM/YY'), to_date('1/1/70', 'DD/MM/YY'), to_date('1969-01', 'YYYY-MM')", "2069-09-09 1970-01-01 1969-01-01"},
	})
}

func TestAnAliasAndAColumnThatDifferInCase(t *testing.T) {
	t.Parallel()
	const from = " from generate_series(1, 3) n"
	checkAnswers(t, [][2]string{
		{`select -n as "N"` + from + " order by n", "-1; -2; -3"},
		{`select n, -n as "N"` + from + ` order by "N"`, "3 -3; 2 -2; 1 -1"},
		{`select -n as "M"` + from + " order by m", "-3; -2; -1"},
		{`select n / 9 as "N", count(*)` + from + ` group by "N"`, "0 3"},
		{`select n / 9 as "N", count(*)` + from + " group by n", "0 1; 0 1; 0 1"},
	})
}

func TestAnInnerNameInAnotherCaseHidesNoOuterOne(t *testing.T) {
	t.Parallel()
	const from = " from (values (1)) t(a)"
	checkAnswers(t, [][2]string{
		{`select (select a from (select 2 as "A") u)` + from, "1"},
		{`select (select b from (select 2 as "B") u)` + from, "2"},
		{`select (select t.a from (select 2 as a) "T")` + from, "1"},
		{`select (select n as "A" from generate_series(2, 3) n order by a, n desc limit 1)` + from, "3"},
		{"select *" + from + ` natural join (select 2 as "A") u`, "1 2"},
	})
}

func TestPatternsHavePostgresMeaning(t *testing.T) {
	t.Parallel()
	checkAnswers(t, [][2]string{
		{`select 'a' similar to '\"a\"', '"a"' similar to '\"a\"', 'bc' similar to 'a|b\"c|d', 'a' similar to 'a\'`, "1 0 1 1"},
		{"select 'ª' ~ '[[:lower:]]', 'Ⅷ' ~ '[[:upper:]]', '本' ~ '[[:upper:]]', '本' ~ '(?i)[[:upper:]]', initcap('ⅰa İzmir')", "1 1 0 1 Ⅰa İzmir"},
		{"select 'aa' ~ '^a{02}$'", "1"},
	})
}

func TestFractionsInIntervals(t *testing.T) {
	t.Parallel()
	checkAnswers(t, [][2]string{
		{"select interval '1.5 days 01:00:00', interval '01:00:00 1.5 days'", "1 day 13:00:00 1 day 01:00:00"},
		{"select interval '1.5 us', interval '00:00:00.0000015', interval '1h0.5m'", "00:00:00.000001 00:00:00.000002 01:00:30"},
	})
}

func TestDigitsOfPowersAndAngles(t *testing.T) {
	t.Parallel()
	checkAnswers(t, [][2]string{
		{"select power(1.0000001::float8, 1e9)::numeric(60, 0) between 2.68810385820e43 and 2.68810385822e43", "1"},
		{"select (acos(0.9999999999::float8) * 1e5)::numeric(13, 12)", "1.414213620891"},
	})
}

func TestFractionsAndHalfDaysInFormats(t *testing.T) {
	t.Parallel()
	checkAnswers(t, [][2]string{
		{"select to_timestamp('1960 10:00:00.9', 'YYYY HH24:MI:SS')", "1960-01-01T10:00:00Z"},
		{"select to_timestamp('2026 12:00:00.012 AM', 'YYYY HH12:MI:SS.MS PM')", "2026-01-01T00:00:00.012Z"},
	})
}

func TestRefusedIdioms(t *testing.T) {
	t.Parallel()
	const from = " from generate_series(1, 3) n"
	for _, c := range [][2]string{
		{"select 1" + from + ", (select n) u", "no such column: n"},
		{"select 1" + from + " right join lateral (select n) u on true", "write LEFT JOIN"},
		{"select 1" + from + ", lateral (select n" + strings.Repeat(", n", 200) + ") u", "so many columns"},
		{"select 1" + from + ", lateral (select repeat('a', 999999) from generate_series(n, 99)) u", "limit of memory"},
		{"select unnest(lower('a'))", "string_to_table"},
		{`select 'a' similar to '\"\"\"'`, "only twice"},
		{"select 'ς' ~ '(?i)σ'", "more than two cases"},
		{"select 'ǅ' ~* 'ǆ'", "more than two cases"},
		{"select 'a' ~ '(?im)a'", "the syntax of Go"},
		{"select 'a' ~ 'a{256}'", "the syntax of Go"},
		{"select 'a' ~ '[a-c-e]'", "the syntax of Go"},
		{"select interval '1day2hours'", "write one such as"},
		{"select interval '9999999999:00'", "out of range"},
		{"select to_char(1, 'RN')", "write one such as"},
		{"select to_timestamp('2026 12', 'YYYY HH')", "write HH24"},
		{"select '{}'::jsonb #> '{null}'", "-> takes any key"},
		{"select substring('123', '1', '1')", "without quotes"},
		{"select count(distinct (n, n))" + from, "SELECT DISTINCT"},
		{"select 't'::text = true", "x::boolean"},
	} {
		if _, got := answer(t, c[0]); !strings.HasPrefix(got, "error: ") || !strings.Contains(got, c[1]) {
			t.Errorf("%.200s\n got %s\nwant an error with %q", c[0], got, c[1])
		}
	}
}

func TestEqualityInEachArmOfAnOrJoins(t *testing.T) {
	t.Parallel()
	const from = " from (values (1, null), (1, true), (null, true), (2, true)) t(n, b) where "
	checkAnswers(t, [][2]string{
		{"select count(*)" + from + "n = 1 and b or n = 1", "2"},
		{"select count(*)" + from + "n = 1 and b or b and n = 2 or b and n is null", "3"},
		// It divides by zero if the OR is evaluated for a pair that does not join.
		{`select count(*) from generate_series(1, 3) a, generate_series(1, 3) b
			where 1 / (a = b)::int = a and a = b or 2 / (a = b)::int = a and a = b`, "2"},
	})
}

func TestJoinOnAnExpressionComparesNotAllPairs(t *testing.T) {
	t.Parallel()
	// All pairs would outlast the test.
	const tables = "with t as (select n, n::text as name from generate_series(1, 20000) n) select count(*), count(b.n) from "
	checkAnswers(t, [][2]string{
		{tables + "t a left join t b on a.n = b.n + 1", "20000 19999"},
		{tables + "t a join t b on upper(a.name) = lower(b.name) and b.n > 10", "19990 19990"},
		{tables + "t a left join (select n, n * 1.0 as m from t) b on b.m * 2 = a.n and (a.n, a.name) = (b.n + b.n, (2 * b.n)::text)", "20000 10000"},
		{tables + "(select n::numeric from t) a left join t b using (n)", "20000 20000"},
		{"select * from (values (1), (2)) a(n) full join (values (null), (2), (3)) b(n) on a.n = coalesce(b.n, 1) order by 1", "1 NULL; 2 2; NULL 3"},
		{"select * from (values (1)) a(n) join (values ('x'), ('1')) b(s) on b.s ~ '^[0-9]' and a.n = b.s::int", "1 1"},
	})
}
