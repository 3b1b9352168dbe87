package console

func (s session) askWithSQL() {
	run := func(statement string) {
		s.Fill("textarea", statement)
		s.ClickText("button", "Run")
	}
	s.follow("/sql")
	s.ClickText("button", "Show tables")
	s.AwaitText("td", "signups")

	run("select '" + markup + "' as \"" + markup + "\", " + large + " as large, count(*) > 0 as some, null from signups")
	s.showsAsText("td", markup)
	s.showsAsText("th", markup)
	s.AwaitText("td", large)
	s.CheckAccessibility("a result")
	s.Screenshot("sql")

	run(`select "` + markup + `" from signups`)
	s.showsAsText("[role=alert]", "no such column: "+markup)
	s.Screenshot("sql-error")

	run("with recursive r(n) as (select 1 union all select n + 1 from r) select count(*) from r")
	s.AwaitText("[role=status]", "Running")
	s.ClickText("button", "Stop")
	s.AwaitText("[role=alert]", "stopped")
}
