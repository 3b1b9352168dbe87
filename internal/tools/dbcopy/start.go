package dbcopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/admin/copystate"
	"github.com/weirstream/weir/internal/tools/dbcopy/counters"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
	"github.com/weirstream/weir/internal/tools/dbcopy/verify"
)

// Settings are what the user gives to each run of a copy.
type Settings struct {
	Consent   plan.Consent
	Overrides plan.Connectors // they stay until they are overridden again

	// The connectors get references to config providers in place of the passwords of the source and the target. The defaults apply if
	// there is neither another, nor a stored one.
	Passwords, DefaultPasswords [2]string
	Brokers                     string // as the worker reaches them

	// Examine checks a connector's database.
	Examine func(context.Context, plan.Config) plan.Findings
}

// Plan is what [Copy.Start] will do.
type Plan struct {
	plan.Findings
	Continues  bool            `json:"continues"`        // the copy has been started before
	Tables     []plan.Table    `json:"tables,omitempty"` // of a new copy
	Schema     []SchemaChange  `json:"schema,omitempty"` // of a new copy
	Connectors plan.Connectors `json:"-"`

	// A new copy does not follow these tables, and they are not among Tables.
	Aside       []copystate.Aside `json:"set_aside,omitempty"`
	AsideTables []plan.Table      `json:"-"`

	stored plan.Connectors
	// These are for a copy that continues.
	left     []*sqldb.Table // of PostgreSQL, which are no longer selected
	triggers []string
	reshaped []string // the tables whose rows a changed setting may make different
}

// Check examines both databases, and changes nothing. The copy can start if the plan has no errors.
func (c *Copy) Check(ctx context.Context, s Settings) (*Plan, error) {
	stored, err := c.Stored(ctx)
	if err != nil {
		return nil, err
	}
	d, err := c.databases(ctx)
	if err != nil {
		return nil, err
	}
	if d.Source.Identity == d.Target.Identity {
		return nil, verify.ErrSameDatabase
	}
	c.keepsCollations = d.KeepsCollations()
	p := &Plan{stored: stored, Continues: stored.Source != nil}
	tables := slices.DeleteFunc(plan.Tables(stored.Source), func(table string) bool { return !c.Selection.Includes(d.NameOf(table)) })
	base := plan.Preset(c.Name, d.Source.Kind, d.Target.Kind)
	if p.Continues {
		p.left, p.triggers = c.deselected(d, stored), triggersToSuspend(d, tables, s.Consent)
		p.planResend(tables, s.Overrides)
		base = d.Upgrades(tables).Overlay(stored, plan.Connectors{Source: plan.Config{"errors.tolerance": ""}}) // a repair of an earlier release may have left it
	} else if tables, err = c.planTables(ctx, d, s.Consent, p); err != nil {
		return nil, err
	}
	if len(tables) == 0 && len(c.Selection.Of(d.Source)) == 0 {
		p.Errors = append(p.Errors, fmt.Sprintf("%s has no table to copy; check the patterns, and the privileges of the user", c.Source.Endpoint))
	}
	p.Warnings = append(p.Warnings, c.generalWarnings(d)...)
	source, target := c.Source.Endpoint, c.TargetURL
	source.Password = cmp.Or(s.Passwords[0], stored.Source["database.password"], s.DefaultPasswords[0])
	target.Password = cmp.Or(s.Passwords[1], stored.Sink["connection.password"], s.DefaultPasswords[1])
	p.Connectors = base.Overlay(plan.Logins(source, target), d.Listing(c.Name, tables),
		plan.Connectors{Source: plan.Config{signalBrokersKey: cmp.Or(stored.Source[signalBrokersKey], s.Brokers)}}, s.Overrides)
	planLoads(d, s, p)
	if err := c.checkPrivileges(ctx, d, s, p); err != nil {
		return nil, err
	}
	if !p.Continues {
		c.examine(ctx, d, s, p)
	}
	if err := c.previewSchema(ctx, p); err != nil {
		return nil, err
	}
	return p, c.checkLeftovers(ctx, d, p)
}

