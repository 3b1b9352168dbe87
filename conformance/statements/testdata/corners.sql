-- Names
select case when a = 1 then 100 else b end from t order by b -- ordered
select (select -t.b as b) from t order by b -- ordered
select (select b from u where u.b = 4 - t.b / 10) from t order by b -- ordered
select (case when a = 1 then 100 else b end)::text from t order by b -- ordered
select greatest, nullif, "case", "exists", max, int4 from (select greatest(1, 2), nullif(1, 2), case when true then 1::int end, exists(select 1), (select max(b) from t), 1::int) x
select s from (select s collate "C" from t) x
select a as x, b as x from t group by x, b
select (select count(*) from jsonb_array_elements(t.j) j where jsonb_typeof(j) = 'array') from t
select j from t, jsonb_array_elements(t.j) j
select e, e.value from t, jsonb_array_elements(t.j) e
select (select a as b from u where b = 2) from t
select (select count(*) as a from (select 1) x group by a) from t
select -b as b from t order by b + 0 -- ordered
select -b as b from t order by (b) -- ordered
select b / 20 as b, count(*) from t group by b
select "A", a from (select 1 as "A", 2 as a) x
with t as (select a + 1 as a from t) select a from t
with x as (select 1 a) select (with x as (select a + 1 as a from x) select a from x), a from x
with x as (select 1 a) (with x as (select 2 a) select a from x) union all select a from x
select -b as "B" from t order by b -- ordered
select b, -b as "B" from t order by "B" -- ordered
select distinct on (a) a / 9 as "A" from t
select a / 9 as "A", count(*) from t group by "A"
select a / 9 as "A", count(*) from t group by a
select "A" / 9 as a, count(*) from (select a as "A" from t) x group by a
select (select a from (select 9 as "A") x) from t
select (select "A" from (select 9 as a) x) from (select 1 as "A") y
select (select (select a from (select 8 as "A") y) from (select 9 as "A") x) from t
select a, x from t, lateral (select a as x from (values (9)) v("A")) y
select a in (select a from (select b as "A" from u) x) from t
select (select b as "A" from u order by a, b desc limit 1) from t
select (select count(*) from (select 1 as "A" from u group by a, b) x) from t
select (select b as "A" from u group by a) from t
select (select t.a from u "T" where "T".b = 1) from t
select x.*, "X".a from (select 1 as a) x, (select 2 as a) "X"
select * from (select 1 as "A") x natural join (select 2 as a) y
select * from (select 1 as "A", 2 as a) x natural join (select 2 as a) y
-- Joins
select t.b, u.b from t join u on t.a = (select u.a)
select t.b, u.b from t left join u on (select t.a + 1) = u.a + (select 1)
select t.b, u.b from t left join u on t.b = u.b * 10 + t.a - t.a
select a, w.b from t join u using (a) left join u w on a = w.b + 1
select a, (select count(*) from u x join u y on x.b = y.b + t.a) from t group by a
select t.b, u.b from t cross join generate_series(1, 2) g left join u on g = u.b - 1
select * from (select a, b from t) x join (select a, s from u) y using (a) full join (select a, n from u) w using (a)
select x.*, y.*, a from (select a, b from t) x full join (select a, s from u) y using (a) right join (select a, n from u) w using (a)
select * from (select a, b from t) x left join ((select a, s from u) y full join (select a, n from t) w using (a)) using (a)
select * from ((select a, b from t) x full join (select a, s from u) y using (a)) w(p, q)
select * from (select n, b from t) x natural full join (select a as n, s from u) y
select * from (select a from t) x natural full join (select s from u) y
select * from (select 1 v) v, (select a from t) x right join (select a from u) y using (a)
select * from generate_series(1, 3) x full join generate_series(2, 5) y on x = y
select * from generate_series(1, 3) x right join generate_series(2, 5) with ordinality y on x = y.y
select * from generate_series(1, 3) x left join generate_series(2, 5) y on x = y and y > 2
select * from generate_series(1, 3) x left join (generate_series(2, 5) y join generate_series(3, 4) w on y = w) on x = y
select * from generate_series(1, 2) v, generate_series(1, 3) x right join generate_series(2, 5) y on x = y
select t.b, u.b, g from t full join u using (a), generate_series(1, a) g
select t.b, u.b, g from t left join generate_series(1, a) g on true right join u on u.a = g
select t.b, u.b, g from t cross join generate_series(1, a) g full join u on u.a = g
select t.b, g from t left join generate_series(1, a) g on g > 1 where g is null or g = 2
select g from generate_series(1, 5) g where g = 1 or g = 3 or g in (4, 9)
select x.b, y.k from t x left join (select a, 1 as k, coalesce(s, '') from u) y using (a)
select x.b, y.k from t x left join (select 2 as a, 'k' as k) y using (a)
select t.b, (select count(*) from u full join (select t.a) x using (a)) from t
select t.b, (select count(*) from u join (u v join u w on v.a = t.a) on u.b = v.b) from t
select t.b, u.b from t join u using (n)
select t.b, u.b from t join u using (s)
select t.b, u.b from t full join u using (z)
-- Groups
select 'all' as x, count(*) from t group by rollup (1)
select 7 as x, a, count(*) from t group by grouping sets ((x), (a))
select 'all' as x, count(*) from t where false group by 1
select a, count(*) from t where false group by rollup (a)
select count(*) from t group by grouping sets ((), ())
select 1 from t group by ()
select 1 from t having true
select 1 from t order by count(*)
select a, sum(a), a + 1 from t group by rollup (a) having a is null
select a, b, grouping(a, b) from t group by cube ((a, b), a) order by grouping(a), 1, 2
select a, (select count(*) from u where u.a = t.a) from t group by rollup (a)
select (select sum(t.b + (u.z + u.z)) from u) from t
select (select sum(t.b + u.b) from u) from t
select (select count(*) from u group by t.a) from t
select a, (select sum(t.a * u.b) from u) from t group by a
select a from t group by a having max(b) > (select 10 * max(b) from u where u.a = t.a)
select count(*) > all (select b from u), sum(b) in (select 100) from t
select percentile_disc(b / 100.0) within group (order by b) from t
select p, percentile_disc(p) within group (order by b) from t, (values (0.25), (1)) v(p) group by p
select string_agg(distinct s, ',' order by b) from t
select string_agg(distinct s, ',' order by s desc), count(distinct n), sum(distinct n)::float8 from t
select string_agg(s, b::text order by b) from t
select string_agg(b::text, ',') from (select b from t order by b desc) x
select a, string_agg(b::text, ',') from (select a, b from t order by b desc) x group by a
select a, string_agg(b::text, ',') from (select a, b from t order by b) x group by a order by a desc
with x as (select b from t order by b desc) select jsonb_agg(b), (select jsonb_agg(b) from x) from x
select b, row_number() over () from (select b from t order by b desc) x
select b, row_number() over () from (select b from t order by b desc) x order by b
select b, lag(b) over () from (select b from t order by b desc) x where b > 10
select b from (select b from t order by b desc) x limit 2 -- ordered
select (select b from (select b from t order by b desc) x limit 1)
(select b from t order by b desc) union all (select b from u order by b desc) -- ordered
select distinct on (a) b from (select a, b from t order by a, b desc) x
select distinct on (a) a, b from t order by b
select distinct on (a, s) a, s from t order by a
-- Chance
select count(*) from (select random() r from generate_series(1, 200)) x where r <> r
select max(r) < 0.5 from (select random() r from generate_series(1, 200)) x where r < 0.5
select bool_and(r <= next) from (select r, lead(r) over () as next from (select random() r from generate_series(1, 200) order by 1) x) y
with x as (select g, random() r from generate_series(1, 50) g) select count(*) from x join x y using (r)
with x as (select random() r from t) select count(distinct r) from x, generate_series(1, 5)
select count(*) from (select random() r from t union all select random() from u) x where r <> r
select count(*) from (values (random()), (random())) x(r) where r <> r
select count(*) from (select floor(random() * 2) k from generate_series(1, 200) group by 1) x where k = k
select count(*) from (select floor(random() * 2) k, count(*) from generate_series(1, 200) group by 1) x
select count(distinct k) = count(*) from (select floor(random() * 9) k, count(*) from generate_series(1, 200) group by 1) x
select count(*) from (select floor(random() * 2) k from generate_series(1, 200) group by 1 having floor(random() * 2) >= 0) x
select count(*) from (select distinct floor(random() * 2) k from generate_series(1, 200)) x where k = 1
with recursive r(n, x) as (select 1, random() union all select n + 1, random() from r where n < 9) select count(*) from r join r q using (x)
select b, (with x as (select t.b + floor(random()) v) select sum(x.v + y.v) from x, x y) from t
select count(*) from (select b from t order by random() limit 2) x
-- Subqueries
select exists (select distinct a from t offset 3), exists (select distinct a from t offset 2), exists (select 1 from t limit 0), exists (select from t offset 4)
select b from u where exists (select 1 from t where t.a = u.a offset 1)
select b from u where exists (select 1 from t where t.a = u.a) order by b limit 2 offset 1
select b from u where exists (select 1 from t where t.b > u.b) or a = 3
select count(*) from u where exists (select 1 from t where t.b > u.b)
select exists (select count(*) from t where false), exists (select 1 from t having false)
select exists (select a from t except select a from t), exists (select a from t union select a from u offset 4)
select b, (with x as (select t.b as v) select sum(x.v + y.v) from x, x y) from t
select b, (with x as (select u.b + t.b as v from u) select (select max(v) from x) + (select min(v) from x)) from t
select b, (with x as (select t.b as v) select (select v from x)) from t
select b, (with x as (select t.b as v) select count(*) from u where u.b * 10 in (select v from x)) from t
select b, (select sum(v) from (values (t.b), (t.a), (1)) x(v)) from t
select b, (select sum(v) from (select t.b v union select t.a) x) from t
select b, (select count(*) from u join (select u.a from u where u.b * 10 <= t.b) x using (a)) from t
select b, (select max(g) from generate_series(1, t.b) g) from t
select b, (select u.b from u order by abs(u.b * 10 - t.b), 1 limit 1) from t
select b, (select max(r) from (select rank() over (order by u.b * t.a) r from u) x) from t
select b, (select sum(t.b) over () from u limit 1) from t
select b, rank() over (order by b) > any (select a from u) from t -- refused
select b, rank() over (order by b) in (select a from u) from t
select b, (a, n) in (select a, n from u), (n, s) not in (select n, s from u), (s, n) in (('y', -2.0), ('x', 1.500)) from t
select b from t where (n, s) in (select n, s from u union select 1.5, 'x')
select b, (n, s) < (1.5, 'y'), (s, n) >= ('y', 0), (a, n) is distinct from (2, 1.5), (a, n) <> all (select a, n from u) from t
select b from t where (s, n) = ('y', -2.00) or (n, s) > (1.5, 'y')
select row(null) is distinct from null -- refused
select (select a from t)
-- Recursion
with recursive x as (select a from u), u as (select 9 as a) select a from x -- refused
with recursive t as (select a from t) select a from t
with recursive t(a) as (select 1::int8 union all select a + 1 from t where a < 3 order by 1) select a from t
with recursive r(n) as (select 1 union select n % 3 + 1 from r) select n from r
with recursive r(n) as (select 1.0 union select n * 1.0 from r) select n::text from r
with recursive r(n) as (select 1 union all select n + 1 from r) select n from r limit 3
with recursive r(n) as (select 1 union select 1 union all select n + 1 from r where n < 3) select r.n, q.n from r, r q
with recursive r(n) as (values (1), (1) union all select distinct n + 1 from r where n < 3) select n from r -- refused
with recursive r(n) as (select 1 union all select n + 1 from (select n from r) x where n < 3) select n from r -- refused
with recursive r(n) as (select 1::int8 union select u.a from u left join r on u.a = r.n + 1) select n from r
with recursive r(n) as (select 1::int8 union select u.a from r left join u on u.a = r.n + 1) select n from r
with recursive r(n, k) as (values (1, 1::int8), (1, 2) union all select n + 1, row_number() over () from r where n < 2) select * from r -- refused
with recursive r(n) as (select 1 union all select generate_series(n + 1, 3) from r) select n from r
with recursive r(s) as (select 'a' union all select s || 'b' from r where length(s) < 3) select s from r
with recursive r(n) as (select 1 union all select 2.5) select n from r
select b, (with recursive r(n) as (select t.b union all select n - 10 from r where n > 0) select count(*) from r) from t
-- Windows
select b, count(*) over (order by date '2026-01-01' + b::int range time '01:00' preceding) from t -- refused
select b, sum(b) over (w rows between 2 preceding and 3 preceding), sum(b) over (w rows between 1 following and 1 following) from t window w as (order by b)
select b, string_agg(s, ',') over (order by b rows between 1 preceding and 1 following exclude current row) from t
select b, sum(n) filter (where b > 10) over (order by b rows 1 preceding), jsonb_agg(a) over (order by b rows 1 preceding) from t
select b, sum(b) over (order by a desc nulls last range between 1 preceding and 0 following), lead(b, 0) over (), rank() over (order by 1) from t
select * from (select b, a, rank() over (partition by n order by b) r from t) x where r = 1 and b > 20
select * from (select n, count(*) from t group by n) x where n = 1.500
select * from (select s from t except select s from u) x where s = 'y '
select count(*) over w from t window w as (), w as (order by b)
-- Types and literals
select date '2026-01-02' between '2026-01-02 10:00' and timestamp '2026-02-01'
select case date '2026-01-02' when '2026-01-02 10:00' then 1 when timestamp '2026-02-01' then 2 end
select 0.1::real = any (array[0.1, 0.2]), 0.1::real in (0.1, 0.2), 0.1::real between '0.1' and '0.1', 0.1::real between 0 and '0.1'
select 1 !+ 2
select lower('É' collate "C"), 'É' collate "C" ilike 'é' -- refused
select -2147483648, 2147483648, -9223372036854775808, 9223372036854775808, 1e3::text, .5, 5., (-0.0)::text, 1.e-2::text
select E'a\tb\u00e9\x41\101', U&'d\0061t', U&'d!0061t' uescape '!', $$a'b$$
select $x$ -- $x$, 2
select E'\xff'
select E'\000'
select 1 as U&"\0061" order by a
select '2026-01-01 00:00:00.0000005'::timestamp, '2026-01-01 00:00:00.0000015'::timestamp, '2026-01-01 00:00:00.0000025'::timestamp
select '23:59:59.9999999'::time, '10:00+02'::time, '2026-01-01 23:59:59.9999999'::date, '2026-01-01 23:00-05'::date
select ' 1 '::int, '+1'::int, ' t'::bool, '1e2'::numeric, 'inf'::float8, '1e-320'::float8, 1::float(10)
select 'abc'::varchar(2), 12.345::numeric(4, 1), 1e15::float8::text, 123456789012345::float8::text, 1234567::real::text
select '"\ud800"'::jsonb
select '"\\u0000"'::jsonb
select '{"a":1, "a":2}'::json::text, '{"a":1, "a":2}'::json::jsonb::text, ' 1.0 '::jsonb = '1', '1e2'::jsonb::text
select '{"b":1,  "a":2}'::jsonb::json::text, '{"b":1,  "a":2}'::json ->> 'a', ('{"b": [1,  2]}'::json -> 'b')::text
select interval '1.5 months', interval '1 day ago', interval 'P1Y2M', interval '90', interval '1.5 weeks', interval '-1:30', interval '1 m'
select interval '01:00:00 1.5 days', interval '1.5 days 01:00:00', interval '1 hour 1.5 days', interval '1.5 us', interval '1h30m', interval '1000000000000.000001 s'
select interval 'P1.5Y1.5M1.5W1.5DT1.5H', interval 'PT-0.0000015S', interval 'P1DT'
select interval 'p1d'
select interval 'P1D ago'
select interval '9999999999:00'
select power(100.0, 0.5)::text, power(1000000.0, 0.5)::text, power(1.0000001::float8, 1e9), power(2::float8, -1074), acos(0.9999999999::float8)
select interval '-1 day 2 hours', interval '1 day -02:00', interval '0.5 years', interval '1 ms', interval '100:00'
select z + 1, z || 'a', -z, z = 1, coalesce(z, 1), greatest(z, 1), z in (1, 2), case z when 1 then 2 end, nullif(z, 1), z::text from t
select sum(z), avg(z), min(z), count(z), count(distinct z), jsonb_agg(z), stddev(z), mode() within group (order by z) from t
select z, count(*), lag(z, 1, 5) over () from t group by z order by z
select z from t union select b from u
select concat(null, z, true, 1.50), to_jsonb(z), jsonb_build_object('a', z, 'b', null), jsonb_build_array(z + z) from t
select 1 limit null offset null
select make_interval(1, days => 2), make_interval()
select make_interval(days => 1, days => 2)
select 16777217 in (16777216::real, 2), 0.1 in (r, r + r), '0.1' in (r, r) from (select 0.1::real r) x
select b, s = case when n > 0 then 'y' end, s between 'a' and case when n > 0 then 'y' end, case s when case when n > 0 then 'y' end then 1 end from t
select b, (s, a) = (case when n > 0 then 'y' end, 2), s is distinct from case when n > 0 then 'y' end, nullif((select s), case when n > 0 then 'y' end) from t
select b from t where s < case when b * interval '1 hour' < interval '1 day' then 'yy' end
select '{"null":1}'::jsonb #> '{null}' -- refused
select '{"":1}'::jsonb #> '{,}'
select substring('12345', '2', '2') -- refused
select count(distinct (a, b)) from t -- refused
-- Patterns
select ']' ~ '[]]', '[' ~ '[[]', 'a' ~ '[^]]', '-' ~ '[a\-z]', '.' ~ '[.]', '\' ~ '[\\]', 'a{,2}' ~ '^a{,2}$', 'a' ~ '[[a]', 'w' ~ '[[]\w'
select E'a\n' ~ 'a$', E'a\nb' ~ '^b', E'\n' ~ '.', E'\n' ~ '[^a]', 'é' ~ '\w', '٣' ~ '\d', '٣' ~ '\w', 'É' ~* 'é', 'a' ~* '[[:upper:]]', 'A' ~ '(?i)a'
select 'a%' like 'a\%', 'a\' like 'a\' escape '', 'a_' like 'a#_' escape '#', 'a' like 'a' escape null, '' like '', 'a%' like 'a%%' escape '%'
select 'ab' similar to 'a|ab', 'a.' similar to 'a.', '1' similar to '\d', '%' similar to '[%]', 'a' similar to '[[:alpha:]%]', '_' similar to '[[:digit:]_]', 'a' not similar to 'a{2}'
select regexp_replace('abc', 'b', '\0\\\&\2$1\x'), regexp_replace('abc', '', '-', 'g'), regexp_replace('aaa', '^a', '', 'g'), regexp_replace('ab', '(x)?b', '[\1]')
select 'a' like any (array['a%', null]), 'b' not like all (array['a%', null]), 'a' ilike any (array['A'])
select substring('abc123' from '.*(\d+)'), substring('abc123' from '.*?(\d+?)'), substring('https://a.b/c' from '^(http|https)://'), substring('a.b.c' from '(\w+(\.\w+)*)')
select regexp_replace('abcd', '(a|ab)(c|bcd)(d*)', '\1-\2-\3') -- refused
select substring('ab' from '(?:(a)|b)*') -- refused
select regexp_replace('abab', '(a|ab|b)*', 'x'), regexp_replace('get put', '(get|put)', '<\1>', 'g'), regexp_replace('x', '(a|b)', '\1')
select 'हिंदी' ~ '^\w+$', 'ภาษา' ~ '^[[:alpha:]]+$', '1' ~ '[[:alpha:]]', '²' ~ '\w', '-' ~ '\w', '😀' ~ '\w'
select x, regexp_split_to_table(x, p) from (values ('a,b,', ','), ('', ','), ('abc', ''), (' a b', '\s*'), (',a', ',')) v(x, p)
select '"\ud83d\ude00 \u00e9 \u0001 \u0d00 \ue000"'::jsonb ->> 0, '"\u0000"'::json::text
select '"\u0000"'::jsonb
select '"\ude00"'::jsonb
select 'a' similar to '\"a\"', '"a"' similar to '\"a\"', 'bc' similar to 'a|b\"c|d', '"' similar to '[\"]', 'a' similar to 'a\', '[x' similar to '[[]%'
select 'a' similar to '\"a\"\"'
select 'ª' ~ '[[:lower:]]', 'ǅ' ~ '[[:lower:]]', 'Ⅷ' ~ '[[:upper:]]', '本' ~* '[[:lower:]]', '本' ~ '(?i)[[:upper:]]', '本' ~ '[[:upper:]]', 'ß' ~* 'ß', 'ΐ' ~* 'ΐ'
select 'aa' ~ '^a{02}$', regexp_replace('aA', '(?i)a', 'x', 'g')
select 'ς' ~ '(?i)σ' -- refused
select 'ǅ' ~* 'ǆ' -- refused
select 'ﬅ' ~* 'ﬆ' -- refused
select E'\n' ~ '(?im).' -- refused
-- Formats
select to_char(timestamp '2026-01-05 00:07:09.123456', 'FMDay, FMDD Mon YYYY HH12:MI:SS.MS AM "at Q" Q IW IYYY DDD D ID US'), to_char(date '2026-01-05', 'Month|MONTH|mon|Dy|DY|yy|FMMM|WW|W')
select to_char(timestamptz '2026-01-05 10:00Z', 'YYYY-MM-DD"T"HH24:MI:SSOF TZ'), to_char(timestamp '2026-01-05', 'TZ'), to_char(date '2026-01-05', '')
select to_date('2026-02-30', 'YYYY-MM-DD')
select to_timestamp('2026-01-05T10:00', 'YYYY-MM-DD"T"HH24:MI')
select to_timestamp('2026-01-05 10:00:00.9', 'YYYY-MM-DD HH24:MI:SS'), to_timestamp('1960-01-05 10:00:00,5', 'YYYY-MM-DD HH24:MI:SS')
select to_timestamp('2026-01-05 10:00:00.012', 'YYYY-MM-DD HH24:MI:SS.MS'), to_timestamp('2026-01-05T10:00:00.000123Z', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')
select to_timestamp('2026-01-05 10:00:00.1230', 'YYYY-MM-DD HH24:MI:SS.MS')
select to_timestamp('1/5/2026 3:04 PM', 'MM/DD/YYYY HH12:MI AM'), to_timestamp('1/5/2026 12:04 AM', 'MM/DD/YYYY HH:MI PM')
select to_timestamp('2026-01-05 12:04', 'YYYY-MM-DD HH:MI') -- refused
select to_date('5 2026 7', 'DD YYYY "%m"') -- refused
-- Odd statements
select -- refused
select from t -- refused
select (select)
select 1 in (select)
select *
select count(t.*) from t -- refused
select t from t -- refused
select (t).a from t -- refused
select json_agg()
select jsonb_agg(*) from t
select jsonb_agg(a, b) from t
select count(distinct a, b) from t
select sum(*) over () from t
select count() from t
select mode() within group (order by a, b) from t
select count(*) within group (order by a) from t
select percentile_cont(null) within group (order by a) from t -- refused
select percentile_cont(2) within group (order by a) from t
select percentile_cont(0.5) within group (order by z) from t
select concat()
select concat_ws(',')
select jsonb_build_object('a')
select jsonb_build_object(null, 1)
select jsonb_build_array(), jsonb_build_object()
select to_jsonb()
select -> 'a'
select || 'a'
select lower(variadic 'a') -- refused
select string_agg(variadic s, ',') from t
select lag(variadic a) over () from t
select * from lower('a') -- refused
select * from count(*)
select * from sum(1)
select * from generate_series(1, count(*))
select * from generate_series(1, generate_series(1, 2))
select generate_series(1, generate_series(1, 2)) -- refused
select generate_series(1, 2) over ()
select case when false then generate_series(1, 2) end
select coalesce(1, generate_series(1, 2))
select generate_series(1, 3) g order by g desc limit 2
select distinct generate_series(1, 3) / 2
select generate_series(1, 2) g from t order by b, g limit 3
select distinct on (a) a, generate_series(1, 2) from t order by a -- refused
select grouping(a) from t
select grouping(1) from t group by a
select sum(grouping(a)) from t group by a
select (select grouping(a)) from t group by a -- refused
select 1 from t group by count(*)
select count(*) c from t group by c
select rank() over () r from t group by r
select sum(sum(a)) from t
select sum(rank() over ()) from t
select sum(a) over (rows a preceding) from t
select sum(a) over (rows null preceding) from t
select sum(a) over (order by now() range '-1 day' preceding) from t
select ntile(0) over () from t
select 1 from t limit a
select 1 limit -1
values (1), (1, 2)
values (default)
values (1, 'a'), (2.5, null) order by 1 desc limit 1
values (2), (1) union values (1.0) order by column1 -- ordered
select count(*) from (values (1), (1), (2)) v
select 1 from t join u using (a, a)
select 1 from t join u using (nothing)
select 1 from t join u on count(*) > 0
select 1 from t, u join u v on t.a = v.a
select 1 from t, (select t.a) x
select t.a from t x
select t.a from (t join u using (b)) x
select 1::numeric(0), 1::numeric(1001)
select 1::int(3)
select 1::setof int
select 'a'::text similar to 'a' escape '#' -- refused
select (1, 2) like any (array['a'])
select (1, 2) = (1, 2, 3)
select (1, (2, 3)) = (1, (2, 3)) -- refused
select a, b from t group by a order by b
select b from t group by a::text
select a from t group by a::numeric
select a::int8, a from (select a::int from t) x group by rollup (a, a::int8) -- refused
select a as b, b from t order by b
select a, a from t order by a
select a as x, a as x from t group by x -- refused
select a as b, count(*) from t group by a having b > 1
select 1 where 'a'
select 1 where null
select 1 where 1
-- What SQLite may rearrange
select count(distinct g) between 850 and 990, count(distinct b) from t, generate_series(1, 1000) g where random() < 0.5 -- refused
select count(distinct g) between 850 and 990, count(distinct b) from (select b, g from t, generate_series(1, 1000) g) x where random() < 0.5
select count(*) from t join u using (a) where t.b in (select b from t order by random() limit 4)
select count(*) between 20 and 180 from generate_series(1, 200) g where (select random() < 0.5 where g > 0)
select count(distinct r) from (select (select random() + 0 * t.b) r from t) x
select count(*) from (select random() r, rank() over (order by g) from generate_series(1, 99) g) x where r <> r
select count(*) from (select max(random()) r from generate_series(1, 99) g group by g) x where r <> r
select count(distinct r) from (select random() r from generate_series(1, 9)) x, generate_series(1, 5)
select count(distinct r) from generate_series(1, 5), (select random() r from generate_series(1, 9)) x
select count(distinct g) > 1 from t, generate_series(1, 2 + (random() * 0)::int) g
select b, (select string_agg(v::text, ',') from (select u.b * t.b v from u order by 1 desc) x) from t
select b, (select count(*) from (select distinct u.a from u where u.b * 10 < t.b) x, (select 1 union all select t.a) y) from t
select b, (select count(*) from u left join (select t.b / 10 as b, 1 k) x using (b) where k is null) from t
select b, (select sum(c) from (select count(*) c from u where u.b * 10 <= t.b group by rollup (a)) x) from t
select b, (select max(x) from (select u.b from u intersect all select t.b / 10) v(x)) from t
select b, t.b / 10 in (values (t.a), (3), (4)), t.b / 10 in (select g from generate_series(t.a, 3) g) from t
select b, (select (select (select t.b + u.b)) from u order by u.b limit 1) from t
with x as (select a, b from t) select x.b, (select count(*) from x y where y.b < x.b), (select max(b) from x) from x where a = 2
with x as (select a, b from t) select * from x where a = 1 union all select * from x where a = 2 union all select * from x
with x as (select a, count(*) c from t group by a) select * from x join x y on x.a = 1 and y.a = 2
select * from (select a, count(*) c from t group by a) x, (select a, count(*) c from t group by a) y where x.a = 1 and y.c = 2
select * from (select a, count(*) c from t group by rollup (a)) x where a is null
select * from (select a, count(*) c from t group by rollup (a)) x where a = 2 or c = 4
select * from (select count(*) c from t) x where false
select * from (select count(*) c, 1 k from t) x where k = 2
select * from (select 1 k, count(*) from t group by 1) x where k = 1
select count(*) from t having 1 = 2
select * from (select distinct on (a) a, b from t order by a, b) x where b = 20
select * from (select a, b from t order by b limit 2) x where b > 10 order by a limit 1 offset 0
select * from (select b from t order by b offset 1) x order by b desc limit 2 offset 1 -- ordered
select * from (select b from t order by b limit 3 offset 1) x limit 1 offset 1
select count(*), max(b) from (select b from t order by b limit 2) x
select * from (select b from t union all select b from u) x order by b limit 3 offset 2 -- ordered
select count(*) from (select b from t union all select b from u limit 3 offset 5) x
select count(*) from (select g from generate_series(1, 9) g limit 3 offset 7) x
select min(n)::float8, max(n)::float8, min(s), max(j::text) from t
select min(b), max(b) filter (where a = 2), min(b) filter (where false) from t
select 1 from t where n = 1.5 and n::text = '1.50'
select 1 from t where s = 'y' and n = -2 and length(s) = 1
select t.b, u.b from t, u where t.n = u.n and u.n = 1.5 and t.n::text <> u.n::text
select count(*) from t join u on t.j = u.j or t.n = u.n or t.s = u.s
select count(*) from (values (interval '1 day'), (interval '24 hours')) x(i) join (values (interval '1440 min'), (interval '2 days')) y(i) using (i), t
select count(*) from (select g::numeric(9, 1) n from generate_series(1, 3000) g) x join (select g::numeric(9, 3) n from generate_series(1, 3000) g limit 9999) y using (n)
select count(*) from (select g * interval '1 day' n from generate_series(1, 300) g limit 999) x join (select g * interval '24 hours' n from generate_series(1, 300) g limit 999) y using (n)
select count(*) from generate_series(1, 3000) g where g::numeric(9, 1) in (select h::numeric(9, 3) from generate_series(1, 3000) h)
select count(*) from generate_series(1, 300) g where g * interval '1 day' in (select h * interval '24 hours' from generate_series(1, 300) h)
select count(*) from generate_series(1, 300) g where (g || '.0')::jsonb in (select to_jsonb(h) from generate_series(1, 300) h)
select b from t where n in (1.500, 7, 8, 9) and (n = 1.5000 or n = 3.0)
select b from t where n = 1.500 or n = -2.0 or n = 9
select b from t where j = '[1,  2]' or j = '[3.0]'
select b from t where nullif(n, 1.500) is null and case n when 1.5000 then true end
select (n > 0) = (s = 'x'), (n::text || ' ') = n::text, case when n > 0 then s end = 'y', coalesce(s, n::text) in ('y') from t
select count(distinct case when n > 0 or true then s end), max(case when n > 0 or true then s || '' end) from t
select n::text from (select n from t union select n from u) x where n > 2
select count(*) from (select s from t union select s from u order by 1 limit 9) x
select count(*) from (select n::text as s from t where n > 0 union all select s from t) x group by s order by 1 -- ordered
select b, count(*) over (order by n), count(*) over (partition by s), count(*) over (order by n::text), dense_rank() over (order by j) from t
select b, min(n::float8) over (order by b rows 1 preceding), max(s) over (order by b rows between 1 preceding and 1 following), max(n) over (order by b rows 1 preceding) from t
select b, sum(b) over (order by b range between 9223372036854775807 preceding and 9223372036854775807 following) from t
select x, count(*) over (order by x range between '1 day' preceding and '1 day' following) from (values ('infinity'::timestamp), ('-infinity'), ('2026-01-01'), ('infinity'), (null)) v(x)
select b, sum(b) over (order by b rows between 2 following and 1 following), first_value(b) over (order by b rows between 1 preceding and 2 preceding) from t
select b, lag(a, 1, b) over (order by b), nth_value(a, 2) over (order by b rows between unbounded preceding and unbounded following exclude current row) from t
select b, lead(b) over (order by b rows current row), rank() over (order by a rows current row exclude group), ntile(3) over (order by b) from t
select b, sum(b) over (order by b rows between unbounded preceding and 1 preceding), avg(n) over (order by b rows between 1 following and unbounded following) from t
select b, sum(b) over (order by a groups between 2 following and 3 following), sum(a) over (order by a range between 2 preceding and 1 preceding), sum(a) over (order by a range between 1 preceding and 2 preceding) from t
select b, sum(b) over (order by a range between 2 following and 1 following), sum(b) over (order by a desc range between 1 following and 3 following) from t
select b, sum(b) filter (where a = 2) over (order by b rows between 1 following and 2 following), median from t, (select 1 median) m
select 1 as "offset", 2 as regexp, 3 as decimal
select b from t order by b limit all offset 3
select a offset from t offset 4
select 'a' 'b'
select 5 - -1, 5- - 1, 2 ^ -1, -2 ^ 2, 5%-3, 1<-1, - 2147483648::int8
select 1 from t right join generate_series(1, t.a) g on true
select substring('ab' from '(a?(ab)?)b?') -- refused
select substring('ab' from '(a?(ab|c?))b?') -- refused
select substring('ab' from 'a?(?:ab)?(b?)') -- refused
select substring('ab' from '(?:a?(ab)?)b?') -- refused
select regexp_replace('x ab', '(x?)(a?(ab)?)b?', '<\2>', 'g') -- refused
select substring('abxyzx' from '^(?:ab)??(?:abxyz)??x') -- refused
select substring('abc' from '^((?:a)??(?:ab)??)b??c') -- refused
select substring('aabb' from 'a{2,2}b*?') -- refused
select substring('aabb' from 'a{2,2}?b*') -- refused
select substring('aabb' from 'a{2}b*?'), substring('aabb' from 'a{2,2}b*'), regexp_replace('k=v=w;', '(.*?)=(.+?);', '\2 \1')
select substring('a' from '(a?(ab)?)b?'), substring('a.é.c' from '^(?:.*\.)?([^.]+\.[^.]+)$'), substring('www.com' from '(?:www\.)?([^/]+)\.com'), substring('foobar' from '(foo|foobar)bar')
select regexp_replace('http://www.a.b/c', '^https?://(?:www\.)?([^/]+)/.*$', '\1'), substring('1.5 kg' from '(\d+(\.\d+)?)\s*(kg|g)'), substring('(:a' from '\(?:[(?:]?(A|a)'), regexp_replace('AB c', '(ab)?(x(yz)?w)? (c)', '\4\1', 'i')
select to_char(v, '9,099'), to_char(v, 'FM9.09'), to_char(v, '99.90'), to_char(v, '0G999D9 %'), to_char(v, 'FM$9,990.0 '), to_char(v, 'FM0.999'), to_char(v, '9'), to_char(v, 'FM90.99') from (values (0), (0.004), (-0.04), (0.5), (-9.996), (12), (100), (-123456.7)) x(v)
select to_char(b, '99.99'), to_char(-b, 'FM999.99'), to_char(b, 'FM9.9'), to_char(0, 'FM9.9'), to_char(0, '9.9'), to_char(a::int2, '00') from t
select to_char(0.1::float8, '0.99999999999999999999'), to_char(2.5::float8, '9') -- refused
select b from t where (a = 2 and b not between 15 and 25) or (a = 2 and n not in (1.5, 7)) or (a = 2)
select b from t where (a = 2 and b > 10 or a = 2 and s = 'y') and (b not between symmetric 35 and 15 or a is null)
select t.b, u.b from t left join u on (t.a = u.a and t.b = 10) or (t.a = u.a and u.s = 'x') or (t.a = u.a and t.z is distinct from null)
select t.b, u.b from t full join u on (t.a = u.a and t.b = 10) or (t.a = u.a and t.n = u.n)
select count(distinct x.n), max(x.n), count(*) filter (where x.n = 1.500) from t, lateral (select t.n) x
select t.b, x.n from t, lateral (select t.n * 10 as n) x order by x.n, t.b -- ordered
select t.b, x.c, u.b from t cross join lateral (select t.a + 1 as c) x right join u on u.a = x.c
select t.b, x.c, u.b from t left join lateral (select t.a + 1 as c where t.b > 10) x on true full join u on u.a = x.c
select t.b, x.c, y.d from t left join lateral (select count(*) c from u where u.a = t.a) x on x.c > 0 left join lateral (select x.c as d union select t.a) y on true
select t.b, x.* from t, lateral (select u.b, row_number() over (order by u.b desc) from u where u.b >= t.a order by u.b limit 1 offset 1) x
select t.b, (select sum(c) from u, lateral (select u.b + t.b as c) x) from t
select a, sum(c) from t, lateral (select t.b as c from u) x where c in (10, 20) and x.c = t.b group by a
select t.b, u.b from t left join lateral (select * from u where u.a = t.a) u using (s)
select unnest(string_to_array(x, ',')) from (values (''), (null), ('a,,b')) v(x)
select unnest(string_to_array('1, 2', ',')::int[]) + 1
select * from unnest(regexp_split_to_array('', ',')) with ordinality
select substring('a' from repeat('(ab)?', 40)) -- refused
