package sqlcatalog

import (
	"context"
	"fmt"
	"regexp"
	"strings"
)

const (
	mysqlIndexes = `SELECT table_schema, table_name, index_name, non_unique = 0, index_name = 'PRIMARY',
		CASE WHEN index_type IN ('BTREE', 'HASH') THEN '' ELSE lower(index_type) END, column_name, sub_part, collation = 'D'
		FROM information_schema.statistics WHERE table_schema = database() ORDER BY index_name, seq_in_index`

	// The actions are read separately, because with a join MariaDB opens every table for each row.
	mysqlForeignKeys = `SELECT table_schema, table_name, constraint_name, ordinal_position, column_name, referenced_table_schema, referenced_table_name,
		referenced_column_name, '', '' FROM information_schema.key_column_usage WHERE table_schema = database() AND referenced_table_name IS NOT NULL
		ORDER BY constraint_name, ordinal_position`
	mysqlActions = `SELECT constraint_schema, table_name, constraint_name, update_rule, delete_rule FROM information_schema.referential_constraints
		WHERE constraint_schema = database()`

	mariaDBChecks = `SELECT constraint_schema, table_name, constraint_name, check_clause FROM information_schema.check_constraints
		WHERE constraint_schema = database() ORDER BY constraint_name`
	mysqlChecks = `SELECT t.table_schema, t.table_name, c.constraint_name, c.check_clause FROM information_schema.table_constraints t
		JOIN information_schema.check_constraints c ON c.constraint_schema = t.constraint_schema AND c.constraint_name = t.constraint_name
		WHERE t.table_schema = database() AND t.constraint_type = 'CHECK' AND t.enforced = 'YES' ORDER BY c.constraint_name`

	mysqlTriggers = `SELECT event_object_schema, event_object_table, 'trigger', trigger_name FROM information_schema.triggers
		WHERE trigger_schema = database() ORDER BY trigger_name`

	mysqlViews    = `SELECT 'view', table_schema, table_name, view_definition FROM information_schema.views WHERE table_schema = database() ORDER BY 3`
	mysqlRoutines = `SELECT lower(routine_type), routine_schema, routine_name, '' FROM information_schema.routines WHERE routine_schema = database() ORDER BY 3, 1`
	mysqlEvents   = `SELECT 'event', event_schema, event_name, '' FROM information_schema.events WHERE event_schema = database() ORDER BY 3`

	mariaDBSequences = `SELECT table_schema, table_name FROM information_schema.tables WHERE table_schema = database() AND table_type = 'SEQUENCE' ORDER BY 2`
)

// MySQLObjects reads the objects of the current database of MariaDB or MySQL, as far as the user may see them.
func MySQLObjects(ctx context.Context, q Query) (*Objects, error) {
	version, err := q(ctx, "SELECT version()")
	if err != nil {
		return nil, err
	}
	o := &Objects{Tables: map[[2]string]*TableObjects{}}
	queries := []objectQuery{
		{"indexes", mysqlIndexes, addMySQLIndexPart},
		{"foreign keys", mysqlForeignKeys, addForeignKeyColumn},
		{"foreign keys", mysqlActions, addMySQLActions},
		{"triggers", mysqlTriggers, addOther},
	}
	isMariaDB := strings.Contains(version[0][0], "MariaDB")
	if isMariaDB {
		queries = append(queries, objectQuery{"checks", mariaDBChecks, addCheck})
	} else if !strings.HasPrefix(version[0][0], "5.") {
		queries = append(queries, objectQuery{"checks", mysqlChecks, func(t *TableObjects, row []string) error {
			return addCheck(t, []string{row[0], MySQLExpression(row[1])})
		}})
	}
	if err := o.read(ctx, q, queries...); err != nil {
		return nil, err
	}
	if err := o.readMySQLOthers(ctx, q); err != nil {
		return nil, fmt.Errorf("read the views and routines: %w", err)
	}
	if err := o.readHiddenActions(ctx, q); err != nil || !isMariaDB {
		return o, err
	}
	return o, o.readMariaDBSequences(ctx, q)
}