// planResend has all rows sent again for a setting that may change them. No connector does that, since the tables have not changed.
func (p *Plan) planResend(tables []string, overrides plan.Connectors) {
	if key := overrides.Changes(p.stored).Reshaping(); key != "" {
		p.reshaped, p.Warnings = tables, append(p.Warnings, "all rows are sent again, because the new value of "+key+" may change them")
	}
}

const signalBrokersKey = "signal.kafka.bootstrap.servers"

func (c *Copy) deselected(d plan.Databases, stored plan.Connectors) (tables []*sqldb.Table) {
	listed := setOf(plan.Tables(stored.Source))
	for _, t := range d.Source.Tables {
		if d.Source.Kind == sqldb.PostgreSQL && !c.Selection.Includes(t.Name) && listed[t.Name.String()] {
			tables = append(tables, t)
		}
	}
	return tables
}

func triggersToSuspend(d plan.Databases, tables []string, consent plan.Consent) (names []string) {
	if consent.Triggers != plan.SuspendTriggers || d.Target.Kind == sqldb.PostgreSQL {
		return nil
	}
	for _, table := range tables {
		if t := d.Target.Find(d.Selection.Target(d.Source.Kind, d.Target, d.NameOf(table))); t != nil {
			names = append(names, t.Triggers...)
		}
	}
	return names
}

func (c *Copy) generalWarnings(d plan.Databases) (warnings []string) {
	for _, pattern := range c.Selection.Unmatched(d.Source) {
		warnings = append(warnings, "the pattern "+pattern+" matches nothing")
	}
	if d.Source.MayHideTables && !c.Selection.NamesEachTable() {
		warnings = append(warnings, "MySQL hides the tables that the source's user may not read; grant it SELECT on the whole database, or name each table with --table")
	}
	return append(warnings, counters.MissingGrants(d)...)
}

func (c *Copy) planTables(ctx context.Context, d plan.Databases, consent plan.Consent, p *Plan) (tables []string, err error) {
	for _, t := range c.Selection.Of(d.Source) {
		table, err := c.planTable(ctx, d, t, consent)
		if err != nil {
			return nil, err
		}
		p.Add(table.Findings)
		if a := c.describeAside(ctx, d, t); a.Reason != "" {
			p.Aside, p.AsideTables = append(p.Aside, a), append(p.AsideTables, table)
			continue
		}
		p.Tables, tables = append(p.Tables, table), append(tables, table.Name)
	}
	return tables, nil
}

func (c *Copy) planTable(ctx context.Context, d plan.Databases, t *sqldb.Table, consent plan.Consent) (_ plan.Table, err error) {
	hasRows := false
	if existing := d.Target.Find(d.TargetName(t)); existing != nil && existing.MissingGrant == "" {
		hasRows, err = c.Target.HasRows(ctx, existing, "1 = 1")
	}
	p := d.Add(t, hasRows, consent)
	if err == nil && len(p.Errors) == 0 && d.Source.Kind == sqldb.MySQL && d.Target.Kind == sqldb.PostgreSQL {
		p.Errors, err = c.findZeroDates(ctx, t)
	}
	return p, err
}

// findZeroDates returns an error text for each column with a date such as 0000-00-00, which PostgreSQL cannot hold.
func (c *Copy) findZeroDates(ctx context.Context, t *sqldb.Table) (texts []string, err error) {
	var names, conditions []string
	for _, column := range c.Selection.Columns(t) {
		if column.Class == sqldb.Date || column.Class == sqldb.Timestamp {
			names = append(names, column.Name)
			conditions = append(conditions, fmt.Sprintf("%s LIKE '0000-%%' OR %[1]s LIKE '%%-00%%'", "CAST("+sqldb.MySQL.Quote(column.Name)+" AS CHAR)"))
		}
	}
	if len(names) == 0 {
		return nil, nil
	}
	const largeTable = 1_000_000
	if t.Rows > largeTable {
		c.Say("%s: looking for zero dates", t.Name)
	}
	rows, err := c.Source.Rows(ctx, "SELECT max("+strings.Join(conditions, "), max(")+") FROM "+sqldb.MySQL.Qualified(t.Name))
	if err != nil {
		return nil, fmt.Errorf("look for zero dates in %s: %w", t.Name, err)
	}
	for i, name := range names {
		if rows[0][i] == "1" {
			texts = append(texts, fmt.Sprintf("%s.%s has a zero date, which cannot be copied; set it to NULL or a date WHERE %s, "+
				"or leave it out with --exclude-column %[1]s.%[2]s", t.Name, name, conditions[i]))
		}
	}
	return texts, nil
}

