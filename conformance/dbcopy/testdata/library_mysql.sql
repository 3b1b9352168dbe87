SET foreign_key_checks = 0;
CREATE TABLE branch (id tinyint unsigned AUTO_INCREMENT PRIMARY KEY, name varchar(20) NOT NULL UNIQUE, manager smallint unsigned NOT NULL,
	place geometry NOT NULL, CONSTRAINT manages FOREIGN KEY (manager) REFERENCES clerk (id));
CREATE TABLE clerk (id smallint unsigned AUTO_INCREMENT PRIMARY KEY, name varchar(40) NOT NULL, branch tinyint unsigned NOT NULL, photo blob,
	active boolean NOT NULL DEFAULT true, CONSTRAINT works FOREIGN KEY (branch) REFERENCES branch (id));
CREATE TABLE book (id int AUTO_INCREMENT PRIMARY KEY, title varchar(128) NOT NULL, language char(12) NOT NULL DEFAULT 'English', published year,
	binding enum('paper', 'cloth', 'e-book') DEFAULT 'paper', subjects set('art', 'war and peace'), price decimal(6,2) NOT NULL, copies smallint NOT NULL,
	worth decimal(9,2) AS (price * copies) STORED, initial char(1) AS (left(title, 1)) VIRTUAL, added datetime(6) NOT NULL,
	changed timestamp(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6) ON UPDATE CURRENT_TIMESTAMP(6));
CREATE TABLE book_text (id int PRIMARY KEY, title varchar(128) NOT NULL, FULLTEXT KEY (title));
CREATE TABLE review (id int AUTO_INCREMENT PRIMARY KEY, book int NOT NULL, CONSTRAINT reviews FOREIGN KEY (book) REFERENCES book (id) ON DELETE CASCADE);
CREATE TABLE loan (id bigint AUTO_INCREMENT, day date NOT NULL, book int NOT NULL, clerk smallint unsigned, PRIMARY KEY (id, day))
	PARTITION BY RANGE (year(day)) (PARTITION p2025 VALUES LESS THAN (2026), PARTITION later VALUES LESS THAN MAXVALUE);
CREATE TABLE `Empty Shelf` (`Row` int, `Place` varchar(9), PRIMARY KEY (`Row`, `Place`));
CREATE VIEW titles AS SELECT title FROM book;
CREATE TRIGGER stamp BEFORE INSERT ON book FOR EACH ROW SET NEW.added = sysdate(6);
CREATE TRIGGER index_title AFTER INSERT ON book FOR EACH ROW INSERT INTO book_text VALUES (NEW.id, NEW.title);
CREATE TRIGGER forget_title AFTER DELETE ON book FOR EACH ROW DELETE FROM book_text WHERE id = OLD.id;
INSERT INTO branch (name, manager, place) VALUES ('North', 1, point(1, 2)), ('South', 2, point(-3.5, 4));
INSERT INTO clerk (name, branch, photo) VALUES ('Ann', 1, 0x89504e47), ('Bo', 2, NULL), ('Cy', 2, '');
INSERT INTO book (title, published, binding, subjects, price, copies, added) WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < 300)
	SELECT concat('Volume ', n), 1901 + n % 100, 1 + n % 3, 'art,war and peace', round(n / 7, 2), n % 9, now() FROM s;
INSERT INTO loan (day, book, clerk) SELECT DATE '2025-12-01' + INTERVAL book.id % 60 DAY, book.id, clerk.id FROM book, clerk;
INSERT INTO review (book) VALUES (1), (299);
SET foreign_key_checks = 1;
