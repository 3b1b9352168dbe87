package cutover

// text is SQL for each kind of source. Statements are separated by a semicolon and a line break. See [app.expand] for the placeholders.
type text struct{ postgres, mysql string }

func both(sql string) text { return text{sql, sql} }

// base is what every application has. In PostgreSQL, neither visits nor tags has a replica identity.
const base = `CREATE TABLE customers (id $counter PRIMARY KEY, email varchar(60) NOT NULL, name varchar(40) DEFAULT 'none',
		credit decimal(8,2) NOT NULL DEFAULT 1.50, CONSTRAINT one_email UNIQUE (email));
	CREATE TABLE orders (id $counter PRIMARY KEY, customer int, quantity int NOT NULL DEFAULT 1, note varchar(20));
	CREATE INDEX by_customer ON orders (customer);
	CREATE TABLE visits (customer int, page varchar(20));
	CREATE TABLE tags (name varchar(20) NOT NULL, weight int DEFAULT 3, CONSTRAINT one_tag UNIQUE (name));
	CREATE TABLE bulk (id int PRIMARY KEY, n int, filler varchar(100));
	CREATE INDEX by_n ON bulk (n);
	CREATE TABLE quiet (id int PRIMARY KEY, n int)`

// baseUses are the statements of every application. Many of them fail, which the target must do too.
var baseUses = []string{
	"INSERT INTO customers (id, email) VALUES ($id, '$word')",
	"INSERT INTO customers (id, email, name, credit) VALUES ($id, 'c$id', '$word', $n.90)",
	"INSERT INTO customers (id, email, credit) VALUES ($id, 'c$id', NULL)",
	"INSERT INTO orders (id, customer) VALUES ($id, $some)",
	"INSERT INTO orders (id, customer, quantity, note) VALUES ($id, $some, $n - 2, '$word')",
	"INSERT INTO visits VALUES ($n, '$word')",
	"INSERT INTO tags (name) VALUES ('$word')",
	"UPDATE customers SET email = '$word' WHERE id = $some",
	"UPDATE orders SET quantity = quantity + 1 WHERE customer = $some",
	"UPDATE visits SET page = '$word' WHERE customer = $n",
	"UPDATE tags SET weight = $n WHERE name = '$word'",
	"UPDATE bulk SET n = n + 1 WHERE id = $some",
	"DELETE FROM customers WHERE id = $some",
	"DELETE FROM visits WHERE customer = $n AND page = '$word'",
	"DELETE FROM tags WHERE name = '$word'",
	"DELETE FROM bulk WHERE id = $some",
}

// feature is a part of a schema. It is there from the start, or a migration adds it; and one may remove it again.
type feature struct {
	name     string
	portable bool // it has a counterpart in every kind of server
	add      text // empty for a kind that lacks it
	remove   text
	uses     []string
	shows    []string // tables and views that show its effect
}

