-- The fast path: optional functions that halve the server's work for first requests.
--
-- It fits versions 2 and 3 of the schema and changes nothing that exists, not even the version.  A new schema has it.
-- Running gateways begin to use it within seconds, and older ones ignore it.  By hand, as one transaction:
--
--   psql -X -1 -v ON_ERROR_STOP=1 -f postgres-fast.sql DATABASE
--
--   -v schema=NAME    instead of "idem"
--
-- Gateways use a function only if they may also call those before it.  So "DROP FUNCTION idem.swap_fast" turns it all
-- off, also under running gateways.

\if :{?schema}
\else
\set schema idem
\endif

SET LOCAL search_path = :"schema", pg_temp;

DO $$
BEGIN
	IF schema_version() NOT IN (2, 3) THEN
		RAISE EXCEPTION 'the schema "%" is of version %, and this file is for versions 2 and 3', current_schema(),
			schema_version();
	END IF;
	-- The function runs as its owner, who must own the table.
	PERFORM set_config('role', pg_get_userbyid(relowner), true) FROM pg_class WHERE oid = 'cells'::regclass;
END
$$;

-- Does what swap() does for the three common steps, with one statement for all steps of a kind: it inserts new cells,
-- completes claims that nobody has renewed or waited for, and reads stored responses.
--
-- A step without a row in the result had no effect, and the gateway repeats it with swap().  That must be another
-- transaction: swap() takes its locks in the order of the keys, and could deadlock after the locks taken here.  This
-- function waits only while it inserts, which it does first and in that same order.
--
-- The settings fix the plans at one index lookup for each step, whatever the statistics say.
CREATE OR REPLACE FUNCTION swap_fast(
	scopes bytea[], keys bytea[], expects bytea[], tags bytea[], states text[], attempts bigint[],
	leases_ms bigint[], retains_ms bigint[], fingerprints bytea[], payloads bytea[], wants boolean[],
	not_afters timestamptz[], patience_ms integer
) RETURNS SETOF swapped
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	SET plan_cache_mode = force_generic_plan
	SET enable_seqscan = off
	SET enable_bitmapscan = off
	SET enable_hashjoin = off
	SET enable_mergejoin = off
	SET jit = off
	AS $$
DECLARE
	steps CONSTANT integer := cardinality(keys);
	at timestamptz := clock_timestamp();
	inserted integer[] := '{}';
	deadline timestamptz;
	places tid[];                -- by step: the row that it has locked, or NULL
	leased integer[] := '{}';
	completed integer[] := '{}';
	answer swapped;
	has_read boolean := false;
