package statements

import "strings"

// The grammar is lists of templates, with these placeholders:
//
//	«int»   an expression of that kind. T is the template's own kind, and U a random one that is the same throughout the template.
//	«=num»  one whose equal values are identical, unlike 1.5 and 1.50, so that it does not matter which of them is chosen
//	«'int»  a quoted literal of unknown type
//	«*int»  an aggregate
//	«^int»  any of those in the scope of a subquery, whose FROM and WHERE are «from»
//	«#zone» one of the words of that name
//	«order» a total order of the scope's rows
//	«1»     the text of the template's first placeholder again
//
// It leaves out what PostgreSQL 15 and 18 answer differently.

func list(templates string) (all []string) {
	for line := range strings.Lines(strings.TrimSpace(templates)) {
		all = append(all, split(strings.TrimSpace(line))...)
	}
	return all
}

var words = map[string][]string{
	"cmp":    list(`= ¦ = ¦ <> ¦ != ¦ < ¦ <= ¦ > ¦ >=`),
	"add":    list(`+ ¦ -`),
	"arith":  list(`+ ¦ - ¦ *`),
	"not":    {"", "", "not "},
	"minmax": list(`min ¦ max`),
	"spread": list(`stddev ¦ stddev_samp ¦ stddev_pop ¦ variance ¦ var_samp ¦ var_pop`),
	"round":  list(`round ¦ trunc ¦ floor ¦ ceil ¦ abs ¦ sign`),
	"count":  list(`0 ¦ 1 ¦ 1 ¦ 2 ¦ 3 ¦ 5`),
	"nth":    list(`1 ¦ 2 ¦ 3`),
	"by":     list(`2 ¦ 3 ¦ 7 ¦ 10 ¦ (-4)`),
	"share":  list(`0 ¦ 0.25 ¦ 0.5 ¦ 0.9 ¦ 1`),
	"dir":    {"", "", " asc", " desc", " desc", " nulls first", " desc nulls last", " nulls last"},
	"piece":  list(`'a' ¦ 'A' ¦ ',' ¦ ' ' ¦ 'é' ¦ 'da' ¦ '' ¦ '0' ¦ '本' ¦ 'ab'`),
	"like":   list(`'a%' ¦ 'A%' ¦ '%a' ¦ '%d%' ¦ '_da' ¦ '___' ¦ '%' ¦ '' ¦ 'é%' ¦ '%\%' ¦ 'a\_b' ¦ 'a_b' ¦ '%\\%' ¦ 'ж%' ¦ '%[a]%' ¦ '1%' ¦ '%.%' ¦ '%*%'`),
	"regexp": list(`'^a' ¦ 'a$' ¦ '[0-9]+' ¦ '\d+' ¦ '^[A-Z]' ¦ '^.{3}$' ¦ 'a|b' ¦ '\s+' ¦ '^\w+$' ¦ '[^a-z]' ¦ 'é' ¦ 'o.l' ¦ '\.' ¦ '(a|d)+' ¦ '([a-z]+)@'
		'^[[:upper:]]' ¦ '[[:lower:]]{02}' ¦ '(?i)A'`),
	"alike":  list(`'a%' ¦ '(A|a)_a' ¦ '%[0-9]+' ¦ 'A\"d|b\"%' ¦ '[[:alpha:] ]*' ¦ '%.%'`),
	"zone":   list(`'UTC' ¦ 'Europe/Berlin' ¦ 'Europe/Berlin' ¦ 'America/New_York' ¦ 'Asia/Kolkata' ¦ 'Asia/Tokyo' ¦ 'Australia/Sydney'`),
	"unit":   list(`'second' ¦ 'minute' ¦ 'hour' ¦ 'day' ¦ 'day' ¦ 'week' ¦ 'month' ¦ 'quarter' ¦ 'year' ¦ 'MONTH' ¦ 'milliseconds' ¦ 'decade'`),
	"ofdate": list(`year ¦ month ¦ day ¦ dow ¦ isodow ¦ doy ¦ week ¦ quarter ¦ isoyear ¦ epoch ¦ century`),
	"oftime": list(`hour ¦ minute ¦ second ¦ epoch ¦ milliseconds ¦ microseconds`),
	"ofspan": list(`year ¦ month ¦ day ¦ hour ¦ minute ¦ second ¦ epoch`),
	"format": list(`'YYYY-MM-DD' ¦ 'YYYY-MM' ¦ 'HH24:MI:SS' ¦ 'YYYY-MM-DD HH24:MI:SS.MS' ¦ 'DD.MM.YY' ¦ 'Mon DD, YYYY' ¦ 'FMMonth FMDD' ¦ 'Day' ¦ 'Dy DY dy'
		'HH12:MI AM' ¦ 'IYYY-IW' ¦ 'YYYY"Q"Q' ¦ 'DDD D' ¦ 'Month' ¦ 'yyyy-mm-dd"T"hh24:mi:ss.us'`),
	"stamp": list(`'YYYY-MM-DD HH24:MI:SS' ¦ 'YYYY-MM-DD HH24:MI:SS.MS'`),
	"key":   list(`'size' ¦ 'size' ¦ 'tag' ¦ 'tag' ¦ 'n' ¦ 'o' ¦ 'ok' ¦ 'list' ¦ 'x' ¦ 'a' ¦ 'a.b' ¦ '0'`),
	"at":    list(`0 ¦ 1 ¦ 2 ¦ -1 ¦ 9`),
	"path":  list(`'{o,x}' ¦ '{o,y,0}' ¦ '{o,y,-1}' ¦ '{tag}' ¦ '{list,1}' ¦ '{0}' ¦ '{o}' ¦ '{no,such}'`),
	"rows": list(`rows unbounded preceding ¦ rows between 1 preceding and current row ¦ rows between 2 preceding and 1 following ¦ rows 2 preceding
		rows between unbounded preceding and unbounded following ¦ rows between 1 following and 3 following ¦ rows between current row and unbounded following
		rows between unbounded preceding and 1 preceding ¦ rows between 1 preceding and 1 following exclude current row`),
	"peers": list(`range unbounded preceding ¦ range between current row and unbounded following ¦ groups between 1 preceding and current row`),
	"range": list(`range between 2 preceding and current row ¦ range between 1 preceding and 3 following`),
}

