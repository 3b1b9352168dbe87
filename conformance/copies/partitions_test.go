package copies

import "fmt"

// partitionClause divides a table into a first partition, which has most of its present rows, and one for all others. PostgreSQL
// creates them by statements of their own.
func (d *database) partitionClause(t *table) string {
	t.partitions, t.bound = []string{d.newName("p")}, d.lastID
	return "PARTITION BY RANGE (id)" + d.either("",
		fmt.Sprintf(" (PARTITION `%s` VALUES LESS THAN (%d), PARTITION rest VALUES LESS THAN MAXVALUE)", t.partitions[0], t.bound))
}

// partitionTable gives a table a first partition, unless it has one.
func (d *database) partitionTable(t *table) bool {
	switch {
	case len(t.partitions) > 0:
		return false
	case d.isPostgres():
		d.replaceTable(t, true, "true")
	default:
		t.partitioned = true
		d.alter(t, "%s", d.partitionClause(t))
	}
	return true
}

// takePartition returns the name of the newest partition, which is about to leave the table.
func (d *database) takePartition(t *table) string {
	d.partitionTable(t)
	name := t.partitions[len(t.partitions)-1]
	t.partitions = t.partitions[:len(t.partitions)-1]
	return name
}

// attachPartition adds rows that were written to a table that is not captured.
func (d *database) attachPartition(t *table) bool {
	d.partitionTable(t)
	name := d.newName("p")
	from := 100_000 * d.names
	fill := func() {
		for i := range 3 {
			d.insertInto(name, t, from+i)
		}
	}
	if !d.isPostgres() {
		d.exchange(t, "rest", name, fill)
		return true
	}
	d.run("CREATE TABLE `%s` (LIKE `%s` INCLUDING ALL)", name, t.name)
	fill()
	d.alter(t, "ATTACH PARTITION `%s` FOR VALUES FROM (%d) TO (%d)", name, from, from+3)
	t.partitions = append(t.partitions, name)
	return true
}

// exchange replaces the rows of a partition in MySQL by those of a new table.
func (d *database) exchange(t *table, partition, name string, fill func()) {
	d.alter(t, "FORCE") // or instant columns would make the two tables differ
	d.run("CREATE TABLE `%s` LIKE `%s`", name, t.name)
	d.run("ALTER TABLE `%s` REMOVE PARTITIONING", name)
	fill()
	d.alter(t, "EXCHANGE PARTITION `%s` WITH TABLE `%s`", partition, name)
	d.run("DROP TABLE `%s`", name)
}

func (d *database) detachPartition(t *table) bool {
	if d.isPostgres() {
		d.alter(t, "DETACH PARTITION `%s`", d.takePartition(t))
		return true
	}
	d.partitionTable(t)
	d.exchange(t, t.partitions[0], d.newName("p"), func() {})
	return true
}

// exchangePartition takes a partition out of its table, deletes rows there, and puts it back.
func (d *database) exchangePartition(t *table) bool {
	if !d.isPostgres() {
		return false
	}
	d.partitionTable(t)
	d.alter(t, "DETACH PARTITION `%s`", t.partitions[0])
	d.run("DELETE FROM `%s` WHERE id %% 3 <> 0", t.partitions[0])
	d.alter(t, "ATTACH PARTITION `%s` FOR VALUES FROM (MINVALUE) TO (%d)", t.partitions[0], t.bound)
	return true
}

func (d *database) dropPartition(t *table) bool {
	if name := d.takePartition(t); d.isPostgres() {
		d.run("DROP TABLE `%s`", name)
	} else {
		d.alter(t, "DROP PARTITION `%s`", name)
	}
	return true
}

func (d *database) truncatePartition(t *table) bool {
	if d.partitionTable(t); d.isPostgres() {
		d.run("TRUNCATE `%s`", t.partitions[0])
	} else {
		d.alter(t, "TRUNCATE PARTITION `%s`", t.partitions[0])
	}
	return true
}