BEGIN
	-- Each statement must see what was committed before it.
	IF current_setting('transaction_isolation') IN ('repeatable read', 'serializable') THEN
		RETURN;
	END IF;

	IF array_position(expects, NULL) IS NOT NULL THEN
		PERFORM set_config('lock_timeout', patience_ms::text, true);
		-- ON CONFLICT alone would wait for a service that has updated the row, so it looks first.
		WITH new AS MATERIALIZED (
			SELECT DISTINCT ON (o.scope, o.key) o.*
			FROM (SELECT generate_series(1, steps), unnest(scopes), unnest(keys), unnest(expects), unnest(tags),
					unnest(states), unnest(attempts), unnest(leases_ms), unnest(retains_ms), unnest(fingerprints),
					unnest(payloads), unnest(not_afters))
				AS o(number, scope, key, expect, tag, state, attempt, lease_ms, retain_ms, fingerprint, payload, not_after)
			WHERE o.expect IS NULL AND o.state <> 'absent' AND (at > o.not_after) IS NOT TRUE
				AND NOT EXISTS (SELECT FROM cells c WHERE c.scope = o.scope AND c.key = o.key OFFSET 0)
			ORDER BY o.scope, o.key, o.number
		), made AS (
			INSERT INTO cells (scope, key, state, tag, fingerprint, attempt, created, written, lease_ms, retain_ms,
				expires, look_at, payload)
			SELECT o.scope, o.key, o.state, o.tag, o.fingerprint, o.attempt, at, at, o.lease_ms, o.retain_ms,
				at + o.retain_ms * interval '1 millisecond', at + o.retain_ms * interval '1 millisecond', o.payload
			FROM new o
			ON CONFLICT (scope, key) DO NOTHING
			RETURNING scope || key AS id
		)
		SELECT coalesce(array_agg(o.number), '{}'), min(o.not_after) INTO inserted, deadline
		FROM new o WHERE o.scope || o.key IN (SELECT id FROM made);
		at := clock_timestamp();
		-- It had to wait for another transaction, and the gateway has given a claim up.
		IF at > deadline THEN
			RAISE EXCEPTION 'too late' USING ERRCODE = 'ID001';
		END IF;
	END IF;

	IF 'stored' = ANY (states) THEN
		places := ARRAY(
			SELECT CASE WHEN o.state = 'stored' THEN (
				SELECT c.ctid FROM cells c
				WHERE c.scope = o.scope AND c.key = o.key AND c.tag = o.expect AND c.state = 'locked'
					AND NOT c.waited AND c.expires > at
				FOR UPDATE SKIP LOCKED) END
			FROM (SELECT unnest(scopes), unnest(keys), unnest(expects), unnest(states)) AS o(scope, key, expect, state));
		-- Writing a lease needs the row's lock, so a statement that begins now sees them all.  Version 2 has no
		-- such table, and never plans this statement.
		IF schema_version() > 2 THEN
			leased := ARRAY(
				SELECT o.number
				FROM (SELECT generate_series(1, steps), unnest(scopes), unnest(keys), unnest(places))
					AS o(number, scope, key, place)
				WHERE o.place IS NOT NULL
					AND EXISTS (SELECT FROM leases l WHERE l.scope = o.scope AND l.key = o.key OFFSET 0));
		END IF;
		WITH changed AS (
			UPDATE cells c SET
				state = 'stored', tag = o.tag, fingerprint = o.fingerprint, attempt = o.attempt, written = at,
				lease_ms = o.lease_ms, retain_ms = o.retain_ms,
				expires = at + o.retain_ms * interval '1 millisecond', payload = o.payload
			FROM (SELECT generate_series(1, steps), unnest(places), unnest(tags), unnest(attempts),
					unnest(leases_ms), unnest(retains_ms), unnest(fingerprints), unnest(payloads))
				AS o(number, place, tag, attempt, lease_ms, retain_ms, fingerprint, payload)
			WHERE c.ctid = o.place AND o.place IS NOT NULL AND o.number <> ALL (leased)
			RETURNING o.number
		)
		SELECT coalesce(array_agg(number), '{}') INTO completed FROM changed;
	END IF;

	RETURN QUERY SELECT unnest(inserted || completed), 1, at, NULL::bytea, NULL::text, NULL::bigint, NULL::bigint,
		NULL::bigint, NULL::timestamptz, NULL::bytea, NULL::bytea;
	IF cardinality(inserted) + cardinality(completed) = steps THEN
		RETURN;
	END IF;

	FOR answer IN
		SELECT o.number, 0, clock_timestamp(), c.tag, c.state, c.attempt, c.lease_ms, c.retain_ms, c.written,
			c.fingerprint, CASE WHEN o.want AND c.fingerprint = o.fingerprint THEN c.payload END
		FROM (SELECT generate_series(1, steps), unnest(scopes), unnest(keys), unnest(expects), unnest(fingerprints),
				unnest(wants)) AS o(number, scope, key, expect, fingerprint, want),
			LATERAL (SELECT * FROM cells WHERE scope = o.scope AND key = o.key OFFSET 0) c
		WHERE o.number <> ALL (inserted) AND o.number <> ALL (completed)
			AND c.state = 'stored' AND c.expires > clock_timestamp() AND c.tag IS DISTINCT FROM o.expect
	LOOP
		-- A service has finished this claim.  If its snapshot hid a waiter, swap() must wake it.
		IF schema_version() > 2 AND expects[answer.number] IS NOT NULL THEN
			CONTINUE WHEN EXISTS (
				SELECT FROM leases l WHERE l.scope = scopes[answer.number] AND l.key = keys[answer.number]);
		END IF;
		has_read := true;
		RETURN NEXT answer;
	END LOOP;
	-- As in swap(): a response counts only when the synchronous standby has it.
	IF has_read AND current_setting('synchronous_standby_names') <> ''
		AND current_setting('synchronous_commit') NOT IN ('off', 'local') THEN
		PERFORM pg_logical_emit_message(true, 'idem', '');
	END IF;
