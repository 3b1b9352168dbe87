SET sql_mode = 'STRICT_ALL_TABLES';;
/*!80400 SET restrict_fk_on_non_standard_key = OFF */;;
ALTER DATABASE CHARACTER SET latin1;;
CREATE PROCEDURE early(a varchar(5)) SELECT collation(a);;
ALTER DATABASE CHARACTER SET utf8mb4 COLLATE utf8mb4_unicode_ci;;
CREATE TABLE users (
  id bigint unsigned NOT NULL AUTO_INCREMENT PRIMARY KEY,
  email varchar(60) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
  nick varchar(20) COMMENT 'a, (b\n''c''',
  `odd, ``name` int DEFAULT -1,
  mood enum('👍', '👎', 'why?') COLLATE utf8mb4_bin NOT NULL DEFAULT '👎',
  greeting varchar(9) NOT NULL DEFAULT 'hi 👋',
  secret int INVISIBLE DEFAULT 7,
  born date NOT NULL DEFAULT '0000-00-00',
  seen timestamp(3) NOT NULL DEFAULT current_timestamp(3) ON UPDATE current_timestamp(3),
  since timestamp NULL DEFAULT '2020-01-02 03:04:05',
  flags bit(3) DEFAULT b'101',
  price decimal(8,2) DEFAULT 1.5,
  token varchar(40) DEFAULT (concat('t', 'x')),
  doc json,
  bio text,
  shout varchar(20) AS (upper(nick)) VIRTUAL,
  twice decimal(9,2) AS (price * 2) STORED,
  KEY z_first (nick DESC), UNIQUE KEY by_nick (nick), FULLTEXT KEY words (bio), KEY a_second (bio(10), price), UNIQUE KEY by_email (email),
  CONSTRAINT cheap CHECK (price < 1000 AND nick <> 'a, (b')
) AUTO_INCREMENT=500 ROW_FORMAT=DYNAMIC COMMENT='the users' STATS_PERSISTENT=0;;
CREATE TABLE pages (url text, owner bigint unsigned, PRIMARY KEY (url(100)),
  CONSTRAINT owned FOREIGN KEY (owner) REFERENCES users (id) ON DELETE CASCADE) CHARACTER SET latin1;;
CREATE TABLE lines_of (head int NOT NULL, n int NOT NULL AUTO_INCREMENT, v int, PRIMARY KEY (head, n), KEY before_it (v), KEY its (n));;
CREATE TABLE tags (name varchar(20) NOT NULL, weight int, UNIQUE KEY one (name), FOREIGN KEY (weight) REFERENCES lines_of (head) ON UPDATE RESTRICT);;
CREATE TABLE audit (id int AUTO_INCREMENT PRIMARY KEY, what text);;
CREATE TABLE legacy (head int, n int AUTO_INCREMENT, v char(3), PRIMARY KEY (head, n), KEY (v)) ENGINE=MyISAM ROW_FORMAT=FIXED;;
CREATE TABLE places (id int PRIMARY KEY, spot point NOT NULL, SPATIAL KEY (spot));;
CREATE TABLE readings (id int, day date, PRIMARY KEY (id, day)) PARTITION BY RANGE (year(day))
  (PARTITION p1 VALUES LESS THAN (2021), PARTITION p2 VALUES LESS THAN (2022), PARTITION p3 VALUES LESS THAN (2023));;
CREATE TABLE spread (id int PRIMARY KEY) PARTITION BY HASH (id) PARTITIONS 3;;
CREATE TABLE digits (n int PRIMARY KEY);;
INSERT INTO digits VALUES (0), (1), (2), (3), (4), (5), (6), (7), (8), (9), (10);;
INSERT INTO users (email) SELECT concat(a.n, '.', b.n, '.', c.n) FROM digits a, digits b, digits c;;
INSERT INTO lines_of (head) SELECT id FROM users;;
INSERT INTO legacy (head) VALUES (1), (2), (2);;
INSERT INTO pages VALUES ('/a', 500);;
CREATE FUNCTION half(n int) RETURNS int DETERMINISTIC RETURN n DIV 2;;
CREATE VIEW z_base AS SELECT id, half(id) AS a_top, 'é' AS letter FROM users WHERE price > 1 AND (nick IS NULL OR nick LIKE 'a%');;
CREATE ALGORITHM=MERGE SQL SECURITY INVOKER VIEW a_top AS SELECT id FROM z_base WITH CHECK OPTION;;
CREATE TRIGGER z_runs_first BEFORE INSERT ON users FOR EACH ROW SET NEW.nick = concat(NEW.nick, '1');;
CREATE TRIGGER a_runs_last BEFORE INSERT ON users FOR EACH ROW SET NEW.nick = concat(NEW.nick, '3');;
CREATE TRIGGER m_between BEFORE INSERT ON users FOR EACH ROW FOLLOWS z_runs_first SET NEW.nick = concat(NEW.nick, '2');;
SET @mode = @@sql_mode, sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES,PIPES_AS_CONCAT', time_zone = '+09:00', NAMES latin1;;
CREATE TRIGGER "logged" AFTER INSERT ON "users" FOR EACH ROW BEGIN
  -- it's a comment
  INSERT INTO "audit" (what) VALUES ('\' || NEW.email);
END;;
CREATE PROCEDURE tidy(IN below int) MODIFIES SQL DATA COMMENT 'tidies' DELETE FROM "audit" WHERE id < below;;
CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01 03:00:00' DO CALL tidy(5);;
SET sql_mode = @mode, time_zone = '+00:00', NAMES utf8mb4;;
/*M! CREATE SEQUENCE tickets START 100 INCREMENT 5 CACHE 2 */;;
/*M! CREATE TABLE desks (id int PRIMARY KEY DEFAULT nextval(tickets), address inet6, note text COMPRESSED, KEY (address)) */;;
/*M! INSERT INTO desks () VALUES (), (), (), () */;;
/*M! CREATE TABLE prices (id int PRIMARY KEY, n int, KEY (n)) WITH SYSTEM VERSIONING */;;
/*M! CREATE TABLE stays (id int PRIMARY KEY, a date NOT NULL, b date NOT NULL, PERIOD FOR p (a, b)) ENGINE=Aria */;;
/*!80000 CREATE TABLE modern (id int PRIMARY KEY, v varchar(9) COLLATE utf8mb4_0900_ai_ci, KEY by_case ((lower(v))), KEY unused (v) INVISIBLE, CONSTRAINT idle CHECK (id > 0) NOT ENFORCED) */;;
