-- Makes a new schema look like one of an older version, for psql with the variables schema and version (1 or 2).
-- It keeps the keys. Only an upgrade and a refusal can be tested on it, because swap() no longer works.
SET search_path = :"schema";

DROP TABLE leases, doubt_keys, doubt_heartbeats, doubt_index CASCADE;
CREATE VIEW cells_readable AS SELECT ''::text AS scope FROM cells;
DROP TYPE swapped_one CASCADE;
DROP FUNCTION gateway_version, same_owner, keeps_snapshot, check_claim, prepare_commit, swap_fast, swap_many,
    doubt_index_state, sync_doubts, search_doubts, list_doubts, update_doubts, page_doubts,
    finish(text, bytea), finish(text, integer, jsonb, bytea), finish(text, integer, jsonb, text);

CREATE OR REPLACE FUNCTION schema_version() RETURNS integer LANGUAGE sql IMMUTABLE RETURN :version;
CREATE OR REPLACE FUNCTION greet(
    OUT version integer, OUT at timestamptz, OUT process integer, OUT isolation text, OUT synchronous text,
    OUT fsync text, OUT standbys text
) LANGUAGE sql AS $$ SELECT schema_version(), now(), pg_backend_pid(), 'read committed', 'on', 'on', '' $$
    SET search_path = :"schema";

SELECT :version = 1 AS is_version_1 \gset
\if :is_version_1
DROP FUNCTION record_number, record_fields, record_response, read_claim, must_own, confirm;
\else
CREATE FUNCTION finish(claim text, record bytea) RETURNS void LANGUAGE sql AS '';
CREATE FUNCTION finish(claim text, status integer, headers jsonb, body bytea) RETURNS void LANGUAGE sql AS '';
REVOKE ALL ON FUNCTION finish(text, bytea), finish(text, integer, jsonb, bytea) FROM PUBLIC;
SELECT 'GRANT EXECUTE ON FUNCTION finish(text, bytea), finish(text, integer, jsonb, bytea) TO service'
WHERE has_function_privilege('service', 'confirm(text)', 'EXECUTE') \gexec
\endif