var features = []feature{
	{
		name: "foreign-key", portable: true,
		add: both(`DELETE FROM orders WHERE customer NOT IN (SELECT id FROM customers);
			ALTER TABLE orders ADD CONSTRAINT placed_by FOREIGN KEY (customer) REFERENCES customers (id) ON DELETE CASCADE`),
		remove: text{"ALTER TABLE orders DROP CONSTRAINT placed_by", "ALTER TABLE orders DROP FOREIGN KEY placed_by"},
	},
	{
		name: "changed-default", portable: true,
		add: both(`ALTER TABLE customers ADD verified int NOT NULL DEFAULT 1;
			ALTER TABLE customers ALTER verified SET DEFAULT 0`),
		remove: both("ALTER TABLE customers DROP COLUMN verified"),
		uses:   []string{"UPDATE customers SET verified = NULL WHERE id = $some"},
	},
	{
		name: "quiet-column", portable: true,
		add:    both("ALTER TABLE quiet ADD label varchar(9) DEFAULT 'new'"),
		remove: both("ALTER TABLE quiet DROP COLUMN label"),
	},
	{
		name: "unique-index", portable: true,
		add: both(`UPDATE orders SET note = NULL;
			CREATE UNIQUE INDEX one_note ON orders (note)`),
		remove: text{"DROP INDEX one_note", "DROP INDEX one_note ON orders"},
	},
	{
		name: "required", portable: true,
		add: text{`UPDATE customers SET name = 'x' WHERE name IS NULL;
			ALTER TABLE customers ALTER name SET NOT NULL`, `UPDATE customers SET name = 'x' WHERE name IS NULL;
			ALTER TABLE customers MODIFY name varchar(40) NOT NULL DEFAULT 'none'`},
		remove: text{"ALTER TABLE customers ALTER name DROP NOT NULL", "ALTER TABLE customers MODIFY name varchar(40) DEFAULT 'none'"},
	},
	{
		name: "table", portable: true,
		add: text{
			"CREATE TABLE notes (id $counter PRIMARY KEY, body varchar(20) NOT NULL DEFAULT 'empty')",
			"CREATE TABLE notes (id $counter PRIMARY KEY, body varchar(20) NOT NULL DEFAULT 'empty', state enum('new', 'read') NOT NULL)",
		},
		remove: both("DROP TABLE notes"),
		uses:   []string{"INSERT INTO notes (id) VALUES ($id)"}, shows: []string{"notes"},
	},
	{
		name: "view",
		add:  both("CREATE VIEW totals AS SELECT customer, sum(quantity) AS total FROM orders GROUP BY customer"), remove: both("DROP VIEW totals"),
		shows: []string{"totals"},
	},
	{
		name: "check",
		add: text{"ALTER TABLE orders ADD CONSTRAINT positive CHECK (quantity > 0) NOT VALID", `DELETE FROM orders WHERE quantity <= 0;
			ALTER TABLE orders ADD CONSTRAINT positive CHECK (quantity > 0)`},
		remove: both("ALTER TABLE orders DROP CONSTRAINT positive"),
	},
	{
		name: "trigger",
		add: text{
			`CREATE TABLE audit (id serial PRIMARY KEY, email text);
			CREATE FUNCTION log() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit (email) VALUES (NEW.email); RETURN NEW; END';
			CREATE TRIGGER logged AFTER INSERT ON customers FOR EACH ROW EXECUTE FUNCTION log()`,
			`CREATE TABLE audit (id int AUTO_INCREMENT PRIMARY KEY, email text);
			CREATE TRIGGER logged AFTER INSERT ON customers FOR EACH ROW INSERT INTO audit (email) VALUES (NEW.email)`,
		},
		remove: text{`DROP FUNCTION log() CASCADE;
			DROP TABLE audit`, `DROP TRIGGER logged;
			DROP TABLE audit`},
		shows: []string{"audit"},
	},
	{
		name: "function",
		add: text{
			"CREATE FUNCTION twice(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 2 * n'",
			"CREATE FUNCTION twice(n int) RETURNS int DETERMINISTIC RETURN 2 * n",
		},
		remove: both("DROP FUNCTION twice"),
		uses:   []string{"UPDATE orders SET quantity = twice($n) WHERE id = $some"},
	},
	{
		name:   "generated-column",
		add:    both("ALTER TABLE orders ADD doubled int GENERATED ALWAYS AS (quantity * 2) STORED"),
		remove: both("ALTER TABLE orders DROP COLUMN doubled"),
	},
	{
		name: "particular-types",
		add: text{
			`CREATE TYPE mood AS ENUM ('ok');
			ALTER TYPE mood ADD VALUE 'sad';
			ALTER TABLE orders ADD mood mood DEFAULT 'sad', ADD doc jsonb DEFAULT '{"a": 1.50}', ADD price numeric DEFAULT 19.90,
				ADD opens timetz DEFAULT '09:00+02', ADD host inet DEFAULT '10.0.0.1/8'`,
			`ALTER TABLE orders ADD mood enum('ok', 'sad') DEFAULT 'sad' AFTER id, ADD doc json, ADD day date NOT NULL DEFAULT '0000-00-00',
				ADD price bigint unsigned DEFAULT 18446744073709551615`,
		},
		remove: text{`ALTER TABLE orders DROP mood, DROP doc, DROP price, DROP opens, DROP host;
			DROP TYPE mood`, "ALTER TABLE orders DROP mood, DROP doc, DROP day, DROP price"},
		uses: []string{"UPDATE orders SET mood = '$word' WHERE id = $some", `UPDATE orders SET mood = 'ok', doc = '[$n.10]' WHERE customer = $some`},
	},
	{
		name: "partitions",
		add: text{
			`CREATE TABLE readings (id int PRIMARY KEY, n int) PARTITION BY RANGE (id);
			CREATE TABLE readings_low PARTITION OF readings FOR VALUES FROM (0) TO (20);
			CREATE INDEX ON readings (n)`,
			"CREATE TABLE readings (id int PRIMARY KEY, n int, KEY (n)) PARTITION BY RANGE (id) (PARTITION low VALUES LESS THAN (20))",
		},
		remove: both("DROP TABLE readings"),
		uses:   []string{"INSERT INTO readings VALUES ($some, $n)"}, shows: []string{"readings"},
	},
	{
		name: "shared-sequence",
		add: text{postgres: `CREATE SEQUENCE tickets INCREMENT 5;
			CREATE TABLE desks (id int PRIMARY KEY DEFAULT nextval('tickets'), other int DEFAULT nextval('tickets'))`},
		remove: text{postgres: `DROP TABLE desks;
			DROP SEQUENCE tickets`},
		uses: []string{"INSERT INTO desks DEFAULT VALUES"}, shows: []string{"desks"},
	},
	{
		name:   "materialized-view",
		add:    text{postgres: "CREATE MATERIALIZED VIEW emails AS SELECT email FROM customers"},
		remove: text{postgres: "DROP MATERIALIZED VIEW emails"},
		uses:   []string{"REFRESH MATERIALIZED VIEW emails"}, shows: []string{"emails"},
	},
	{
		name: "large-objects",
		add: text{postgres: `CREATE TABLE files (id int PRIMARY KEY, content oid);
			CREATE VIEW contents AS SELECT id, lo_get(content) FROM files;
			INSERT INTO files VALUES (0, lo_from_bytea(0, 'first'))`},
		remove: text{postgres: "DROP TABLE files CASCADE"},
		uses:   []string{"INSERT INTO files VALUES ($id, lo_from_bytea(0, '$word'))"}, shows: []string{"contents"},
	},
	{
		name:   "event",
		add:    text{mysql: "CREATE EVENT tidy ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DELETE FROM visits"},
		remove: text{mysql: "DROP EVENT tidy"},
	},
}

// rewrite changes the values of a table without a change event for each.
var rewrite = text{
	"ALTER TABLE bulk ALTER n TYPE bigint USING n + 1",
	`CREATE TABLE shadow LIKE bulk;
	INSERT INTO shadow SELECT id, n + 1, filler FROM bulk WHERE id % 7 <> 0;
	RENAME TABLE bulk TO former, shadow TO bulk;
	DROP TABLE former`,
}