// literals are as they stand between quotes. Added to a time, a few of these intervals stay within the years 1 to 9999.
var literals = map[kind][]string{
	integer:     list(`0 ¦ 1 ¦ 1 ¦ 2 ¦ 2 ¦ 3 ¦ 4 ¦ 5 ¦ 7 ¦ 10 ¦ 12 ¦ 100 ¦ -1 ¦ -7 ¦ 1000`),
	numeric:     list(`0.1 ¦ 0.2 ¦ 0.06 ¦ 0.01 ¦ 1.5 ¦ 1.50 ¦ 2.5 ¦ -2.5 ¦ 19.99 ¦ 100.0 ¦ 0.0 ¦ 1.19 ¦ 1e3 ¦ 1.5e-3 ¦ 12345678901234567890.01`),
	double:      list(`0.1 ¦ 0.2 ¦ 1.5 ¦ -2.5 ¦ 0 ¦ 19.99 ¦ 1e10 ¦ 3 ¦ 1e-7 ¦ NaN ¦ Infinity`),
	dyadic:      list(`0.5 ¦ 1.5 ¦ -2.5 ¦ 3 ¦ 0.25`),
	single:      list(`0.1 ¦ 1.5 ¦ -2.5 ¦ 19.99 ¦ 3`),
	text:        names,
	"digits":    codes,
	boolean:     list(`true ¦ false ¦ t ¦ f ¦ yes ¦ off ¦ 1`),
	date:        dates[:11],
	timestamp:   list(`2026-05-17 10:05:00.5 ¦ 2026-05-17 ¦ 2026-05-17T10:05:00 ¦ 2026-01-31 12:00 ¦ 2024-02-29 12:00:00 ¦ 2026-03-29 02:30:00 ¦ 2000-01-01 00:00:00`),
	timestamptz: append(list(`2026-05-17 ¦ 2026-05-17 10:05:00.5 ¦ 2026-05-17 12:05:00.5+02 ¦ 2026-10-25 02:30 Europe/Berlin ¦ 2026-01-01 00:00:00 UTC`), instants[:5]...),
	clock:       list(`10:05 ¦ 10:05:00.5 ¦ 00:00:00 ¦ 12:00 ¦ 23:59:59`),
	interval: list(`1 day ¦ 24 hours ¦ 1 month ¦ 30 days ¦ 1 year ¦ 90 minutes ¦ 1 hour ¦ 7 days ¦ 2 weeks ¦ -1 day ¦ 1.5 seconds ¦ 01:30:00 ¦ 3 months
		1 year 2 months 3 days 04:05:06 ¦ 1 day -2 hours ¦ 0 seconds ¦ 1.5 days ¦ 2 hours ago ¦ P1DT2H ¦ 500 milliseconds ¦ 01:00:00 1.5 days ¦ 1h30m`),
	jsonb:  list(`{"tag":"a"} ¦ {"size": 1} ¦ {"size": 1.0, "tag": "a"} ¦ {} ¦ {"o":{"y":[1]}} ¦ ["a"] ¦ "a" ¦ 1 ¦ null ¦ {"b":1,"aa":2,"a":3,"b":4} ¦ true`),
	"list": list(`[] ¦ ["a"] ¦ [1, 2] ¦ ["b","a"]`),
	bytea:  list(`\x00ff10 ¦ \x ¦ Ada ¦ \xC3A9`),
}

