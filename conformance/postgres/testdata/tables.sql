-- The initial tables and rows, created before the connectors start. Each statement is a transaction.
CREATE EXTENSION hstore;
CREATE EXTENSION citext;
CREATE EXTENSION ltree;
CREATE SCHEMA "Other";
CREATE TYPE mood AS ENUM ('sad', 'ok', 'very happy');
CREATE TYPE pair AS (a int, b text);
CREATE DOMAIN email AS varchar(80) CHECK (VALUE LIKE '%@%');
CREATE DOMAIN cents AS numeric(8, 2);

CREATE TABLE numbers (
	id int PRIMARY KEY, small smallint, big bigint NOT NULL DEFAULT 7, single real, twice double precision, exact numeric(9, 2), whole numeric(9), loose numeric,
	coarse numeric(3, -2), cash money, flag boolean DEFAULT true, serial serial, domain cents, object oid
);
CREATE TABLE texts (
	id int PRIMARY KEY, t text, v varchar(20) DEFAULT 'none', c char(5), "one" "char", n name, e mood DEFAULT 'ok', ci citext, j json, jb jsonb, x xml, u uuid,
	address email, path ltree, h hstore, ts tsvector
);
CREATE TABLE raw (id int PRIMARY KEY, b bytea, bit1 bit, bit9 bit(9), bits bit varying(20), loose bit varying);
CREATE TABLE times (
	id int PRIMARY KEY, d date, t time, t3 time(3), tz timetz, ts timestamp, ts0 timestamp(0), ts3 timestamp(3), ts5 timestamp(5), tstz timestamptz, tstz3 timestamptz(3),
	i interval, made timestamp DEFAULT '2020-01-02 03:04:05'
);
CREATE TABLE nets (id int PRIMARY KEY, i inet, c cidr, m macaddr, m8 macaddr8);
CREATE TABLE shapes (id int PRIMARY KEY, p point, l line, b box, ci circle, po polygon, pa path, ls lseg, pr pair);
CREATE TABLE ranges (id int PRIMARY KEY, i4 int4range, i8 int8range, n numrange, ts tsrange, tstz tstzrange, d daterange, m int4multirange);
CREATE TABLE lists (
	id int PRIMARY KEY, i int[], s smallint[], b bigint[], t text[], v varchar(5)[], n numeric(5, 1)[], l numeric[], f real[], d double precision[], bo boolean[], u uuid[],
	da date[], ts timestamp[], tstz timestamptz[], j jsonb[], e mood[], inet inet[], by bytea[]
);
CREATE TABLE wide (id int PRIMARY KEY, short text, long text, raw bytea, list text[]);
ALTER TABLE wide ALTER long SET STORAGE EXTERNAL, ALTER raw SET STORAGE EXTERNAL, ALTER list SET STORAGE EXTERNAL;
COMMENT ON COLUMN texts.t IS 'Any text';
CREATE TABLE pairs (a int, b text, c text NOT NULL, PRIMARY KEY (b, a));
CREATE TABLE full_rows (id int PRIMARY KEY, t text);
ALTER TABLE full_rows REPLICA IDENTITY FULL;
CREATE TABLE keyless (a int, t text);
ALTER TABLE keyless REPLICA IDENTITY FULL;
CREATE TABLE by_index (id int PRIMARY KEY, code text NOT NULL, t text);
CREATE UNIQUE INDEX by_code ON by_index (code);
ALTER TABLE by_index REPLICA IDENTITY USING INDEX by_code;
CREATE TABLE unique_only (code text NOT NULL UNIQUE, t text);
ALTER TABLE unique_only REPLICA IDENTITY FULL;
CREATE TABLE "Other"."Mixed Case" ("Id" int PRIMARY KEY, "A Name" text, "sum" int GENERATED ALWAYS AS ("Id" * 2) STORED);
CREATE TABLE parts (id int, area int, PRIMARY KEY (id, area)) PARTITION BY LIST (area);
CREATE TABLE parts_1 PARTITION OF parts FOR VALUES IN (1);
CREATE TABLE parts_2 PARTITION OF parts FOR VALUES IN (2);
CREATE TABLE outbox (
	id uuid PRIMARY KEY, aggregatetype varchar(255) NOT NULL, aggregateid varchar(255) NOT NULL, type varchar(255) NOT NULL, payload jsonb, at timestamp, version int DEFAULT 1, place int DEFAULT 0
);
CREATE TABLE done (id int PRIMARY KEY);

