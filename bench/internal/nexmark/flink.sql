-- The queries for Flink. A query that updates its results names their key. They follow those of the Nexmark suite, with the columns of
-- examples/nexmark. Times are formatted only where the result is text, and the table offer has the numbers of the bids.

-- q0
SELECT auction, bidder, price, dateTime, extra FROM bid

-- q1
SELECT auction, bidder, 0.908 * price AS price, dateTime, extra FROM bid

-- q2
SELECT auction, price FROM offer WHERE MOD(auction, 123) = 0

-- q3
SELECT P.name, P.city, P.state, A.id FROM auction A JOIN person P ON A.seller = P.id
WHERE A.category = 10 AND P.state IN ('OR', 'ID', 'CA')

-- q4 category
SELECT category, AVG(best) AS price FROM (
  SELECT A.category, MAX(B.price) AS best FROM auction A JOIN offer B ON A.id = B.auction
  WHERE B.dateTime BETWEEN A.dateTime AND A.expires GROUP BY A.id, A.category
) GROUP BY category

-- q5
WITH counts AS (
  SELECT auction, COUNT(*) AS num, window_start, window_end
  FROM TABLE(HOP(TABLE offer, DESCRIPTOR(ts), INTERVAL '2' SECOND, INTERVAL '10' SECOND)) GROUP BY auction, window_start, window_end)
SELECT millis(C.window_start) AS windowStart, C.num, ARRAY[C.auction] AS auctions
FROM counts C JOIN (SELECT MAX(num) AS most, window_start, window_end FROM counts GROUP BY window_start, window_end) M
ON C.window_start = M.window_start AND C.window_end = M.window_end AND C.num >= M.most

-- q7
WITH periods AS (SELECT * FROM TABLE(TUMBLE(TABLE bid, DESCRIPTOR(ts), INTERVAL '10' SECOND))),
  highest AS (SELECT MAX(price) AS price, window_start, window_end FROM periods GROUP BY window_start, window_end)
SELECT B.auction, B.bidder, B.price, B.channel, B.url, B.dateTime, B.extra
FROM periods B JOIN highest H ON B.window_start = H.window_start AND B.window_end = H.window_end AND B.price = H.price
UNION ALL
SELECT B.auction, B.bidder, B.price, B.channel, B.url, B.dateTime, B.extra
FROM bid B JOIN highest H ON B.dateTime = millis(H.window_end) AND B.price = H.price WHERE MOD(B.dateTime, 10000) = 0

-- q8
SELECT P.id, P.name, millis(P.window_start) AS windowStart FROM (
  SELECT id, name, window_start, window_end FROM TABLE(TUMBLE(TABLE person, DESCRIPTOR(ts), INTERVAL '10' SECOND))
  GROUP BY id, name, window_start, window_end
) P JOIN (
  SELECT seller, window_start, window_end FROM TABLE(TUMBLE(TABLE auction, DESCRIPTOR(ts), INTERVAL '10' SECOND))
  GROUP BY seller, window_start, window_end
) A ON P.id = A.seller AND P.window_start = A.window_start AND P.window_end = A.window_end

-- q9 id
SELECT id,
  CAST(ROW(id, itemName, description, initialBid, reserve, opened, expires, seller, category, auctionExtra) AS $AUCTION) AS auction,
  CAST(ROW(id, bidder, price, channel, url, dateTime, extra) AS $BID) AS bid
FROM (
  SELECT A.id, A.itemName, A.description, A.initialBid, A.reserve, A.dateTime AS opened, A.expires, A.seller, A.category,
    A.extra AS auctionExtra, B.bidder, B.price, B.channel, B.url, B.dateTime, B.extra,
    ROW_NUMBER() OVER (PARTITION BY A.id ORDER BY B.price DESC, B.dateTime) AS place
  FROM auction A JOIN bid B ON A.id = B.auction WHERE B.dateTime BETWEEN A.dateTime AND A.expires
) WHERE place <= 1