var typeNames = map[kind][]string{
	integer: list(`int ¦ bigint ¦ smallint`), numeric: list(`numeric ¦ decimal`), double: list(`float8 ¦ double precision`), dyadic: {"float8"}, single: {"real"},
	text: {"text"}, "digits": {"text"}, boolean: {"boolean"}, date: {"date"}, timestamp: {"timestamp"}, timestamptz: list(`timestamptz ¦ timestamp with time zone`),
	clock: {"time"}, interval: {"interval"}, jsonb: {"jsonb"}, "list": {"jsonb"}, bytea: {"bytea"},
}

// canonical has the templates of «=kind», for the kinds that need one. Adding 0 turns -0 into 0.
var canonical = map[kind][]string{
	numeric: list(`round(«num», 2) ¦ round(«num») ¦ «num»::numeric(40,3)`), double: {"«float» + 0"}, dyadic: {"«dyadic» + 0"}, single: {"«real» + 0::real"},
	interval: list(`«ts» - «ts» ¦ «tz» - «tz»`),
}

var ofAnyKind = list(`
	case when «bool» then «T» else «T» end ¦ case when «bool» then «T» when «bool» then «T» end ¦ case «U» when «U» then «T» when «'U» then null else «T» end
	coalesce(«T», «T») ¦ coalesce(«T», «'T») ¦ coalesce(«T», null, «T») ¦ nullif(«T», «T») ¦ greatest(«=T», «=T») ¦ least(«=T», «=T», «=T»)`)

var subqueries = list(`
	(select «^*T» «from») ¦ (select «^*T» «from») ¦ (select «^T» «from» order by «^order» limit 1)`)

var conditionsOnSubqueries = list(`
	«#not»exists (select 1 «from») ¦ «#not»exists (select * «from») ¦ «U» «#not»in (select «^U» «from») ¦ «int» «#not»in (select «^int» «from»)
	«U» «#cmp» any (select «^U» «from») ¦ «U» «#cmp» all (select «^U» «from») ¦ «num» «#cmp» (select avg(«^num») «from»)`)