END
$$;

-- The fields of "swapped", and the schema's version.
DO $$
BEGIN
	IF to_regtype('swapped_one') IS NULL THEN
		CREATE TYPE swapped_one AS (
			number integer, outcome integer, at timestamptz, tag bytea, state text, attempt bigint, lease_ms bigint,
			retain_ms bigint, written timestamptz, fingerprint bytea, payload bytea, is_version_3 boolean);
	END IF;
END
$$;

-- Does what swap_fast() does for a single step, without arrays and set-based plans.  Below saturation, most batches
-- have one step.  If it returns NULL, the step had no effect.
--
-- It also makes the commit wait for the standby, and lets the warning of a cancelled wait through.  The callers of
-- swap() and swap_fast() do that in their statement, which the server has to parse each time.
CREATE OR REPLACE FUNCTION swap_one(
	the_scope bytea, the_key bytea, expect bytea, new_tag bytea, new_state text, new_attempt bigint,
	new_lease_ms bigint, new_retain_ms bigint, new_fingerprint bytea, new_payload bytea, want boolean,
	not_after timestamptz, patience_ms integer
) RETURNS swapped_one
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	SET enable_seqscan = off
	AS $$
DECLARE
	at timestamptz := clock_timestamp();
	ends CONSTANT timestamptz := at + new_retain_ms * interval '1 millisecond';
	place tid;
	answer swapped_one;
	ignored text; -- an assignment is much cheaper than PERFORM
BEGIN
	IF current_setting('transaction_isolation') <> 'read committed' THEN
		RETURN NULL;
	END IF;
	ignored := set_config('client_min_messages', 'warning', true);
	IF current_setting('synchronous_commit') = 'remote_apply' THEN
		ignored := set_config('synchronous_commit', 'remote_apply', true);
	ELSE
		ignored := set_config('synchronous_commit', 'on', true);
	END IF;

	IF expect IS NULL THEN
		ignored := set_config('lock_timeout', patience_ms::text, true);
		-- ON CONFLICT alone would wait for a service that has updated the row, so it looks first.
		PERFORM FROM cells WHERE scope = the_scope AND key = the_key;
		IF NOT FOUND AND new_state <> 'absent' AND (at > not_after) IS NOT TRUE THEN
			INSERT INTO cells (scope, key, state, tag, fingerprint, attempt, created, written, lease_ms, retain_ms,
				expires, look_at, payload)
			VALUES (the_scope, the_key, new_state, new_tag, new_fingerprint, new_attempt, at, at, new_lease_ms,
				new_retain_ms, ends, ends, new_payload)
			ON CONFLICT (scope, key) DO NOTHING;
			IF FOUND THEN
				at := clock_timestamp();
				IF at > not_after THEN
					RAISE EXCEPTION 'too late' USING ERRCODE = 'ID001';
				END IF;
				RETURN (1, 1, at, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, schema_version() > 2)::swapped_one;
			END IF;
		END IF;
	ELSIF new_state = 'stored' THEN
		SELECT ctid INTO place FROM cells
		WHERE scope = the_scope AND key = the_key AND tag = expect AND state = 'locked' AND NOT waited AND expires > at
		FOR UPDATE SKIP LOCKED;
		IF FOUND THEN
			-- Writing a lease needs the row's lock, so this must be a later statement.
			IF schema_version() > 2 THEN
				PERFORM FROM leases WHERE scope = the_scope AND key = the_key;
				IF FOUND THEN
					RETURN NULL;
				END IF;
			END IF;
			UPDATE cells SET
				state = 'stored', tag = new_tag, fingerprint = new_fingerprint, attempt = new_attempt, written = at,
				lease_ms = new_lease_ms, retain_ms = new_retain_ms, expires = ends, payload = new_payload
			WHERE ctid = place;
			IF FOUND THEN
				RETURN (1, 1, at, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, schema_version() > 2)::swapped_one;
			END IF;
			RETURN NULL;
		END IF;
	END IF;

	SELECT 1, 0, clock_timestamp(), tag, state, attempt, lease_ms, retain_ms, written, fingerprint,
		CASE WHEN want AND fingerprint = new_fingerprint THEN payload END, schema_version() > 2
	INTO answer FROM cells
	WHERE scope = the_scope AND key = the_key AND state = 'stored' AND expires > clock_timestamp()
		AND tag IS DISTINCT FROM expect
		AND octet_length(payload) <= 131072;  -- swap() copies a larger one less often
	IF NOT FOUND THEN
		RETURN NULL;
	END IF;
	-- A service has finished this claim.  If its snapshot hid a waiter, swap() must wake it.
	IF schema_version() > 2 AND expect IS NOT NULL THEN
		IF EXISTS (SELECT FROM leases WHERE scope = the_scope AND key = the_key) THEN
			RETURN NULL;
		END IF;
	END IF;
	-- As in swap(): a response counts only when the synchronous standby has it.
	IF current_setting('synchronous_standby_names') <> '' THEN
		PERFORM pg_logical_emit_message(true, 'idem', '');
	END IF;
	RETURN answer;