// examine runs the connectors' own checks, with the real passwords. It leaves out the tables that have been refused, and the signal
// topic, which does not exist yet.
func (c *Copy) examine(ctx context.Context, d plan.Databases, s Settings, p *Plan) {
	var tables []string
	for _, t := range p.Tables {
		if len(d.Check(t.Source).Errors) == 0 {
			tables = append(tables, t.Name)
		}
	}
	if len(tables)+len(p.Aside) == 0 {
		return
	}
	configs := p.Connectors.Overlay(plan.Logins(c.Source.Endpoint, c.TargetURL), d.Listing(c.Name, tables), s.Overrides)
	maps.DeleteFunc(configs.Source, func(key, _ string) bool { return strings.HasPrefix(key, "signal.") })
	if len(tables) == 0 && d.Source.Kind == sqldb.PostgreSQL { // see [Copy.startAside]
		configs.Source["publication.autocreate.mode"] = "no_tables"
	}
	p.Add(c.explainOwnership(s.Examine(ctx, configs.Source), d, tables))
	for _, grant := range d.Target.MissingGrants {
		p.Warnings = append(p.Warnings, "the target's user may lack privileges that the copy needs. Run there: "+grant)
	}
	if c.Target != nil {
		configs.Sink["exactly.once"] = "false" // or the check would create the table for offsets
		p.Add(s.Examine(ctx, configs.Sink))
	}
}

// explainOwnership replaces the connector's advice to give it the tables, which would take them from the application.
func (c *Copy) explainOwnership(found plan.Findings, d plan.Databases, tables []string) plan.Findings {
	var owners, published []string
	for _, name := range tables {
		t := d.Source.Find(d.NameOf(name))
		if published = append(published, "ONLY "+sqldb.PostgreSQL.Qualified(t.Name)); slices.Contains(found.Unowned, name) {
			owners = append(owners, t.Owner)
		}
	}
	if slices.Sort(owners); len(owners) > 0 {
		found.Errors = append(found.Errors, fmt.Sprintf("only the owner of a table may publish it. Run in the source: GRANT %s TO %s. Or let a superuser run "+
			"this, and add later tables: CREATE PUBLICATION %s FOR TABLE %s WITH (publish_via_partition_root = true)",
			sqldb.PostgreSQL.QuoteAll(slices.Compact(owners)), sqldb.PostgreSQL.Quote(c.Source.User), c.Name.Slot(), strings.Join(published, ", ")))
	}
	return found
}

// checkLeftovers finds the traces of this copy from another host, and the slots of other copies that nobody reads.
func (c *Copy) checkLeftovers(ctx context.Context, d plan.Databases, p *Plan) (err error) {
	slots, err := c.Slots(ctx)
	if err != nil {
		return err
	}
	started, err := c.hasPosition(ctx, d.Target)
	if err != nil {
		return err
	}
	if err := c.checkMove(ctx, d.Target, p); err != nil {
		return err
	}
	if started && !p.Continues { // the other findings follow from that
		p.Findings = plan.Findings{Errors: []string{fmt.Sprintf("copy %s has been started with another --data or --url; give that one to continue it, "+
			"or end it with weir copy remove", c.Name)}}
	}
	p.Warnings = append(p.Warnings, c.Forgotten(slots)...)
	return nil
}