var expressions = map[kind][]string{
	integer: list(`
		«int» «#arith» «int» ¦ «int» «#arith» «int» ¦ «int» «#add» «int» * «int» ¦ «int» / «#by» ¦ «int» % «#by» ¦ «int» / nullif(«int», 0) ¦ mod(«int», nullif(«int», 0))
		- «int» ¦ abs(«int») ¦ «int» + «'int» ¦ «int»::bigint ¦ cast(«int» as integer) ¦ «int»::bigint * 3000000000 ¦ «num»::bigint ¦ cast(«dyadic» as int) ¦ «bool»::int
		«digits»::int ¦ cast(«digits» as bigint) ¦ length(«text») ¦ char_length(«text») ¦ octet_length(«text») ¦ length(«bytes») ¦ position(«#piece» in «text»)
		strpos(«text», «#piece») ¦ ascii(«text») ¦ «date» - «date» ¦ extract(«#ofdate» from «date»)::bigint ¦ jsonb_array_length(«list») ¦ («json» ->> 'n')::bigint
		«int» & «int» ¦ «int» | «int» ¦ «small»`),
	"small": list(`«#count» ¦ «#count» ¦ «#nth» ¦ -1 ¦ -2 ¦ («int» % 5)::int`),
	numeric: list(`
		«num» «#arith» «num» ¦ «num» «#arith» «num» ¦ «num» «#arith» «int» ¦ «int» «#arith» «num» ¦ «num» * (1 - «num») ¦ «num» / «#by» ¦ «num» / nullif(«num», 0)
		«int» * 100.0 / nullif(«int», 0) ¦ «int» / 3.0 ¦ «num» % «#by» ¦ mod(«num», 0.7) ¦ - «num» ¦ «#round»(«num») ¦ round(«num», «small») ¦ round(«num», 2)
		trunc(«num», «small») ¦ round(«int», 1) ¦ «num» + «'num» ¦ «int»::numeric ¦ cast(«num» as decimal(30, 2)) ¦ «num»::numeric(12,1) ¦ («dyadic» / 3)::numeric
		«digits»::numeric ¦ coalesce(«num», 0) ¦ case when «bool» then «int» else «num» end ¦ extract(«#ofdate» from «date») ¦ extract(«#ofdate» from «ts»)
		extract(«#oftime» from «ts») ¦ extract(«#ofdate» from «tz») ¦ extract(«#oftime» from «tz») ¦ extract(«#oftime» from «time») ¦ extract(«#ofspan» from «interval»)
		(«json» ->> 'size')::numeric ¦ div(«num», «#by»)`),
	double: list(`
		«float» «#arith» «float» ¦ «float» «#arith» «int» ¦ «num» «#arith» «float» ¦ «float» / «#by» ¦ «float» / nullif(«float», 0) ¦ - «float» ¦ «#round»(«float»)
		«#round»(«dyadic») ¦ sqrt(abs(«float»)) ¦ «int»::float8 ¦ cast(«num» as double precision) ¦ «real»::float8 ¦ «real» * «int» ¦ «real» + «float» ¦ «dyadic»
		«digits»::float ¦ date_part('«#ofdate»', «ts») ¦ date_part('«#oftime»', «tz») ¦ coalesce(«float», «int») ¦ floor(«int») ¦ «int»::float / «#by»`),
	dyadic: list(`(«int» % 100)::float8 ¦ «dyadic» «#add» «dyadic» ¦ «dyadic» * 0.5 ¦ abs(«dyadic»)`),
	single: list(`«real» «#arith» «real» ¦ - «real» ¦ abs(«real») ¦ «int»::real ¦ cast(«num» as real) ¦ «dyadic»::float4`),
	text: list(`
		«text» || «text» ¦ «text» || '-' || «int» ¦ «text» || «num» ¦ concat(«text», «U») ¦ concat_ws(', ', «text», «int», «text») ¦ upper(«text») ¦ lower(«text»)
		upper(«text») ¦ lower(«text») ¦ initcap(«text») ¦ trim(«text») ¦ ltrim(«text») ¦ rtrim(«text», «#piece») ¦ btrim(«text», «#piece») ¦ trim(leading «#piece» from «text»)
		substring(«text» from «small» for «#count») ¦ substring(«text», «small») ¦ substr(«text», «small», «#count») ¦ left(«text», «small») ¦ right(«text», «small»)
		lpad(«text», «#count», '*') ¦ rpad(«text», 6) ¦ lpad(«int»::text, 5, '0') ¦ replace(«text», «#piece», «#piece») ¦ reverse(«text») ¦ repeat(«text», «small»)
		split_part(«text», «#piece», «#nth») ¦ translate(«text», 'aéd', 'xy') ¦ md5(«text») ¦ regexp_replace(«text», «#regexp», '_')
		regexp_replace(«text», «#regexp», '', 'g') ¦ substring(«text» from «#regexp») ¦ «U»::text ¦ «U»::text ¦ cast(«U» as varchar) ¦ «text»::varchar(3) ¦ «digits»
		to_char(«ts», «#format») ¦ to_char(«tz», «#format») ¦ to_char(«date», «#format») ¦ «json» ->> «#key» ¦ «json» ->> «#key» ¦ «list» ->> «#at» ¦ «json» #>> «#path»
		«json» -> 'o' ->> 'x' ¦ jsonb_typeof(«json») ¦ «json»::text ¦ encode(«bytes», 'hex')`),
	"digits": list(`«int»::text`),
	boolean: list(`
		«U» «#cmp» «U» ¦ «U» «#cmp» «U» ¦ «U» «#cmp» «U» ¦ «U» «#cmp» «'U» ¦ «U» «#cmp» «'U» ¦ «int» «#cmp» «int» ¦ «int» «#cmp» «num» ¦ «num» «#cmp» «float»
		«int» «#cmp» «float» ¦ «real» «#cmp» «num» ¦ «date» «#cmp» «ts» ¦ «tz» «#cmp» «date» ¦ «ts» «#cmp» «tz» ¦ «U» is «#not»null ¦ «U» is «#not»null ¦ «json» is null
		«U» is «#not»distinct from «U» ¦ «U» «#not»between «U» and «U» ¦ «U» between «'U» and «'U» ¦ «num» between 0.06 - 0.01 and «num» + 0.01
		«U» «#not»in («U», «U») ¦ «U» «#not»in («'U», «'U», «'U») ¦ «int» «#not»in (1, 2.0, null) ¦ («int», «text») «#cmp» («int», «text»)
		«text» «#cmp» case when «U» «#cmp» «U» then «text» else «text» end ¦ «text» between 'A' and case «U» when «U» then 'Ada' else 'b' end
		«bool» and «bool» ¦ «bool» or «bool» ¦ not «bool» ¦ «bool» or «bool» and not «bool» ¦ «bool» is «#not»true ¦ «bool» is «#not»false ¦ «int»::int::boolean
		«text» «#not»like «#like» ¦ «text» «#not»ilike «#like» ¦ «text» like '%' || «#piece» || '%' ¦ «text» like 'a!_%' escape '!' ¦ «text» ~ «#regexp»
		«text» «#not»similar to «#alike» ¦ «text» ~* «#regexp» ¦ «text» !~ «#regexp» ¦ starts_with(«text», «#piece») ¦ «json» @> «'json» ¦ «list» @> «'list» ¦ «json» <@ «json» ¦ «json» ? «#key»
		«list» ? 'a' ¦ «json» = «json» ¦ «json» ->> 'size' = '1' ¦ («json» ->> 'ok')::boolean ¦ «tz» < now() + interval '500 years'`),
	date: list(`
		«date» «#add» «small» ¦ «date» + 30 ¦ «ts»::date ¦ cast(«tz» as date) ¦ date(«tz») ¦ date_trunc(«#unit», «date»)::date ¦ «date»::text::date
		make_date(2024, «#nth», 29) ¦ («tz» at time zone «#zone»)::date ¦ to_date(to_char(«date», 'DD.MM.YYYY'), 'DD.MM.YYYY')`),
	timestamp: list(`
		«ts» «#add» «step» ¦ «ts» «#add» «step» ¦ «date» «#add» «step» ¦ «ts» + «'interval» ¦ «date» + «time» ¦ date_trunc(«#unit», «ts») ¦ date_trunc(«#unit», «ts»)
		«tz» at time zone «#zone» ¦ timezone(«#zone», «tz») ¦ «date»::timestamp ¦ cast(«tz» as timestamp) ¦ «ts»::text::timestamp ¦ coalesce(«ts», «date»)
		date_bin('15 minutes', «ts», timestamp '2001-01-01')`),
	timestamptz: list(`
		«tz» «#add» «step» ¦ «tz» «#add» «step» ¦ date_trunc(«#unit», «tz») ¦ date_trunc(«#unit», «tz», «#zone») ¦ date_trunc(«#unit», «date»)
		«ts» at time zone «#zone» ¦ «ts»::timestamptz ¦ cast(«date» as timestamptz) ¦ to_timestamp(1700000000 + «int» % 100000) ¦ to_timestamp(«dyadic»)
		to_timestamp(to_char(«ts», 'YYYY-MM-DD HH24:MI:SS.MS'), «#stamp»)`),
	clock:  list(`«ts»::time ¦ cast(«tz» as time) ¦ «time» «#add» «step»`),
	"step": list(`interval «'interval» ¦ interval «'interval» ¦ «'interval»::interval ¦ «small» * interval «'interval» ¦ interval '3' month ¦ interval '90' day`),
	interval: list(`
		«ts» - «ts» ¦ «tz» - «tz» ¦ «ts» - «date» ¦ «time» - «time» ¦ age(«ts», «ts») ¦ age(«tz», «tz») ¦ age(«date», «date») ¦ «interval» «#add» «interval» ¦ - «interval»
		«step» ¦ «step» * «dyadic» ¦ «interval» / «#by» ¦ make_interval(days => «small») ¦ («small» || ' days')::interval ¦ justify_hours(«interval»)`),
	jsonb: list(`
		«json» -> «#key» ¦ «json» -> «#key» ¦ «list» -> «#at» ¦ «json» #> «#path» ¦ «list» ¦ to_jsonb(«num») ¦ to_jsonb(«text»::text) ¦ «json»::text::jsonb
		jsonb_build_object('a', «U», 'b', «json») ¦ jsonb_build_array(«int», «text», «bool»)`),
	"list": list(`jsonb_build_array(«int», «text»)`),
	bytea:  list(`«bytes» || «bytes» ¦ substring(«bytes» from «#nth») ¦ decode(md5(«text»), 'hex')`),
	inexact: list(`
		ln(abs(«float») + 2) ¦ log(abs(«float») + 2) ¦ exp(«dyadic» / 100) ¦ power(«dyadic», «#count») ¦ power(«int», 2) ¦ «int» ^ 2 ¦ sin(«dyadic») ¦ cos(«dyadic»)
		pi() * «float» ¦ sqrt(abs(«int»)) ¦ sqrt(abs(«num»)) ¦ greatest(«num», «num», «int») ¦ least(«float», «float»)
		«int» / «int» ¦ «num» / «num» ¦ «float» / «float» ¦ «float»::int ¦ «int»::smallint ¦ «int» + 2147483647 ¦ «int» * 9223372036854775807 ¦ «num»::numeric(4,2)`),
}