END
$$;

-- Replaces swap_fast(), whose work grows with the square of its steps, and follows the same rules.
--
-- A step that inserts a cell may bring a rider: a stored cell, such as a caller's pin, that is inserted with it.  The
-- outcome 4 means that both were written.  A rider is left out if its key has a row, even an expired one, and is never
-- committed without its step.  Its bytes are scope (16), key (16), tag (16), fingerprint (32) and payload.
--
-- Riders are sorted in among the other cells.  Inserting them afterwards would break the order of the keys, and could
-- deadlock with any of the other functions.  So the rider of a step that loses a race has to be deleted again.
CREATE OR REPLACE FUNCTION swap_many(
	scopes bytea[], keys bytea[], expects bytea[], tags bytea[], states text[], attempts bigint[],
	leases_ms bigint[], retains_ms bigint[], fingerprints bytea[], payloads bytea[], wants boolean[],
	not_afters timestamptz[], riders bytea[], rider_retains_ms bigint[], patience_ms integer
) RETURNS SETOF swapped
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	SET plan_cache_mode = force_generic_plan
	SET enable_seqscan = off
	SET enable_bitmapscan = off
	SET enable_hashjoin = off
	SET enable_mergejoin = off
	SET jit = off
	AS $$
DECLARE
	steps CONSTANT integer := cardinality(keys);
	at timestamptz := clock_timestamp();
	outcomes integer[] := array_fill(NULL::integer, ARRAY[steps]); -- by step; NULL if it has written nothing
	inserted integer[] := '{}';                                    -- these three hold numbers of steps
	ridden integer[] := '{}';
	completed integer[] := '{}';
	step integer;
	deadline timestamptz;
	places tid[]; -- by step: the row that it may complete, or NULL
	answer swapped;
	has_replayed boolean := false;
