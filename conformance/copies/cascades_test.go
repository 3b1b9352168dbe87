package copies

// cascade returns a migration that adds rows to tables with foreign keys, and then runs a statement whose effects MySQL's binlog lacks.
// The statement gets the name of the parent table, that of a tree, and the id of a row in each.
func cascade(statement string) func(*database, *table) bool {
	return func(d *database, _ *table) bool {
		if d.family == nil {
			d.addFamily()
		}
		parent, child, grandchild, orphan, tree := d.family[0], d.family[1], d.family[2], d.family[3], d.family[4]
		var n int
		for range 2 { // the first rows stay
			d.lastID += 3
			n = d.lastID - 2
			d.run("INSERT INTO `%s` VALUES (%d, %[2]d)", parent, n)
			d.run("INSERT INTO `%s` VALUES (%d, %[2]d), (%[2]d + 1, %[2]d)", child, n)
			d.run("INSERT INTO `%s` VALUES (%d, %[2]d), (%[2]d + 1, %[2]d + 1)", grandchild, n)
			d.run("INSERT INTO `%s` VALUES (%d, %[2]d)", orphan, n)
			d.run("INSERT INTO `%s` VALUES (%d, NULL), (%[2]d + 1, %[2]d), (%[2]d + 2, %[2]d + 1)", tree, n)
		}
		d.run(statement, parent, tree, n)
		return true
	}
}

// addFamily creates a parent, its child, the child's child, a table that outlives the parent, and a tree.
func (d *database) addFamily() {
	add := func(second, constraint string, args ...any) string {
		t := &table{name: d.newName("t"), related: true, columns: []column{{name: id, kind: "int"}, {name: second, kind: "int"}}}
		d.tables, d.family = append(d.tables, t), append(d.family, t.name)
		d.run("CREATE TABLE `%[1]s` (id int PRIMARY KEY, "+second+" int, "+constraint+")", append([]any{t.name}, args...)...)
		return t.name
	}
	const refers = "FOREIGN KEY (parent) REFERENCES "
	parent := add("code", "UNIQUE (code)")
	child := add("parent", refers+"`%[2]s` (id) ON DELETE CASCADE ON UPDATE CASCADE", parent)
	add("parent", refers+"`%[2]s` (id) ON DELETE CASCADE", child)
	add("parent", refers+"`%[2]s` (code) ON DELETE SET NULL ON UPDATE "+pick(d.rand, []string{"CASCADE", "SET NULL"}), parent)
	add("parent", refers+"`%[1]s` (id) ON DELETE CASCADE")
}

// cascadeByText deletes a row of a parent that is not captured. Its key is text, which in MySQL also matches in the other case.
func (d *database) cascadeByText(*table) bool {
	parent := d.newName("parent")
	t := &table{name: d.newName("t"), related: true, columns: []column{{name: id, kind: "int"}, {name: "parent", kind: "name"}}}
	d.tables = append(d.tables, t)
	d.run("CREATE TABLE `%s` (id varchar(9) PRIMARY KEY)", parent)
	d.run("CREATE TABLE `%s` (id int PRIMARY KEY, parent varchar(9), FOREIGN KEY (parent) REFERENCES `%s` (id) ON DELETE CASCADE)", t.name, parent)
	d.run("INSERT INTO `%s` VALUES ('a'), ('b')", parent)
	d.run("INSERT INTO `%s` VALUES (1, 'a'), (2, '%s'), (3, 'b')", t.name, d.either("a", "A"))
	d.run("DELETE FROM `%s` WHERE id = 'a'", parent)
	return true
}
