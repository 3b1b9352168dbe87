//go:build integration

package console_test

import (
	"testing"

	"github.com/weirstream/weir/console"
	"github.com/weirstream/weir/internal/testing/testcluster"
)

func TestSQL(t *testing.T) {
	t.Parallel()
	s := start(t, console.Config{Properties: map[string]string{"bootstrap.servers": testcluster.Start(t)[0]}, ReadOnly: true})
	const numbers = "with recursive r(n) as (select 1 union all select n + 1 from r) "
	for statement, want := range map[string]string{
		"select 9007199254740993 as n, null, 'a'":                                      `"rows":[["9007199254740993",null,"a"]]`,
		numbers + "select n from r":                                                    `["1000"]],"truncated":true`,
		numbers + "select repeat('x', 9999), decode(repeat('00', 9999), 'hex') from r": `x…","0x0000`,
		numbers + "select jsonb_agg(repeat('x', 9999)) from r":                         "128 MiB of memory",
		"attach 'x' as y": "can only read",
	} {
		expect(t, s, `POST /api/sql {"statement":"`+statement+`"}`, 200, want)
	}
	expect(t, s, `POST /api/sql {"statement":"select 1","cut":true}`, 403, "read-only")
	expect(t, s, `POST /api/sql [`, 400, "")
}