-- q10
SELECT CONCAT_WS(',', DATE_FORMAT(ts, 'yyyy-MM-dd/HH:mm'), CAST(auction AS STRING), CAST(bidder AS STRING), CAST(price AS STRING),
  CAST(dateTime AS STRING), extra) AS line FROM bid

-- q11
SELECT bidder, COUNT(*) AS bids, millis(SESSION_START(ts, INTERVAL '10' SECOND)) AS sessionStart,
  millis(SESSION_END(ts, INTERVAL '10' SECOND)) AS sessionEnd
FROM offer GROUP BY bidder, SESSION(ts, INTERVAL '10' SECOND)

-- q12
WITH arrivals AS (SELECT *, PROCTIME() AS arrival FROM offer)
SELECT bidder, COUNT(*) AS bids, millis(window_start) AS sessionStart, millis(window_end) AS sessionEnd
FROM TABLE(TUMBLE(TABLE arrivals, DESCRIPTOR(arrival), INTERVAL '10' SECOND)) GROUP BY bidder, window_start, window_end

-- q13
SELECT auction, bidder, price, dateTime, side(MOD(auction, 10000)) AS `value` FROM offer

-- q14
SELECT auction, bidder, 0.908 * price AS price, dateTime, extra,
  CASE WHEN HOUR(ts) BETWEEN 8 AND 18 THEN 'day' WHEN HOUR(ts) <= 6 OR HOUR(ts) >= 20 THEN 'night' ELSE 'other' END AS timeOfDay,
  countC(extra) AS cs
FROM bid WHERE 0.908 * price > 1000000 AND 0.908 * price < 50000000

-- q15 day
SELECT `day`, byBand(count(*)) AS bids, byBand(count(DISTINCT bidder)) AS bidders,
  byBand(count(DISTINCT auction)) AS auctions FROM daily_offer GROUP BY `day`

-- q16 channel day
SELECT channel, `day`, MAX(dateTime) AS latest, byBand(count(*)) AS bids, byBand(count(DISTINCT bidder)) AS bidders,
  byBand(count(DISTINCT auction)) AS auctions FROM daily_bid GROUP BY channel, `day`

-- q17 auction day
SELECT auction, `day`, byBand(count(*)) AS bids, MIN(price) AS minPrice, MAX(price) AS maxPrice, AVG(price) AS meanPrice, SUM(price) AS sumPrice
FROM daily_offer GROUP BY auction, `day`

-- q18 auction bidder
SELECT auction, bidder, price, channel, url, dateTime, extra
FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY bidder, auction ORDER BY ts DESC) AS place FROM bid) WHERE place <= 1

-- q19 auction place
SELECT auction, bidder, price, channel, url, dateTime, extra, place
FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY auction ORDER BY price DESC) AS place FROM bid) WHERE place <= 10

-- q20
SELECT CAST(ROW(A.id, A.itemName, A.description, A.initialBid, A.reserve, A.dateTime, A.expires, A.seller, A.category, A.extra) AS $AUCTION)
  AS auction, CAST(ROW(B.auction, B.bidder, B.price, B.channel, B.url, B.dateTime, B.extra) AS $BID) AS bid
FROM bid B JOIN auction A ON B.auction = A.id WHERE A.category = 10

-- q21
SELECT * FROM (
  SELECT auction, bidder, price, channel,
    CASE LOWER(channel) WHEN 'apple' THEN '0' WHEN 'google' THEN '1' WHEN 'facebook' THEN '2' WHEN 'baidu' THEN '3'
    ELSE SPLIT_INDEX(SPLIT_INDEX(url, '&channel_id=', 1), '&', 0) END AS channelId
  FROM bid
) WHERE channelId IS NOT NULL

-- q22
SELECT auction, bidder, price, channel, SPLIT_INDEX(url, '/', 3) AS dir1, SPLIT_INDEX(url, '/', 4) AS dir2, SPLIT_INDEX(url, '/', 5) AS dir3
FROM bid