// MySQLExpression returns an expression of MySQL's catalog as SQL. MySQL, unlike MariaDB, escapes it as if it were in a string.
func MySQLExpression(text string) string {
	return strings.NewReplacer(`\\`, `\`, `\'`, `'`).Replace(text)
}

func addMySQLIndexPart(t *TableObjects, row []string) error {
	var index Index
	var part IndexPart
	err := scan(row, &index.Name, &index.Unique, &index.Primary, &index.Method, &part.Column, &part.Prefix, &part.Descending)
	t.addIndexPart(index, part)
	return err
}

func addMySQLActions(t *TableObjects, row []string) error {
	for i := range t.ForeignKeys {
		if k := &t.ForeignKeys[i]; k.Name == row[0] {
			k.OnUpdate, k.OnDelete = row[1], row[2]
		}
	}
	return nil
}

func quoteMySQL(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }

// readHiddenActions reads the actions of foreign keys from the definitions of their tables. MariaDB hides referential_constraints from a
// user who can only read.
func (o *Objects) readHiddenActions(ctx context.Context, q Query) error {
	actions := regexp.MustCompile(`\)(?: ON DELETE ([A-Z ]+?))?(?: ON UPDATE ([A-Z ]+))?,?$`)
	for name, t := range o.Tables {
		if len(t.ForeignKeys) == 0 || t.ForeignKeys[0].OnDelete != "" {
			continue
		}
		rows, err := q(ctx, "SHOW CREATE TABLE "+quoteMySQL(name[1]))
		if err != nil {
			return fmt.Errorf("read the foreign keys of %s: %w", name[1], err)
		}
		for i := range t.ForeignKeys {
			k := &t.ForeignKeys[i]
			_, rest, _ := strings.Cut(rows[0][1], "\n  CONSTRAINT "+quoteMySQL(k.Name)+" FOREIGN KEY ")
			line, _, _ := strings.Cut(rest, "\n")
			found := actions.FindStringSubmatch(line)
			if found == nil {
				return fmt.Errorf("the definition of %s lacks the foreign key %s", name[1], k.Name)
			}
			if k.OnDelete = found[1]; k.OnDelete == "" {
				k.OnDelete = "RESTRICT"
			}
			if k.OnUpdate = found[2]; k.OnUpdate == "" {
				k.OnUpdate = "RESTRICT"
			}
		}
	}
	return nil
}

func (o *Objects) readMySQLOthers(ctx context.Context, q Query) error {
	// The server qualifies each table of a view. An alias and its column look the same, but are not in the view's schema.
	qualified := regexp.MustCompile("`([^`]+)`\\.`([^`]+)`")
	for _, query := range []string{mysqlViews, mysqlRoutines, mysqlEvents} {
		rows, err := q(ctx, query)
		if err != nil {
			return err
		}
		for _, row := range rows {
			other := Other{Kind: row[0], Schema: row[1], Name: row[2]}
			for _, used := range qualified.FindAllStringSubmatch(row[3], -1) {
				if used[1] == other.Schema {
					other.Uses = append(other.Uses, [2]string(used[1:]))
				}
			}
			o.Others = append(o.Others, other)
		}
	}
	return nil
}

func (o *Objects) readMariaDBSequences(ctx context.Context, q Query) error {
	names, err := q(ctx, mariaDBSequences)
	for i := 0; i < len(names) && err == nil; i++ {
		var rows [][]string
		s := Sequence{Name: [2]string(names[i])}
		rows, err = q(ctx, "SELECT start_value, minimum_value, maximum_value, if(increment = 0, 1, increment), cycle_option FROM "+quoteMySQL(s.Name[1]))
		if len(rows) > 0 && err == nil {
			err = scan(rows[0], &s.Start, &s.Min, &s.Max, &s.Increment, &s.Cycles)
			o.Sequences = append(o.Sequences, s)
		}
	}
	if err != nil {
		return fmt.Errorf("read the sequences: %w", err)
	}
	return nil
}
