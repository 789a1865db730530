-- Upgrades every older schema of Idem's PostgreSQL store.  "idem init --upgrade" runs it.  For psql, by the schema's
-- owner, with postgres.sql in the same directory:
--
--   psql -X -v ON_ERROR_STOP=1 -f postgres-upgrade.sql DATABASE
--
-- It takes the variables of postgres.sql.  It is one transaction, rewrites no row, and keeps all rights.  It takes no
-- lock that a gateway or a service would wait for.
--
-- The older schemas, each of which may also lack functions of the fast path or the index of doubts:
--
--   version 1   has no finish()
--   version 2   has no table leases, and its finish() returns nothing and takes a body without a type for bytea
--   version 3   has older functions, unless it has the revision of postgres.sql

\if :{?schema}
\else
\set schema idem
\endif

BEGIN;

SET LOCAL search_path = :"schema", pg_temp;

DO $$
DECLARE
	taken text;
BEGIN
	-- Replicas that start together upgrade one after the other.
	PERFORM pg_advisory_xact_lock(hashtext('idem upgrade'), 'cells'::regclass::oid::integer);
	IF schema_version() NOT BETWEEN 1 AND 3 THEN
		RAISE EXCEPTION 'the schema "%" has version %, which this file does not know', current_schema(), schema_version();
	END IF;
	-- The functions run as their owner, who must own the tables.
	PERFORM set_config('role', pg_get_userbyid(relowner), true) FROM pg_class WHERE oid = 'cells'::regclass;

	-- The last block of this file reads these three settings.
	PERFORM set_config('idem.former_revision', coalesce(substring(prosrc FROM 'revision_([0-9]+)'), '0'), true)
	FROM pg_proc WHERE oid = 'schema_version()'::regprocedure;
	PERFORM set_config('idem.former_functions', array_agg(oid)::text, true)
	FROM pg_proc WHERE pronamespace = quote_ident(current_schema())::regnamespace;
	PERFORM set_config('idem.finish_grants', '', true);
	IF schema_version() = 3 THEN
		RETURN;
	END IF;

	-- postgres.sql would take an application's object with one of the new names for its own.
	SELECT name INTO taken
	FROM unnest(ARRAY['leases', 'current_cells']) AS name WHERE to_regclass(name) IS NOT NULL
	UNION ALL
	SELECT name
	FROM unnest(ARRAY['gateway_version()', 'same_owner(bytea, bytea)', 'keeps_snapshot()', 'check_claim(bytea, bytea, bytea)',
		'prepare_commit()', 'finish(text, integer, jsonb, text)']) AS name WHERE to_regprocedure(name) IS NOT NULL;
	IF FOUND THEN
		RAISE duplicate_object USING MESSAGE = format('"%s" already exists', taken);
	END IF;

	-- A function cannot be given another result type, so finish() is dropped, and its rights are granted again.
	IF schema_version() = 2 THEN
		PERFORM set_config('idem.finish_grants', string_agg(format('GRANT EXECUTE ON FUNCTION %s TO %s %s;',
			p.oid::regprocedure, CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END,
			CASE WHEN a.is_grantable THEN 'WITH GRANT OPTION' END), ''), true)
		FROM pg_proc p, aclexplode(coalesce(p.proacl, acldefault('f', p.proowner))) a
		WHERE p.oid IN ('finish(text, bytea)'::regprocedure, 'finish(text, integer, jsonb, bytea)'::regprocedure);
		DROP FUNCTION finish(text, bytea), finish(text, integer, jsonb, bytea);
	END IF;
END
$$;

-- In Idem's source, this file is schema.sql.
\set is_upgrade yes
\ir postgres.sql
\unset is_upgrade

DO $$
DECLARE
	name text;
	former_revision CONSTANT integer := current_setting('idem.former_revision');
BEGIN
	IF former_revision > (
		SELECT substring(prosrc FROM 'revision_([0-9]+)')::integer FROM pg_proc WHERE oid = 'schema_version()'::regprocedure)
	THEN
		RAISE EXCEPTION 'the schema "%" has revision %, which is newer than this file', current_schema(), former_revision;
	END IF;

	FOR name IN
		SELECT oid::regprocedure FROM pg_proc
		WHERE pronamespace = quote_ident(current_schema())::regnamespace
			AND oid <> ALL (current_setting('idem.former_functions')::oid[])
			AND oid <> 'finish(text, integer, jsonb, text)'::regprocedure -- it runs with its caller's rights
	LOOP
		EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', name);
	END LOOP;
	EXECUTE current_setting('idem.finish_grants');

	-- Whoever may call swap() is a gateway.
	FOR name IN
		SELECT CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END
		FROM pg_proc p, aclexplode(coalesce(p.proacl, acldefault('f', p.proowner))) a WHERE p.oid = 'swap'::regproc
	LOOP
		EXECUTE 'GRANT EXECUTE ON FUNCTION swap_one, swap_many, claim_one, doubt_index_state, sync_doubts, '
			'search_doubts, update_doubts, page_doubts TO ' || name;
	END LOOP;
END
$$;

COMMIT;