BEGIN
	-- Each statement must see what was committed before it.
	IF current_setting('transaction_isolation') IN ('repeatable read', 'serializable') THEN
		RETURN;
	END IF;

	IF array_position(expects, NULL) IS NOT NULL THEN
		PERFORM set_config('lock_timeout', patience_ms::text, true);
		-- ON CONFLICT alone would wait for a transaction that has updated the row, so it looks first.
		WITH new AS MATERIALIZED (
			SELECT DISTINCT ON (n.scope, n.key) s.number, s.not_after, n.*
			FROM (
				SELECT s.*
				FROM (SELECT generate_series(1, steps), unnest(scopes), unnest(keys), unnest(expects), unnest(tags),
						unnest(states), unnest(attempts), unnest(leases_ms), unnest(retains_ms), unnest(fingerprints),
						unnest(payloads), unnest(not_afters), unnest(riders), unnest(rider_retains_ms))
					AS s(number, scope, key, expect, tag, state, attempt, lease_ms, retain_ms, fingerprint, payload,
						not_after, rider, rider_retain_ms)
				WHERE s.expect IS NULL AND s.state <> 'absent' AND (at > s.not_after) IS NOT TRUE
					AND NOT EXISTS (SELECT FROM cells c WHERE c.scope = s.scope AND c.key = s.key OFFSET 0)
			) s, LATERAL (
				SELECT false AS is_rider, s.scope, s.key, s.state, s.tag, s.fingerprint, s.attempt, s.lease_ms, s.retain_ms,
					s.payload
				UNION ALL
				SELECT true, substr(s.rider, 1, 16), substr(s.rider, 17, 16), 'stored', substr(s.rider, 33, 16),
					substr(s.rider, 49, 32), 1, 0, s.rider_retain_ms, substr(s.rider, 81)
				WHERE s.rider IS NOT NULL AND NOT EXISTS (
					SELECT FROM cells c WHERE c.scope = substr(s.rider, 1, 16) AND c.key = substr(s.rider, 17, 16) OFFSET 0)
			) n
			ORDER BY n.scope, n.key, s.number
		), made AS (
			INSERT INTO cells (scope, key, state, tag, fingerprint, attempt, created, written, lease_ms, retain_ms,
				expires, look_at, payload)
			SELECT n.scope, n.key, n.state, n.tag, n.fingerprint, n.attempt, at, at, n.lease_ms, n.retain_ms,
				at + n.retain_ms * interval '1 millisecond', at + n.retain_ms * interval '1 millisecond', n.payload
			FROM new n
			ON CONFLICT (scope, key) DO NOTHING
			RETURNING scope || key AS id
		)
		SELECT coalesce(array_agg(n.number) FILTER (WHERE NOT n.is_rider), '{}'),
			coalesce(array_agg(n.number) FILTER (WHERE n.is_rider), '{}'), min(n.not_after)
		INTO inserted, ridden, deadline
		-- With IS TRUE, this uses a hash table.  As a join, it would be a nested loop.
		FROM new n WHERE (n.scope || n.key IN (SELECT id FROM made)) IS TRUE;
		at := clock_timestamp();
		-- It had to wait for another transaction, and the gateway has given a claim up.
		IF at > deadline THEN
			RAISE EXCEPTION 'too late' USING ERRCODE = 'ID001';
		END IF;
	END IF;

	IF 'stored' = ANY (states) THEN
		places := ARRAY(
			SELECT CASE WHEN s.state = 'stored' THEN (
				SELECT c.ctid FROM cells c
				WHERE c.scope = s.scope AND c.key = s.key AND c.tag = s.expect AND c.state = 'locked'
					AND NOT c.waited AND c.expires > at
				FOR UPDATE SKIP LOCKED) END
			FROM (SELECT unnest(scopes), unnest(keys), unnest(expects), unnest(states)) AS s(scope, key, expect, state));
		-- Writing a lease needs the row's lock, so a statement that begins now sees them all.  Version 2 has no
		-- such table, and never plans this statement.
		IF schema_version() > 2 THEN
			places := ARRAY(
				SELECT CASE WHEN s.place IS NOT NULL
					AND NOT EXISTS (SELECT FROM leases l WHERE l.scope = s.scope AND l.key = s.key OFFSET 0)
					THEN s.place END
				FROM (SELECT unnest(scopes), unnest(keys), unnest(places)) AS s(scope, key, place));
		END IF;
		WITH changed AS (
			UPDATE cells c SET
				state = 'stored', tag = s.tag, fingerprint = s.fingerprint, attempt = s.attempt, written = at,
				lease_ms = s.lease_ms, retain_ms = s.retain_ms,
				expires = at + s.retain_ms * interval '1 millisecond', payload = s.payload
			FROM (SELECT generate_series(1, steps), unnest(places), unnest(tags), unnest(attempts),
					unnest(leases_ms), unnest(retains_ms), unnest(fingerprints), unnest(payloads))
				AS s(number, place, tag, attempt, lease_ms, retain_ms, fingerprint, payload)
			WHERE c.ctid = s.place AND s.place IS NOT NULL
			RETURNING s.number
		)
		SELECT ARRAY(SELECT number FROM changed) INTO completed;
	END IF;

	FOREACH step IN ARRAY inserted || completed LOOP
		outcomes[step] := 1;
	END LOOP;
	FOREACH step IN ARRAY ridden LOOP
		IF outcomes[step] = 1 THEN
			outcomes[step] := 4;
		ELSE
			DELETE FROM cells c WHERE c.scope = substr(riders[step], 1, 16) AND c.key = substr(riders[step], 17, 16);
		END IF;
	END LOOP;
	RETURN QUERY
		SELECT s.number, s.outcome, at, NULL::bytea, NULL::text, NULL::bigint, NULL::bigint, NULL::bigint,
			NULL::timestamptz, NULL::bytea, NULL::bytea
		FROM (SELECT generate_series(1, steps), unnest(outcomes)) AS s(number, outcome)
		WHERE s.outcome IS NOT NULL;
	IF cardinality(inserted) + cardinality(completed) = steps THEN
		RETURN;
	END IF;

	FOR answer IN
		SELECT s.number, 0, clock_timestamp(), c.tag, c.state, c.attempt, c.lease_ms, c.retain_ms, c.written,
			c.fingerprint, CASE WHEN s.want AND c.fingerprint = s.fingerprint THEN c.payload END
		FROM (SELECT generate_series(1, steps), unnest(outcomes), unnest(scopes), unnest(keys), unnest(expects),
				unnest(fingerprints), unnest(wants)) AS s(number, outcome, scope, key, expect, fingerprint, want),
			LATERAL (SELECT * FROM cells WHERE scope = s.scope AND key = s.key OFFSET 0) c
		WHERE s.outcome IS NULL
			AND c.state = 'stored' AND c.expires > clock_timestamp() AND c.tag IS DISTINCT FROM s.expect
	LOOP
		-- A service has finished this claim.  If its snapshot hid a waiter, swap() must wake it.
		IF schema_version() > 2 AND expects[answer.number] IS NOT NULL THEN
			CONTINUE WHEN EXISTS (
				SELECT FROM leases l WHERE l.scope = scopes[answer.number] AND l.key = keys[answer.number]);
		END IF;
		has_replayed := true;
		RETURN NEXT answer;
	END LOOP;
	-- As in swap(): a response counts only when the synchronous standby has it.
	IF has_replayed AND current_setting('synchronous_standby_names') <> ''
		AND current_setting('synchronous_commit') NOT IN ('off', 'local') THEN
		PERFORM pg_logical_emit_message(true, 'idem', '');
	END IF;
