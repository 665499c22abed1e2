-- Writes the other files of this folder: psql -X -v ON_ERROR_STOP=1 -f export.sql
SET TimeZone = 'Europe/Amsterdam';
CREATE TEMP TABLE samples (
  _key bigint, note text, flag boolean, price numeric(8, 2), exact numeric, ratio float8, big bigint, bytes bytea,
  moment timestamptz, day date, tags text[], grid integer[][], flags boolean[], moments timestamptz[], details jsonb
);
INSERT INTO samples VALUES
  (1, '', true, 1.10, 0.12345678901234567890120, 0.1::float8 + 0.2, 9007199254740993, '\x00ff',
    '2024-07-01 09:30:00.123456Z', '2024-02-29', ARRAY['a', 'b c', '', NULL, 'NULL', 'q"\,{}'], '{{1,2},{3,4}}', '{t,f}',
    '{2024-01-01 00:00Z}', '{"id": 9007199254740993, "scores": {"7": 0.5}}'),
  (2, NULL, false, -5, 1.10, 'NaN', -1, '', '1883-01-01 00:00Z', NULL, '{}', '{}', '{}', '{}', NULL),
  (9007199254740993, e'# "a",\r\n\\N ', false, 0, 7, '-Infinity', 0, '', '1969-12-31 23:59:59.9995Z', NULL, '{}', '{}', '{}', '{}', NULL);
\copy samples TO 'samples.csv' (FORMAT csv, HEADER)
SELECT to_json(samples) FROM samples \g (format=unaligned tuples_only) samples.jsonl
