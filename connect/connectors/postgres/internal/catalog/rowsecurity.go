package catalog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
)

// Restriction is a table whose row security policies may hide rows from the user's queries. The server does that silently.
type Restriction struct {
	Table, User string // quoted
	From        string // the table in a query
	HidesAll    bool   // no policy lets the user see anything
}

// Advice returns the statements that let the user see all rows.
func (r Restriction) Advice() string {
	return fmt.Sprintf("Run: ALTER USER %[2]s BYPASSRLS. Or, unless a restrictive policy applies: "+
		"CREATE POLICY weir_reads_all ON %[1]s FOR SELECT TO %[2]s USING (true)", r.Table, r.User)
}

// String describes the problem of a restriction that does hide rows.
func (r Restriction) String() string {
	return fmt.Sprintf("row security hides rows of %s from %s. %s", r.Table, r.User, r.Advice())
}

// Restrictions returns the restrictions on the given tables. It queries only the catalog.
func (c *Catalog) Restrictions(ctx context.Context, oids ...uint32) ([]Restriction, error) {
	rows, _ := c.DB.Query(ctx, `WITH own AS (
			SELECT polrelid, polpermissive, pg_get_expr(polqual, polrelid) = 'true' AS open FROM pg_policy
			WHERE polrelid = ANY ($1) AND polcmd IN ('r', '*')
			AND EXISTS (SELECT FROM unnest(polroles) r WHERE CASE r WHEN 0 THEN true ELSE pg_has_role(r, 'USAGE') END))
		SELECT format('%I.%I', n.nspname, c.relname), quote_ident(current_user),
			format('%s %I.%I', CASE WHEN c.relkind <> 'p' THEN 'ONLY' END, n.nspname, c.relname),
			NOT EXISTS (SELECT FROM own WHERE polrelid = c.oid AND polpermissive)
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE c.oid = ANY ($1) AND row_security_active(c.oid)
		AND (NOT EXISTS (SELECT FROM own WHERE polrelid = c.oid AND polpermissive AND open)
			OR EXISTS (SELECT FROM own WHERE polrelid = c.oid AND NOT polpermissive AND NOT open)) ORDER BY 1`, oids)
	all, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Restriction])
	if err != nil {
		return nil, fmt.Errorf("check row security: %w", err)
	}
	return all, nil
}

// RowSecurity describes the problem and its fixes if policies currently hide rows of any of the tables from the user.
// It returns "" if all rows are visible. Each table with such policies is scanned once.
func (c *Catalog) RowSecurity(ctx context.Context, oids ...uint32) (problem string, err error) {
	restrictions, err := c.Restrictions(ctx, oids...)
	for _, r := range restrictions {
		if r.HidesAll {
			return r.String(), nil
		}
		if hides, err := c.hidesRows(ctx, r); err != nil {
			return "", fmt.Errorf("check row security of %s: %w", r.Table, err)
		} else if hides {
			return r.String(), nil
		}
	}
	return "", err
}

// hidesRows reads a table with EXPLAIN ANALYZE, which counts the rows that a policy removes. An index or a pruned partition
// would skip rows without counting them.
func (c *Catalog) hidesRows(ctx context.Context, r Restriction) (hides bool, err error) {
	begin, end := c.localScope()
	results, err := c.DB.PgConn().Exec(ctx, begin+`; SET LOCAL enable_indexscan = off; SET LOCAL enable_indexonlyscan = off;
		SET LOCAL enable_bitmapscan = off; SET LOCAL enable_tidscan = off; SET LOCAL enable_partition_pruning = off;
		SET LOCAL constraint_exclusion = off; SET LOCAL max_parallel_workers_per_gather = 0;
		EXPLAIN (ANALYZE, TIMING off, FORMAT JSON) SELECT FROM `+r.From).ReadAll()
	if _, ended := c.DB.Exec(ctx, end); err != nil || ended != nil {
		return false, errors.Join(err, ended)
	}
	var explained [1]struct{ Plan planNode }
	err = json.Unmarshal(results[len(results)-1].Rows[0][0], &explained)
	return explained[0].Plan.removesRows(), err
}

// planNode is a node of the output of EXPLAIN.
type planNode struct {
	Role          string  `json:"Parent Relationship"`
	OneTimeFilter string  `json:"One-Time Filter"`
	Index         string  `json:"Index Cond"`
	Removed       float64 `json:"Rows Removed by Filter"`
	Loops         float64 `json:"Actual Loops"`
	Plans         []planNode
}

func (n planNode) removesRows() bool {
	inputs := slices.DeleteFunc(slices.Clone(n.Plans), func(p planNode) bool {
		return p.Role == "InitPlan" || p.Role == "SubPlan" // the policy's own queries
	})
	closed := n.OneTimeFilter != "" && (len(inputs) == 0 || inputs[0].Loops == 0)
	return n.Removed > 0 || n.Index != "" || closed || slices.ContainsFunc(inputs, planNode.removesRows)
}