END
$$;

-- Does what swap_one() does for a claim that expects no cell, and takes its rider as swap_many() does.
CREATE OR REPLACE FUNCTION claim_one(
	the_scope bytea, the_key bytea, new_tag bytea, new_attempt bigint, new_lease_ms bigint, new_retain_ms bigint,
	new_fingerprint bytea, new_payload bytea, want boolean, not_after timestamptz, rider bytea, rider_retain_ms bigint,
	patience_ms integer
) RETURNS swapped_one
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	SET enable_seqscan = off
	AS $$
DECLARE
	at timestamptz := clock_timestamp();
	places tid[];
	answer swapped_one;
	ignored text; -- an assignment is much cheaper than PERFORM
BEGIN
	IF current_setting('transaction_isolation') <> 'read committed' THEN
		RETURN NULL;
	END IF;
	ignored := set_config('client_min_messages', 'warning', true);
	IF current_setting('synchronous_commit') = 'remote_apply' THEN
		ignored := set_config('synchronous_commit', 'remote_apply', true);
	ELSE
		ignored := set_config('synchronous_commit', 'on', true);
	END IF;
	ignored := set_config('lock_timeout', patience_ms::text, true);

	PERFORM FROM cells WHERE scope = the_scope AND key = the_key;
	IF FOUND THEN
		SELECT 1, 0, clock_timestamp(), tag, state, attempt, lease_ms, retain_ms, written, fingerprint,
			CASE WHEN want AND fingerprint = new_fingerprint THEN payload END, schema_version() > 2
		INTO answer FROM cells
		WHERE scope = the_scope AND key = the_key AND state = 'stored' AND expires > clock_timestamp()
			AND octet_length(payload) <= 131072;  -- swap() copies a larger one less often
		IF NOT FOUND THEN
			RETURN NULL;
		END IF;
		-- As in swap(): a response counts only when the synchronous standby has it.
		IF length(current_setting('synchronous_standby_names')) > 0 THEN
			PERFORM pg_logical_emit_message(true, 'idem', '');
		END IF;
		RETURN answer;
	END IF;

	PERFORM FROM cells WHERE scope = substr(rider, 1, 16) AND key = substr(rider, 17, 16);
	IF FOUND OR at > not_after THEN
		RETURN swap_one(the_scope, the_key, NULL, new_tag, 'locked', new_attempt, new_lease_ms, new_retain_ms,
			new_fingerprint, new_payload, want, not_after, patience_ms);
	END IF;

	WITH made AS (
		INSERT INTO cells (scope, key, state, tag, fingerprint, attempt, created, written, lease_ms, retain_ms,
			expires, look_at, payload)
		SELECT n.scope, n.key, n.state, n.tag, n.fingerprint, n.attempt, at, at, n.lease_ms, n.retain_ms,
			at + n.retain_ms * interval '1 millisecond', at + n.retain_ms * interval '1 millisecond', n.payload
		FROM (VALUES
			(the_scope, the_key, 'locked', new_tag, new_fingerprint, new_attempt, new_lease_ms, new_retain_ms, new_payload),
			(substr(rider, 1, 16), substr(rider, 17, 16), 'stored', substr(rider, 33, 16), substr(rider, 49, 32), 1, 0,
				rider_retain_ms, substr(rider, 81))
		) AS n(scope, key, state, tag, fingerprint, attempt, lease_ms, retain_ms, payload)
		ORDER BY n.scope, n.key
		ON CONFLICT (scope, key) DO NOTHING
		RETURNING ctid AS place
	)
	SELECT ARRAY(SELECT place FROM made) INTO places;
	-- Another transaction was first with one of them.
	IF cardinality(places) < 2 THEN
		DELETE FROM cells WHERE ctid = ANY (places);
		RETURN NULL;
	END IF;
	at := clock_timestamp();
	IF at > not_after THEN
		RAISE EXCEPTION 'too late' USING ERRCODE = 'ID001';
	END IF;
	RETURN (1, 4, at, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, schema_version() > 2)::swapped_one;
