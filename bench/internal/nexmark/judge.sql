-- The results of the queries, for DuckDB. Each query has two parts: the expected rows, and after a line with "=" the same columns of
-- the table result, which is what an engine wrote. Without that part, the columns are taken by name. For byBand, see sections.go.

-- views
CREATE VIEW banded AS SELECT *, dateTime - dateTime % 86400000 AS day, CASE WHEN price < 10000 THEN 1 WHEN price < 1000000 THEN 2 ELSE 3 END AS band FROM bid;
CREATE VIEW valid AS SELECT A.id, A.category, A.seller, A.expires, B.price, B.dateTime, A, B
  FROM auction A JOIN bid B ON A.id = B.auction WHERE B.dateTime BETWEEN A.dateTime AND A.expires;
CREATE VIEW winner AS SELECT * FROM valid QUALIFY row_number() OVER (PARTITION BY id ORDER BY price DESC, dateTime) = 1;

-- q0
SELECT auction, bidder, price, dateTime, extra FROM bid

-- q1
SELECT auction, bidder, 0.908 * price AS price, dateTime, extra FROM bid
=
SELECT auction, bidder, price::DECIMAL(23, 3), dateTime, extra FROM result

-- q2
SELECT auction, price FROM bid WHERE auction % 123 = 0

-- q3
SELECT P.name, P.city, P.state, A.id FROM auction A JOIN person P ON A.seller = P.id WHERE A.category = 10 AND P.state IN ('OR', 'ID', 'CA')

-- q4
SELECT category, sum(price) // count(*) AS price FROM winner GROUP BY category

-- q5
SELECT * FROM (SELECT dateTime - dateTime % 2000 - back AS start, auction, count(*) AS num FROM bid, range(0, 10000, 2000) t(back) GROUP BY ALL)
QUALIFY num = max(num) OVER (PARTITION BY start)
=
SELECT windowStart, unnest(auctions), num FROM result

-- q6
SELECT seller, sum(price) // count(*) AS price
FROM (SELECT * FROM winner QUALIFY row_number() OVER (PARTITION BY seller ORDER BY expires DESC, id DESC) <= 10) GROUP BY seller

-- q7
SELECT B.* FROM bid B JOIN (SELECT dateTime - dateTime % 10000 AS start, max(price) AS highest FROM bid GROUP BY ALL)
ON B.price = highest AND B.dateTime BETWEEN start AND start + 10000

-- q8
SELECT id, name, dateTime - dateTime % 10000 AS windowStart FROM person P
WHERE EXISTS (FROM auction A WHERE A.seller = P.id AND A.dateTime // 10000 = P.dateTime // 10000)

-- q9
SELECT A AS auction, B AS bid FROM winner

-- q10
SELECT concat_ws(',', strftime(epoch_ms(dateTime), '%Y-%m-%d/%H:%M'), auction, bidder, price, dateTime, extra) AS line FROM bid

-- q11
SELECT bidder, count(*) AS bids, min(dateTime) AS sessionStart, max(dateTime) + 10000 AS sessionEnd FROM (
  SELECT *, sum(starts) OVER (PARTITION BY bidder ORDER BY dateTime) AS session FROM (
    SELECT bidder, dateTime, coalesce(dateTime - lag(dateTime) OVER (PARTITION BY bidder ORDER BY dateTime) > 10000, true)::INT AS starts FROM bid)
) GROUP BY bidder, session

-- q12
SELECT bidder, count(*) FROM bid GROUP BY bidder
=
SELECT bidder, sum(bids) FROM result GROUP BY bidder

-- q13
SELECT auction, bidder, price, dateTime, (auction % 10000)::VARCHAR AS value FROM bid

-- q14
SELECT auction, bidder, 0.908 * price, dateTime, extra,
  CASE WHEN hour BETWEEN 8 AND 18 THEN 'day' WHEN hour IN (7, 19) THEN 'other' ELSE 'night' END, length(extra) - length(replace(extra, 'c', ''))
FROM (SELECT *, hour(epoch_ms(dateTime)) AS hour FROM bid) WHERE 0.908 * price > 1000000 AND 0.908 * price < 50000000
=
SELECT auction, bidder, price::DECIMAL(23, 3), dateTime, extra, timeOfDay, cs FROM result

-- q15
SELECT day, byBand(count(*)) AS bids, byBand(count(DISTINCT bidder)) AS bidders, byBand(count(DISTINCT auction)) AS auctions
FROM banded GROUP BY day

-- q16
SELECT channel, day, max(dateTime) AS latest, byBand(count(*)) AS bids, byBand(count(DISTINCT bidder)) AS bidders,
  byBand(count(DISTINCT auction)) AS auctions FROM banded GROUP BY channel, day

-- q17
SELECT auction, day, byBand(count(*)) AS bids, min(price) AS minPrice, max(price) AS maxPrice, sum(price) // count(*) AS meanPrice,
  sum(price) AS sumPrice FROM banded GROUP BY auction, day

-- q18
SELECT auction, bidder, max(dateTime) FROM bid GROUP BY ALL
=
SELECT auction, bidder, if((auction, bidder, price, channel, url, dateTime, extra) IN (FROM bid), dateTime, 0) FROM result

-- q19
SELECT auction, price, row_number() OVER (PARTITION BY auction ORDER BY price DESC) AS place FROM bid QUALIFY place <= 10
=
SELECT auction, price, if((auction, bidder, price, channel, url, dateTime, extra) IN (FROM bid)
  AND count(*) OVER (PARTITION BY auction, dateTime, extra) = 1, place, 0) FROM result

-- q20
SELECT A AS auction, B AS bid FROM bid B JOIN auction A ON B.auction = A.id WHERE A.category = 10

-- q21
SELECT * FROM (
  SELECT auction, bidder, price, channel, coalesce((list_position(['apple', 'google', 'facebook', 'baidu'], lower(channel)) - 1)::VARCHAR,
    regexp_extract(url, '(&|^)channel_id=([^&]*)', 2)) AS channelId FROM bid
) WHERE channelId <> ''

-- q22
SELECT auction, bidder, price, channel, split_part(url, '/', 4) AS dir1, split_part(url, '/', 5) AS dir2, split_part(url, '/', 6) AS dir3 FROM bid

-- q19-plain
SELECT unnest(b), place FROM (SELECT unnest(top) AS b, generate_subscripts(top, 1) AS place FROM written)