// hasPosition reports whether the source has the copy's slot, or the target the offsets of its sink.
func (c *Copy) hasPosition(ctx context.Context, target *sqldb.Catalog) (bool, error) {
	if slot, err := c.Slot(ctx); slot != nil || err != nil {
		return slot != nil, err
	}
	return c.hasOffsets(ctx, target)
}

func (c *Copy) hasOffsets(ctx context.Context, target *sqldb.Catalog) (bool, error) {
	if target.FindInternal(sqldb.LoadsTable) != nil { // the sink may have had no record yet
		if found, err := c.loadProgress().HasWritten(ctx); found || err != nil {
			return found, err
		}
	}
	t := target.FindInternal(sqldb.OffsetsTable)
	if t == nil {
		return false, nil
	}
	return c.Target.HasRows(ctx, t, "connector = '"+c.Name.Sink()+"'")
}

// checkMove refuses a new address of the target unless the copy is there.
func (c *Copy) checkMove(ctx context.Context, target *sqldb.Catalog, p *Plan) error {
	const key = "connection.url"
	if !p.Continues || p.stored.Sink[key] == p.Connectors.Sink[key] {
		return nil
	}
	found, err := c.hasOffsets(ctx, target)
	if !found {
		p.Errors = append(p.Errors, fmt.Sprintf("%s is not the database that copy %s has written; for another target, start a copy with another name", c.TargetURL, c.Name))
	}
	return err
}

// Forgotten returns a warning for each slot of another copy that nobody reads.
func (c *Copy) Forgotten(slots []Slot) (warnings []string) {
	for _, s := range slots {
		if !s.Active && s.Name != c.Name.Slot() {
			warnings = append(warnings, fmt.Sprintf("%s; continue that copy, or end it with weir copy remove SOURCE TARGET --name %s", s, plan.NameOfSlot(s.Name)))
		}
	}
	return warnings
}

// Start carries out a plan without errors.
func (c *Copy) Start(ctx context.Context, p *Plan) (err error) {
	if c.Target == nil {
		if c.Target, err = sqldb.Open(ctx, c.TargetURL, sqldb.Write); err != nil {
			return err
		}
	}
	if !p.Continues {
		for _, part := range []string{copystate.EndPart, copystate.VerificationPart} { // of an earlier copy with this name
			if err := c.publish(ctx, part, nil); err != nil {
				return err
			}
		}
	}
	for _, t := range p.Tables {
		if err := c.suspendTriggers(ctx, t.Suspend); err != nil {
			return err
		}
	}
	if err := c.startAside(ctx, p); err != nil {
		return err
	}
	if err := c.prepareSchema(ctx, p); err != nil {
		return err
	}
	if err := errors.Join(c.suspendTriggers(ctx, p.triggers), c.CreateTopics(ctx, plan.Tables(p.Connectors.Source))); err != nil {
		return err
	}
	if err := c.arrangeFirstRows(ctx, p); err != nil {
		return err
	}
	if err := c.reconfigure(ctx, p); err != nil {
		return err
	}
	// A crash may have left one stopped.
	return errors.Join(c.call(ctx, http.MethodPut, c.Name.Sink(), "/resume", nil, nil), c.call(ctx, http.MethodPut, c.Name.Source(), "/resume", nil, nil))
}

// reconfigure gives the connectors the configurations of a plan. A running task would take the loss of a table for a gap, and would
// answer a request for rows with its old settings. That request comes first, so that a crash cannot lose it.
func (c *Copy) reconfigure(ctx context.Context, p *Plan) error {
	configure := func() error { return errors.Join(c.unpublish(ctx, p.left), c.configure(ctx, p.stored, p.Connectors)) }
	if len(p.left)+len(p.reshaped) == 0 {
		return configure()
	}
	return c.whileStopped(ctx, c.Name.Source(), func() error {
		if len(p.reshaped) == 0 {
			return configure()
		}
		for _, table := range p.reshaped {
			// With a filter it is not a repair, which would delete the rows that a restored source has lost.
			if err := c.resend(ctx, table, "1 = 1"); err != nil {
				return err
			}
		}
		return c.whileStopped(ctx, c.Name.Sink(), configure)
	})
}