END
$$;

-- Whoever may call swap() may call them.
REVOKE ALL ON FUNCTION swap_fast, swap_one, swap_many, claim_one FROM PUBLIC;
DO $$
DECLARE
	grantee text;
BEGIN
	FOR grantee IN
		SELECT CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END
		FROM pg_proc p, aclexplode(p.proacl) a WHERE p.oid = 'swap'::regproc
	LOOP
		EXECUTE 'GRANT EXECUTE ON FUNCTION swap_fast, swap_one, swap_many, claim_one TO ' || grantee;
	END LOOP;
END
$$;
\if :{?gateway}
GRANT EXECUTE ON FUNCTION swap_fast TO :"gateway";
-- "idem init --role" runs only this part, also on the fast path of an older Idem, which lacks some of these.
DO $$
DECLARE
	name text;
BEGIN
	FOREACH name IN ARRAY ARRAY['swap_one', 'swap_many', 'claim_one'] LOOP
		CONTINUE WHEN to_regproc(name) IS NULL;
		EXECUTE 'GRANT EXECUTE ON FUNCTION ' || name || ' TO ' || (
			SELECT string_agg(CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END, ', ')
			FROM pg_proc p, aclexplode(p.proacl) a WHERE p.oid = 'swap_fast'::regproc);
	END LOOP;
END
$$;
\endif
