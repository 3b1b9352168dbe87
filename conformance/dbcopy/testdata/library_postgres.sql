CREATE TYPE binding AS ENUM ('paper', 'cloth', 'e-book');
CREATE DOMAIN year AS int CHECK (VALUE BETWEEN 1450 AND 2200);
CREATE SCHEMA audit;
CREATE SEQUENCE book_numbers;
CREATE SEQUENCE receipts START 500;
CREATE TABLE branch (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text NOT NULL UNIQUE, manager int NOT NULL);
CREATE TABLE clerk (id serial PRIMARY KEY, name varchar(40) NOT NULL, branch int NOT NULL REFERENCES branch ON UPDATE CASCADE, photo bytea);
ALTER TABLE branch ADD FOREIGN KEY (manager) REFERENCES clerk DEFERRABLE INITIALLY DEFERRED;
CREATE TABLE book (id int PRIMARY KEY DEFAULT nextval('book_numbers'), title text NOT NULL, language char(12) NOT NULL DEFAULT 'English',
	published year, binding binding DEFAULT 'paper', subjects text[], price numeric(6,2) NOT NULL, copies smallint NOT NULL,
	worth numeric(9,2) GENERATED ALWAYS AS (price * copies) STORED, words tsvector NOT NULL, changed timestamptz NOT NULL DEFAULT now());
CREATE TABLE loan (id bigserial, day date NOT NULL, book int NOT NULL REFERENCES book ON UPDATE CASCADE ON DELETE CASCADE,
	clerk int REFERENCES clerk ON DELETE SET NULL, period tsrange, PRIMARY KEY (day, id)) PARTITION BY RANGE (day);
CREATE TABLE loan_2025 PARTITION OF loan FOR VALUES FROM ('2025-01-01') TO ('2026-01-01');
CREATE TABLE loan_later PARTITION OF loan DEFAULT;
CREATE TABLE audit.book (id serial PRIMARY KEY, what text NOT NULL);
CREATE TABLE "Empty Shelf" ("Row" int, "Place" text, PRIMARY KEY ("Row", "Place"));
CREATE VIEW titles AS SELECT title FROM book;
CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.changed = clock_timestamp(); NEW.words = to_tsvector('simple', NEW.title); RETURN NEW; END $$;
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO audit.book (what) VALUES (TG_OP); RETURN NULL; END $$;
CREATE TRIGGER touch BEFORE INSERT OR UPDATE ON book FOR EACH ROW EXECUTE FUNCTION touch();
CREATE TRIGGER note AFTER INSERT OR UPDATE OR DELETE ON book FOR EACH ROW EXECUTE FUNCTION note();
BEGIN;
INSERT INTO branch (name, manager) VALUES ('North', 1), ('South', 2);
INSERT INTO clerk (name, branch, photo) VALUES ('Ann', 1, '\x89504e47'), ('Bo', 2, NULL), ('Cy', 2, '');
COMMIT;
INSERT INTO book (title, published, binding, subjects, price, copies)
	SELECT 'Volume ' || n, 1900 + n % 100, (enum_range(NULL::binding))[1 + n % 3], ARRAY['art', 'war and peace'], n / 7.0, n % 9 FROM generate_series(1, 300) n;
INSERT INTO loan (day, book, clerk, period) SELECT date '2025-12-01' + n % 60, 1 + n % 300, 1 + n % 3, tsrange('2025-12-01', NULL) FROM generate_series(1, 2000) n;
SELECT nextval('receipts');