// powers have the scale of PostgreSQL 16 and later.
var powers = list(`power(«num», «#count») ¦ «num» ^ 2`)

// frameAggregates also serve as functions of windows. The order of their rows does not matter.
var frameAggregates = map[kind][]string{
	integer: list(`count(*) ¦ count(*) ¦ count(«U») ¦ sum((«int» % 1000)::int) ¦ sum(case when «bool» then 1 else 0 end)`),
	numeric: list(`sum(«num») ¦ sum(«num») ¦ sum(«int»::bigint) ¦ avg(«num») ¦ avg(«int») ¦ «#spread»(«num») ¦ «#spread»(«int»)`),
	double:  list(`sum(«dyadic» + 0) ¦ avg(«dyadic» + 0)`),
	boolean: list(`bool_and(«bool») ¦ bool_or(«bool») ¦ every(«bool»)`),
	inexact: list(`sum(«int») ¦ sum(«int») ¦ «#minmax»(«num») ¦ «#minmax»(«float») ¦ «#spread»(«dyadic») ¦ sum(abs(«float») / 1000) ¦ avg(abs(«real»)) ¦ sum(«dyadic»::real)`),

	interval: list(`sum(«interval») ¦ avg(«interval»)`),
}

var groupAggregates = map[kind][]string{
	integer: list(`count(distinct «U») ¦ count(distinct «U»)`),
	numeric: list(`sum(distinct «=num») ¦ avg(distinct «int»)`),
	text: list(`string_agg(«text», ',' order by «order») ¦ string_agg(distinct «text»::text, '|' order by «1»::text«#dir»)
		string_agg(«int»::text, '' order by «order»)`),
	jsonb: list(`jsonb_agg(«num» order by «order») ¦ jsonb_agg(«text»::text order by «order») ¦ jsonb_agg(«json» order by «order»)`),
	inexact: list(`percentile_cont(«#share») within group (order by «dyadic» + 1000) ¦ percentile_cont(0.5) within group (order by abs(«num») desc)
		percentile_disc(«#share») within group (order by «=U»)`),
}