INSERT INTO numbers VALUES (1, 2, 3, 1.5, 2.25, 123.4, 99, 12345678901234567890.123, 1200, '$12.50', false, 1, 1.5, 5);
INSERT INTO numbers (id) VALUES (2);
INSERT INTO texts VALUES (
	1, 'Zwölf', 'v', 'c', 'x', 'n', 'sad', 'CI', '{"a": [1,  2]}', '{"b": 1, "a": null}', '<a>1</a>', 'F47AC10B-58CC-4372-A567-0E02B2C3D479', 'a@b', 'top.down', 'a=>1, b=>NULL', 'a fat cat'
);
INSERT INTO texts (id) VALUES (2);
INSERT INTO raw VALUES (1, '\x00ff10', B'1', B'101010101', B'11111', B'1');
INSERT INTO times VALUES (
	1, '2024-02-29', '13:14:15.123456', '13:14:15.123', '13:14:15.5+02', '2024-02-29 13:14:15.123456', '2024-02-29 13:14:15', '2024-02-29 13:14:15.123',
	'2024-02-29 13:14:15.12345', '2024-02-29 13:14:15.123456+02', '2024-02-29 13:14:15.123+02', '1 year 2 mons 3 days 04:05:06.789'
);
INSERT INTO nets VALUES (1, '10.0.0.1/8', '10.0.0.0/8', '08:00:2b:01:02:03', '08:00:2b:01:02:03:04:05');
INSERT INTO shapes VALUES (1, '(1,2)', '{1,2,3}', '(1,2),(3,4)', '<(1,2),3>', '((1,2),(3,4),(5,6))', '[(1,2),(3,4)]', '[(1,2),(3,4)]', '(1,x)');
INSERT INTO ranges VALUES (1, '[1,5)', '[1,5]', '(1.5,2.5]', '[2024-01-01,2024-01-02)', '[2024-01-01 00:00+00,2024-01-02 00:00+00)', '[2024-01-01,2024-01-02]', '{[1,2),[4,5)}');
INSERT INTO lists VALUES (
	1, '{1,NULL,3}', '{1}', '{2}', '{a,"b,c",NULL,"d\"e"}', '{v}', '{1.5}', '{1.25,2}', '{1.5}', '{2.5}', '{t,f}', '{F47AC10B-58CC-4372-A567-0E02B2C3D479}',
	'{2024-02-29}', '{2024-02-29 13:14:15.123456}', '{2024-02-29 13:14:15+02}', '{"{\"a\": 1}"}', '{sad,ok}', '{10.0.0.1}', '{"\\x01"}'
);
INSERT INTO wide SELECT 1, 's', repeat('long ', 2000), decode(repeat('ab', 9000), 'hex'), array[repeat('item ', 2000)];
INSERT INTO pairs VALUES (1, 'x', 'y');
INSERT INTO full_rows VALUES (1, 'a');
INSERT INTO keyless VALUES (1, 'a');
INSERT INTO by_index VALUES (1, 'a', 't');
INSERT INTO unique_only VALUES ('a', 't');
INSERT INTO "Other"."Mixed Case" VALUES (1, 'n');
INSERT INTO parts VALUES (1, 1), (2, 2);
INSERT INTO outbox VALUES ('00000000-0000-0000-0000-000000000001', 'order', '7', 'OrderPlaced', '{"id": 7, "items": [{"n": 1}]}', '2024-02-29 13:14:15.123456');