// windows have «over» for the PARTITION BY.
var windows = list(`
	lag(«T») over («over»order by «order») ¦ lead(«T», «#nth») over («over»order by «order») ¦ lag(«T», 1, «1») over («over»order by «order»)
	first_value(«T») over («over»order by «order») ¦ last_value(«T») over («over»order by «order» «#rows») ¦ nth_value(«T», «#nth») over («over»order by «order» «#rows»)`)

var ranks = map[kind][]string{
	integer: list(`row_number() over («over»order by «order») ¦ row_number() over («over»order by «order») ¦ rank() over («over»order by «U»«#dir»)
		dense_rank() over («over»order by «U»«#dir») ¦ ntile(«#nth») over («over»order by «order»)`),
	double: list(`percent_rank() over («over»order by «U»«#dir») ¦ cume_dist() over («over»order by «U»«#dir»)`),
}

var frames = list(`
	(«over») ¦ («over») ¦ («over»order by «order») ¦ («over»order by «U»«#dir») ¦ («over»order by «order» «#rows») ¦ («over»order by «order» «#rows»)
	(«over»order by «U»«#dir» «#peers») ¦ («over»order by («int» % 1000)«#dir» «#range»)`)

// mistakes fail in PostgreSQL whatever its plan is. Their «table» has no alias.
var mistakes = list(`
	select name, count(*) from «table» ¦ select grp, qty from «table» group by grp ¦ select grp from «table» group by grp order by qty
	select grp from «table» group by grp having qty > 1 ¦ select qty from «table» group by qty + 1 ¦ select id from «table» where name «#cmp» 1000
	select id from «table» where code = qty ¦ select name + 1 from «table» ¦ select sum(name) from «table» ¦ select avg(paid) from «table»
	select id from «table» where qty ¦ select id from «table» where born > 2026 ¦ select id from «table» where qty like '1%' ¦ select upper(qty) from «table»
	select id from «table» where count(*) > 1 ¦ select sum(count(*)) from «table» ¦ select id from «table» where row_number() over () = 1
	select coalesce(qty, name) from «table» ¦ select case when paid then born else qty end from «table» ¦ select qty from «table» union select name from «table»
	select id, qty from «table» union select id from «table» ¦ select distinct grp from «table» order by qty ¦ select id from «table» order by 2
	select id from «table» a, «table» b ¦ select nothing from «table» ¦ select id from «table» where qty = 'many' ¦ select id from «table» where born = '2026-02-30'
	select name::int from «table» ¦ select name::date from «table» ¦ select cast(name as numeric) from «table» ¦ select name::boolean from «table»
	select qty / 0 from «table» ¦ select price % 0 from «table» ¦ select big::int from «table» ¦ select big * big from «table» ¦ select sqrt(-qty) from «table»
	select ln(qty - qty) from «table» ¦ select (select id from «table») ¦ select substr(name, 1, -1) from «table» ¦ select sent + sent from «table»
	select date_trunc('fortnight', sent) from «table» ¦ select sent at time zone 'Mars/Olympus' from «table» ¦ select id from «table» limit -1
	select id from «table» where id in (select id, qty from «table») ¦ select round(price::float8, 2) from «table» ¦ select extract(hour from born) from «table»
	select grp as x, qty as x from «table» group by x, qty ¦ select distinct on (grp) id from «table» order by qty
	select string_agg(distinct name, ',' order by id) from «table» ¦ select percentile_disc(id / 1e9) within group (order by qty) from «table»`)
