-- The tables and functions of Idem's PostgreSQL store.
--
-- For psql, by a role that may create schemas; the role that the gateways log in with needs none of that:
--
--   psql -X -v ON_ERROR_STOP=1 -v gateway=ROLE -f postgres.sql DATABASE
--
--   -v gateway=ROLE   may use the store, and nothing but the functions that it needs
--   -v service=ROLE   may record the responses of what it was asked to do, in its own transactions
--   -v schema=NAME    instead of "idem"; gateways say it too: postgres://...?schema=NAME
--
-- postgres-upgrade.sql runs this file on an older schema, beside running gateways.  So tables are created in blocks that
-- first look for them: CREATE INDEX IF NOT EXISTS would lock a table that exists.
--
-- A release that changes a function raises the revision in schema_version().  Each function keeps its arguments and its
-- result, because the previous release runs on this revision, and this release on the previous one.  Nothing calls
-- swap_fast() and list_doubts(), but Idem 0.14 refuses a schema without them.

\if :{?schema}
\else
\set schema idem
\endif

\if :{?is_upgrade}
\else
BEGIN;

CREATE SCHEMA :"schema";
SET LOCAL search_path = :"schema", pg_temp;
\endif

-- The column's name gives the revision, which any role can read in the catalog.  An older release's script replaces this
-- function together with the others, so the revision is that of the last script that ran.
CREATE OR REPLACE FUNCTION schema_version() RETURNS integer
	LANGUAGE sql IMMUTABLE
	AS $$ SELECT 3 AS revision_1 $$;

-- The version of the calls that a gateway must be made for.  greet() returns it.
CREATE OR REPLACE FUNCTION gateway_version() RETURNS integer
	LANGUAGE sql IMMUTABLE
	AS $$ SELECT 2 $$;

-- ---- cells and leases ----

-- A row is a cell: one key of one scope.
--
-- No index has a column that changes while a request is executed and answered, so an update that fits on the
-- row's page (HOT) leaves nothing to a vacuum.  fillfactor keeps room for small responses; larger ones often move
-- the row.  look_at is when the sweep looks at the row; the sweep alone changes it.
DO $$
BEGIN
	IF to_regclass('cells') IS NOT NULL THEN
		RETURN;
	END IF;

	CREATE TABLE cells (
		scope       bytea       NOT NULL CHECK (length(scope) = 16),        -- its digest
		key         bytea       NOT NULL CHECK (length(key) = 16),          -- its digest, within the scope
		state       text        NOT NULL CHECK (state IN ('locked', 'stored', 'doubt')),
		tag         bytea       NOT NULL CHECK (length(tag) = 16),          -- of this write; 12 bytes name the owner
		fingerprint bytea       NOT NULL CHECK (length(fingerprint) = 32),  -- of the request
		attempt     bigint      NOT NULL,                                   -- which execution it is
		created     timestamptz NOT NULL,
		written     timestamptz NOT NULL,
		lease_ms    bigint      NOT NULL,                                   -- from written, while it is locked
		retain_ms   bigint      NOT NULL,
		expires     timestamptz NOT NULL,                                   -- then it is as if it had never been
		look_at     timestamptz NOT NULL,
		waited      boolean     NOT NULL DEFAULT false,                     -- somebody wants to hear of its end
		payload     bytea       NOT NULL,                                   -- label and response, see cells_readable
		PRIMARY KEY (scope, key)
	) WITH (
		fillfactor = 70,
		autovacuum_vacuum_scale_factor = 0.02,
		autovacuum_vacuum_insert_scale_factor = 0.1,
		autovacuum_analyze_scale_factor = 0.1,
		autovacuum_vacuum_cost_delay = 0,
		vacuum_truncate = false, -- it would lock the table
		toast.autovacuum_vacuum_scale_factor = 0.02,
		toast.autovacuum_vacuum_cost_delay = 0,
		toast.vacuum_truncate = false
	);
	CREATE INDEX cells_look_at ON cells (look_at);
END
$$;

-- What changes in a cell while its request is executed: a renewal, or a duplicate that begins to wait.
--
-- At "repeatable read" a service cannot update a row that was updated after its snapshot.  So gateways leave the row
-- in cells alone until the claim ends, and write here.  They lock that row to do so, which is no conflict.  Most
-- requests never get a row here.
DO $$
BEGIN
	IF to_regclass('leases') IS NOT NULL THEN
		RETURN;
	END IF;

	CREATE TABLE leases (
		scope     bytea       NOT NULL,
		key       bytea       NOT NULL,
		claim_tag bytea       NOT NULL, -- the row counts while the row in cells has this tag
		tag       bytea       NOT NULL, -- these four replace the columns of cells
		written   timestamptz NOT NULL,
		expires   timestamptz NOT NULL,
		waited    boolean     NOT NULL,
		PRIMARY KEY (scope, key)
	) WITH (vacuum_truncate = false);
	CREATE INDEX leases_expires ON leases (expires);

	-- The cells as they are now.  OFFSET 0 keeps the plan at one lookup for each locked cell, and none for the others.
	CREATE VIEW current_cells AS
		SELECT c.scope, c.key, c.state, c.fingerprint, c.attempt, c.created, c.lease_ms, c.retain_ms, c.payload,
			c.tag AS claim_tag,
			coalesce(l.tag, c.tag) AS tag,
			coalesce(l.written, c.written) AS written,
			coalesce(l.expires, c.expires) AS expires,
			coalesce(l.waited, c.waited) AS waited
		FROM cells c LEFT JOIN LATERAL (
			SELECT * FROM leases
			WHERE c.state = 'locked' AND scope = c.scope AND key = c.key AND claim_tag = c.tag
			OFFSET 0
		) l ON true;
END
$$;

CREATE OR REPLACE FUNCTION write_lease(cell current_cells) RETURNS void
	LANGUAGE plpgsql VOLATILE
	AS $$
BEGIN
	INSERT INTO leases
	VALUES (cell.scope, cell.key, cell.claim_tag, cell.tag, cell.written, cell.expires, cell.waited)
	ON CONFLICT (scope, key) DO UPDATE SET claim_tag = cell.claim_tag, tag = cell.tag, written = cell.written,
		expires = cell.expires, waited = cell.waited;
END
$$;

CREATE OR REPLACE FUNCTION same_owner(tag bytea, other bytea) RETURNS boolean
	LANGUAGE sql IMMUTABLE
	AS $$ SELECT coalesce(substr(tag, 1, 12) = substr(other, 1, 12), false) $$;

-- How long a cell is kept.  A lock lasts as long as a doubt, as in Idem's src/engine/keep.h, so the key of a dead process
-- survives while nobody searches for it.  look_at still follows retain_ms, because most locks become records.
CREATE OR REPLACE FUNCTION cell_keep_ms(state text, lease_ms bigint, retain_ms bigint) RETURNS bigint
	LANGUAGE sql IMMUTABLE
	AS $$
	SELECT CASE WHEN state = 'locked' AND retain_ms - lease_ms BETWEEN 86400000 AND 604800000
		THEN lease_ms + 604800000 ELSE retain_ms END
$$;

-- The retain_ms that gateways are told.  While its lease runs, a lock shows what it was written with, because an inner
-- gateway takes the ttl of its record from there.  A lock that an older revision has written lasts only that long.
CREATE OR REPLACE FUNCTION cell_shown_ms(
	state text, lease_ms bigint, retain_ms bigint, written timestamptz, expires timestamptz
) RETURNS bigint
	LANGUAGE sql VOLATILE
	AS $$
	SELECT CASE WHEN state = 'locked' AND written + lease_ms * interval '1 millisecond' <= clock_timestamp()
			AND written + retain_ms * interval '1 millisecond' < expires
		THEN cell_keep_ms(state, lease_ms, retain_ms) ELSE retain_ms END
$$;

-- False if each statement sees what was committed before it.
CREATE OR REPLACE FUNCTION keeps_snapshot() RETURNS boolean
	LANGUAGE sql STABLE
	AS $$ SELECT current_setting('transaction_isolation') IN ('repeatable read', 'serializable') $$;

-- Compresses with lz4 until the transaction ends, because the default, pglz, takes most of the server's time for a large
-- response.  Call it before writing more than 1800 bytes: a shorter payload is never compressed.
--
-- ALTER TABLE ... SET COMPRESSION would make all requests wait for the longest open transaction, and its dump would
-- need a server with lz4.  A method that somebody has set in that way still wins.
CREATE OR REPLACE FUNCTION prefer_lz4() RETURNS void
	LANGUAGE plpgsql VOLATILE
	AS $$
DECLARE
	ignored text; -- an assignment is much cheaper than PERFORM
BEGIN
	ignored := set_config('default_toast_compression', 'lz4', true);
EXCEPTION WHEN invalid_parameter_value THEN
	NULL; -- the server was built without lz4
END
$$;

-- ---- the step ----

-- What swap() answers for each of its cells.
DO $$
BEGIN
	IF to_regtype('swapped') IS NOT NULL THEN
		RETURN;
	END IF;

	CREATE TYPE swapped AS (
		number      integer,     -- of the cell, from 1
		outcome     integer,     -- 0: something else is there; 1: it is written; 2: it came too late; 3: its row is locked
		at          timestamptz, -- now
		tag         bytea,       -- what is there, or NULL
		state       text,
		attempt     bigint,
		lease_ms    bigint,
		retain_ms   bigint,
		written     timestamptz,
		fingerprint bytea,
		payload     bytea        -- only for a caller that wants it and brings the fingerprint
	);
END
$$;

-- Replaces cells whose tags are the expected ones; NULL expects that there is no cell.  The state 'absent'
-- removes it.  waits: whoever is told that the cell is locked wants to hear of its end.  not_afters: what
-- comes later than that is not done.  patience_ms: how long to wait for other transactions.
--
-- Renewals and waiters are written to leases.  It never waits for a locked row, which would delay all other cells of
-- the call: it answers with the outcome 3, "nothing is written, try again".
--
-- Cells are locked in one order by all, so that no two calls wait for each other.  Each look is a statement of
-- its own and sees what has been committed before it began; whatever it found is written over only if it is
-- still there.
--
-- Whoever is told of a response, or of a write of his own that he had no answer to, counts on it.  It may be here
-- alone: a commit that waits for a standby can be seen by all as soon as somebody has cancelled its statement.  A
-- commit of ours waits for all that was committed before, if only there is something in it.
--
-- Plans are kept for as long as a connection lives.  One that was made when the table was small would read all
-- of it when it is large: thus enable_seqscan.
CREATE OR REPLACE FUNCTION swap(
	scopes bytea[], keys bytea[], expects bytea[], tags bytea[], states text[], attempts bigint[],
	leases_ms bigint[], retains_ms bigint[], fingerprints bytea[], payloads bytea[], wants boolean[],
	waits boolean[], not_afters timestamptz[], patience_ms integer
) RETURNS SETOF swapped
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	SET enable_seqscan = off
	AS $$
DECLARE
	op record;
	there current_cells;
	answer swapped;
	is_there boolean; -- if only its row
	lives boolean;
	matches boolean;
	begins_to_wait boolean;
	holds boolean;    -- the lock of the row, since before the look
	wakes boolean;
	ends timestamptz;
	has_standbys boolean := current_setting('synchronous_standby_names') <> ''
		AND current_setting('synchronous_commit') NOT IN ('off', 'local');
	must_wait boolean := false;
BEGIN
	PERFORM set_config('lock_timeout', patience_ms::text, true);
	FOR op IN
		SELECT o.*
		FROM unnest(scopes, keys, expects, tags, states, attempts, leases_ms, retains_ms, fingerprints,
			payloads, wants, waits, not_afters) WITH ORDINALITY
			AS o(scope, key, expect, tag, state, attempt, lease_ms, retain_ms, fingerprint,
				payload, want, wait, not_after, number)
		ORDER BY o.scope, o.key, o.number
	LOOP
		holds := false;
		wakes := false;
		-- The owner of a claim is about to write: taking the lock first saves it a second look.
		IF op.expect IS NOT NULL THEN
			PERFORM FROM cells c
			WHERE c.scope = op.scope AND c.key = op.key AND c.state = 'locked' AND same_owner(c.tag, op.expect)
			FOR UPDATE SKIP LOCKED;
			holds := FOUND;
		END IF;
		LOOP
			answer := NULL;
			answer.number := op.number;
			answer.at := clock_timestamp();
			answer.outcome := 2;
			EXIT WHEN answer.at > op.not_after;

			SELECT c.* INTO there FROM current_cells c WHERE c.scope = op.scope AND c.key = op.key;
			is_there := FOUND;
			lives := is_there AND there.expires > answer.at;
			answer.outcome := 0;
			EXIT WHEN NOT lives AND op.expect IS NOT NULL;
			matches := NOT lives OR there.tag IS NOT DISTINCT FROM op.expect;
			begins_to_wait := NOT matches AND op.wait AND there.state = 'locked' AND NOT there.waited;

			IF is_there AND NOT holds AND (matches OR begins_to_wait) THEN
				PERFORM FROM cells c WHERE c.scope = op.scope AND c.key = op.key FOR UPDATE SKIP LOCKED;
				holds := FOUND;
				CONTINUE WHEN holds;
				answer.outcome := 3;
				EXIT;
			END IF;

			IF NOT matches THEN
				IF begins_to_wait THEN
					there.waited := true;
					PERFORM write_lease(there);
				ELSIF there.state = 'stored' AND same_owner(there.tag, op.expect) THEN
					-- A service has finished this claim, and its snapshot may have hidden a waiter.
					DELETE FROM leases l
					WHERE l.scope = op.scope AND l.key = op.key AND same_owner(l.tag, op.expect)
					RETURNING l.waited INTO wakes;
				END IF;
				answer.tag := there.tag;
				answer.state := there.state;
				answer.attempt := there.attempt;
				answer.lease_ms := there.lease_ms;
				answer.retain_ms := cell_shown_ms(there.state, there.lease_ms, there.retain_ms, there.written, there.expires);
				answer.written := there.written;
				answer.fingerprint := there.fingerprint;
				IF op.want AND there.fingerprint = op.fingerprint THEN
					answer.payload := there.payload;
				END IF;
				must_wait := must_wait
					OR (has_standbys AND (there.state = 'stored' OR same_owner(there.tag, op.tag)));
				EXIT;
			END IF;

			IF length(op.payload) > 1800 THEN
				PERFORM prefer_lz4();
			END IF;
			ends := answer.at + cell_keep_ms(op.state, op.lease_ms, op.retain_ms) * interval '1 millisecond';
			IF NOT is_there THEN
				IF op.state <> 'absent' THEN
					INSERT INTO cells (scope, key, state, tag, fingerprint, attempt, created, written,
						lease_ms, retain_ms, expires, look_at, payload)
					VALUES (op.scope, op.key, op.state, op.tag, op.fingerprint, op.attempt, answer.at,
						answer.at, op.lease_ms, op.retain_ms, ends, answer.at + op.retain_ms * interval '1 millisecond',
						op.payload)
					ON CONFLICT (scope, key) DO NOTHING;
					-- Another gateway was first: the next look sees its row.
					CONTINUE WHEN NOT FOUND;
				END IF;
			ELSIF op.state = 'locked' AND same_owner(op.tag, op.expect)
				AND (op.state, op.fingerprint, op.attempt, op.lease_ms, op.retain_ms, op.payload)
				= (there.state, there.fingerprint, there.attempt, there.lease_ms, there.retain_ms, there.payload)
			THEN
				there.tag := op.tag;
				there.written := answer.at;
				there.expires := ends;
				PERFORM write_lease(there);
			ELSE
				IF there.tag <> there.claim_tag OR there.waited OR keeps_snapshot() THEN
					-- The write fails with 40001 if our snapshot hides a renewal.
					PERFORM write_lease(there) WHERE keeps_snapshot();
					DELETE FROM leases l WHERE l.scope = op.scope AND l.key = op.key;
					wakes := there.waited;
				END IF;
				IF op.state = 'absent' THEN
					DELETE FROM cells c WHERE c.scope = op.scope AND c.key = op.key;
				ELSE
					UPDATE cells c SET
						state = op.state, tag = op.tag, fingerprint = op.fingerprint, attempt = op.attempt,
						created = CASE WHEN lives THEN c.created ELSE answer.at END,
						written = answer.at, lease_ms = op.lease_ms, retain_ms = op.retain_ms,
						expires = ends, waited = false, payload = op.payload
					WHERE c.scope = op.scope AND c.key = op.key;
				END IF;
			END IF;

			-- It had to wait for another transaction, and the gateway has given it up.
			IF clock_timestamp() > op.not_after THEN
				RAISE EXCEPTION 'too late' USING ERRCODE = 'ID001';
			END IF;
			answer.outcome := 1;
			EXIT;
		END LOOP;
		IF wakes THEN
			PERFORM pg_notify(current_schema(), encode(op.scope || op.key, 'hex'));
		END IF;
		RETURN NEXT answer;
	END LOOP;
	IF must_wait THEN
		PERFORM pg_logical_emit_message(true, 'idem', '');
	END IF;
END
$$;

-- ---- the fast path: it halves the server's work for first requests ----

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
		-- Writing a lease needs the row's lock, so a statement that begins now sees them all.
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

-- The fields of "swapped", and one that is always true.
DO $$
BEGIN
	IF to_regtype('swapped_one') IS NOT NULL THEN
		RETURN;
	END IF;

	CREATE TYPE swapped_one AS (
		number integer, outcome integer, at timestamptz, tag bytea, state text, attempt bigint, lease_ms bigint,
		retain_ms bigint, written timestamptz, fingerprint bytea, payload bytea, is_version_3 boolean);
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

	IF length(new_payload) > 1800 THEN
		PERFORM prefer_lz4();
	END IF;

	IF expect IS NULL THEN
		ignored := set_config('lock_timeout', patience_ms::text, true);
		-- ON CONFLICT alone would wait for a service that has updated the row, so it looks first.
		PERFORM FROM cells WHERE scope = the_scope AND key = the_key;
		IF NOT FOUND AND new_state <> 'absent' AND (at > not_after) IS NOT TRUE THEN
			INSERT INTO cells (scope, key, state, tag, fingerprint, attempt, created, written, lease_ms, retain_ms,
				expires, look_at, payload)
			VALUES (the_scope, the_key, new_state, new_tag, new_fingerprint, new_attempt, at, at, new_lease_ms,
				new_retain_ms, at + cell_keep_ms(new_state, new_lease_ms, new_retain_ms) * interval '1 millisecond', ends,
				new_payload)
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

	IF pg_column_size(payloads) > 1800 THEN
		PERFORM prefer_lz4();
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
				at + cell_keep_ms(n.state, n.lease_ms, n.retain_ms) * interval '1 millisecond',
				at + n.retain_ms * interval '1 millisecond', n.payload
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
		-- Writing a lease needs the row's lock, so a statement that begins now sees them all.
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
			at + cell_keep_ms(n.state, n.lease_ms, n.retain_ms) * interval '1 millisecond',
			at + n.retain_ms * interval '1 millisecond', n.payload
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

-- ---- the rest of what gateways do ----

-- What a gateway must know of the server.
--
-- The first swap() of a session takes many times as long as any other: it is compiled, and its plans are made.
-- So there is one before the first request: it looks for a cell that is not there, and removes it.
CREATE OR REPLACE FUNCTION greet(
	OUT version integer, OUT at timestamptz, OUT process integer, OUT isolation text, OUT synchronous text,
	OUT fsync text, OUT standbys text
)
	LANGUAGE sql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	AS $$
	SELECT gateway_version(), clock_timestamp(), pg_backend_pid(),
		current_setting('default_transaction_isolation'), current_setting('synchronous_commit'),
		current_setting('fsync'), current_setting('synchronous_standby_names')
	FROM decode(repeat('00', 16), 'hex') AS zero,
		swap(ARRAY[zero], ARRAY[zero], ARRAY[NULL::bytea], ARRAY[zero], ARRAY['absent'], ARRAY[0::bigint],
			ARRAY[0::bigint], ARRAY[0::bigint], ARRAY[zero], ARRAY[''::bytea], ARRAY[true], ARRAY[false],
			ARRAY[NULL::timestamptz], 0)
$$;

-- Removes up to so many cells whose time is over: how many it looked at.  Never waits for anybody.
--
-- It skips a cell whose lease runs: a new look_at would be an update behind the snapshot of a service.
CREATE OR REPLACE FUNCTION sweep(at_most integer) RETURNS integer
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	SET enable_seqscan = off
	SET jit = off
	AS $$
DECLARE
	found_cells tid[];
	at timestamptz := clock_timestamp();
BEGIN
	found_cells := ARRAY(
		SELECT c.ctid FROM cells c
		WHERE c.look_at <= at AND (c.state <> 'locked' OR at >= (
			SELECT least(n.expires, n.written + n.lease_ms * interval '1 millisecond')
			FROM current_cells n WHERE n.scope = c.scope AND n.key = c.key))
		ORDER BY c.look_at LIMIT at_most
		FOR UPDATE SKIP LOCKED);
	DELETE FROM cells c
	WHERE c.ctid = ANY (found_cells) AND c.expires <= at AND (c.state <> 'locked'
		OR at >= (SELECT n.expires FROM current_cells n WHERE n.scope = c.scope AND n.key = c.key));
	UPDATE cells c SET look_at = (SELECT n.expires FROM current_cells n WHERE n.scope = c.scope AND n.key = c.key)
	WHERE c.ctid = ANY (found_cells);
	DELETE FROM leases
	WHERE ctid = ANY (ARRAY(SELECT l.ctid FROM leases l WHERE l.expires <= at LIMIT at_most FOR UPDATE SKIP LOCKED));
	RETURN cardinality(found_cells);
END
$$;

-- Which of these are locked, and by which owner?
CREATE OR REPLACE FUNCTION peek(scopes bytea[], keys bytea[])
	RETURNS TABLE (number integer, owner bytea)
	LANGUAGE sql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	SET enable_seqscan = off
	AS $$
	SELECT o.number::integer, substr(c.tag, 1, 12)
	FROM unnest(scopes, keys) WITH ORDINALITY AS o(scope, key, number)
		JOIN current_cells c ON c.scope = o.scope AND c.key = o.key
	WHERE c.state = 'locked' AND c.expires > clock_timestamp()
$$;

-- The rows behind that one, in the order of the primary key, with the beginnings of their payloads: for whoever
-- looks after the store.
--
-- PostgreSQL reads the whole of an lz4 value to get its beginning.  So whoever only counts the records sets
-- idem.skips_records for the transaction, and gets no payloads of those.
CREATE OR REPLACE FUNCTION list(after_scope bytea, after_key bytea, at_most integer)
	RETURNS TABLE (scope bytea, key bytea, at timestamptz, tag bytea, state text, attempt bigint, lease_ms bigint,
		retain_ms bigint, written timestamptz, fingerprint bytea, payload bytea)
	LANGUAGE sql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	SET enable_seqscan = off
	SET jit = off
	AS $$
	SELECT c.scope, c.key, clock_timestamp(), c.tag, c.state, c.attempt, c.lease_ms,
		cell_shown_ms(c.state, c.lease_ms, c.retain_ms, c.written, c.expires), c.written, c.fingerprint,
		CASE WHEN c.state = 'stored' AND current_setting('idem.skips_records', true) = 'on' THEN ''
			ELSE substr(c.payload, 1, 270) END
	FROM current_cells c WHERE (c.scope, c.key) > (after_scope, after_key)
	ORDER BY c.scope, c.key LIMIT at_most
$$;

-- ---- the index of doubts: it lets every gateway count the keys in doubt within seconds ----

-- These tables hold only hints.  They are unlogged, so a crash or a failover empties them, and a gateway fills them again.
DO $$
BEGIN
	IF to_regclass('doubt_index') IS NOT NULL THEN
		RETURN;
	END IF;

	-- Cells that were seen locked or in doubt.
	CREATE UNLOGGED TABLE doubt_keys (scope bytea, key bytea, PRIMARY KEY (scope, key)) WITH (vacuum_truncate = false);
	-- Processes that claim keys.  A heartbeat that ends causes a search.
	CREATE UNLOGGED TABLE doubt_heartbeats (process text PRIMARY KEY, ends timestamptz NOT NULL)
		WITH (vacuum_truncate = false);
	-- Its one row is locked by every change of these three tables.  Delete it to rebuild the index.
	CREATE UNLOGGED TABLE doubt_index (
		one         boolean PRIMARY KEY DEFAULT true CHECK (one),
		expires     timestamptz NOT NULL, -- unless a gateway maintains it
		built       timestamptz,          -- when the first search ended
		search      bigint,               -- when the running search began, in Unix milliseconds
		search_ends timestamptz,          -- no other search begins before
		next_search timestamptz
	) WITH (vacuum_truncate = false);
END
$$;

-- 0: there is no index; 1: it is not built yet; 2: it needs a search; 3: it is complete.
CREATE OR REPLACE FUNCTION doubt_index_state() RETURNS integer
	LANGUAGE sql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	AS $$
	SELECT coalesce((
		SELECT CASE WHEN built IS NULL THEN 1
			WHEN EXISTS (SELECT FROM doubt_heartbeats WHERE ends <= clock_timestamp()) THEN 2 ELSE 3 END
		FROM doubt_index WHERE expires > clock_timestamp()), 0)
$$;

-- Adds keys, renews or removes a heartbeat, and takes one step of a search.  Idem's src/stores/server/index.h describes
-- the arguments.
CREATE OR REPLACE FUNCTION sync_doubts(
	sender text, beats boolean, missed boolean, step text, own_search bigint, ids bytea,
	OUT index_state integer, OUT granted_search bigint
)
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	SET lock_timeout = '200ms'
	SET jit = off
	AS $$
DECLARE
	life CONSTANT interval := '15 seconds';
	at CONSTANT timestamptz := clock_timestamp();
	head doubt_index;
BEGIN
	PERFORM set_config('synchronous_commit', 'off', true);
	index_state := 0;
	granted_search := 0;
	IF step = 'offer' THEN
		DELETE FROM doubt_index WHERE expires <= at;
		INSERT INTO doubt_index (expires) VALUES (at + life) ON CONFLICT DO NOTHING;
	END IF;
	SELECT * INTO head FROM doubt_index WHERE expires > at FOR UPDATE;
	IF NOT FOUND THEN
		RETURN;
	END IF;
	IF step <> 'none' AND head.expires < at + interval '9 minutes' THEN
		UPDATE doubt_index SET expires = at + interval '10 minutes';
		DELETE FROM doubt_keys d WHERE NOT EXISTS (
			SELECT FROM cells c WHERE c.scope = d.scope AND c.key = d.key AND c.state <> 'stored' OFFSET 0);
	END IF;

	INSERT INTO doubt_keys
	SELECT substr(ids, place, 16), substr(ids, place + 16, 16) FROM generate_series(1, length(ids), 32) AS place
	ON CONFLICT DO NOTHING;
	DELETE FROM doubt_heartbeats WHERE process = sender AND NOT beats;
	INSERT INTO doubt_heartbeats
	SELECT sender, at + life WHERE beats UNION ALL SELECT 'missed', at - interval '1 millisecond' WHERE missed
	ON CONFLICT (process) DO UPDATE SET ends = excluded.ends;

	IF step = 'offer' THEN
		UPDATE doubt_index SET search = floor(extract(epoch FROM at) * 1000), search_ends = at + life
		WHERE (search_ends > at) IS NOT TRUE AND (next_search <= at OR doubt_index_state() < 3);
		granted_search := CASE WHEN FOUND THEN floor(extract(epoch FROM at) * 1000) ELSE 0 END;
	ELSIF head.search = own_search AND step = 'continue' THEN
		UPDATE doubt_index SET search_ends = at + life;
		granted_search := own_search;
	ELSIF head.search = own_search AND step = 'release' THEN
		UPDATE doubt_index SET search = NULL, search_ends = NULL;
	ELSIF head.search = own_search AND step = 'fail' THEN
		UPDATE doubt_index SET built = coalesce(built, at), search = NULL, search_ends = at + 4 * life;
	ELSIF head.search = own_search AND step IN ('finish', 'repeat') THEN
		DELETE FROM doubt_heartbeats WHERE ends < to_timestamp(own_search / 1000.0);
		UPDATE doubt_index SET built = coalesce(built, at), search = NULL, search_ends = NULL,
			next_search = CASE WHEN step = 'repeat' THEN at + greatest(2 * life, 4 * (at - built)) END;
	END IF;
	index_state := doubt_index_state();
END
$$;

-- The ids of the unfinished cells in some blocks of the table.  Reading in the order of the disk is many times faster
-- than list().  next_block is NULL at the end.
CREATE OR REPLACE FUNCTION search_doubts(first_block bigint, blocks integer, OUT next_block bigint, OUT ids bytea)
	LANGUAGE sql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	SET enable_seqscan = off
	SET jit = off
	AS $$
	SELECT CASE WHEN first_block + blocks < pg_relation_size('cells') / current_setting('block_size')::integer
			THEN first_block + blocks END,
		string_agg(scope || key, '')
	FROM cells
	WHERE ctid >= format('(%s,0)', first_block)::tid AND ctid < format('(%s,0)', first_block + blocks)::tid
		AND state <> 'stored'
$$;

-- As list(), for the cells in the index.
CREATE OR REPLACE FUNCTION list_doubts(after_scope bytea, after_key bytea, at_most integer)
	RETURNS TABLE (scope bytea, key bytea, at timestamptz, tag bytea, state text, attempt bigint, lease_ms bigint,
		retain_ms bigint, written timestamptz, fingerprint bytea, payload bytea)
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	SET enable_seqscan = off
	SET jit = off
	AS $$
BEGIN
	RETURN QUERY EXECUTE format('
		SELECT d.scope, d.key, clock_timestamp(), c.tag, c.state, c.attempt, c.lease_ms, c.retain_ms, c.written,
			c.fingerprint, substr(c.payload, 1, 270)
		FROM doubt_keys d, LATERAL (SELECT * FROM %I WHERE scope = d.scope AND key = d.key OFFSET 0) c
		WHERE (d.scope, d.key) > ($1, $2) ORDER BY d.scope, d.key LIMIT $3',
		CASE schema_version() WHEN 2 THEN 'cells' ELSE 'current_cells' END)
	USING after_scope, after_key, at_most;
END
$$;

-- As sync_doubts(), but its work does not grow with the index.  sync_doubts() checks all keys whenever it finds the index
-- unrenewed for a minute.  Renewing it earlier prevents that.
CREATE OR REPLACE FUNCTION update_doubts(
	sender text, beats boolean, missed boolean, step text, own_search bigint, ids bytea,
	OUT index_state integer, OUT granted_search bigint
)
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	SET lock_timeout = '200ms'
	AS $$
DECLARE
	at CONSTANT timestamptz := clock_timestamp();
	renewed CONSTANT timestamptz := at + interval '10 minutes';
BEGIN
	IF step = 'offer' THEN
		DELETE FROM doubt_index WHERE expires <= at;
		INSERT INTO doubt_index (expires) VALUES (renewed) ON CONFLICT DO NOTHING;
	END IF;
	IF step <> 'none' THEN
		UPDATE doubt_index SET expires = renewed WHERE expires > at AND expires < renewed - interval '10 seconds';
	END IF;
	SELECT * INTO index_state, granted_search FROM sync_doubts(sender, beats, missed, step, own_search, ids);
END
$$;

-- As list_doubts(), but it reads only at_most keys of the index: one whose cell is gone gets a row of NULLs after "at".
-- It also removes those of them that are finished or gone.
CREATE OR REPLACE FUNCTION page_doubts(after_scope bytea, after_key bytea, at_most integer)
	RETURNS TABLE (scope bytea, key bytea, at timestamptz, tag bytea, state text, attempt bigint, lease_ms bigint,
		retain_ms bigint, written timestamptz, fingerprint bytea, payload bytea)
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	SET enable_seqscan = off
	SET enable_sort = off
	SET jit = off
	AS $$
DECLARE
	place tid;
	stale tid[];
BEGIN
	FOR place, scope, key, at, tag, state, attempt, lease_ms, retain_ms, written, fingerprint, payload IN EXECUTE format('
		SELECT d.ctid, d.scope, d.key, clock_timestamp(), c.tag, c.state, c.attempt, c.lease_ms,
			cell_shown_ms(c.state, c.lease_ms, c.retain_ms, c.written, c.expires), c.written,
			c.fingerprint, substr(c.payload, 1, 270)
		FROM doubt_keys d LEFT JOIN LATERAL (SELECT * FROM %I WHERE scope = d.scope AND key = d.key OFFSET 0) c ON true
		WHERE (d.scope, d.key) > ($1, $2) ORDER BY d.scope, d.key LIMIT $3',
		CASE schema_version() WHEN 2 THEN 'cells' ELSE 'current_cells' END)
	USING after_scope, after_key, at_most
	LOOP
		IF state IS NULL OR state = 'stored' THEN
			stale := stale || place;
		END IF;
		RETURN NEXT;
	END LOOP;
	IF stale IS NULL OR current_setting('transaction_read_only')::boolean THEN
		RETURN;
	END IF;
	-- A key may be in doubt again, so the cells are read once more under the lock.  If that is taken, the next reader does it.
	PERFORM FROM doubt_index FOR UPDATE SKIP LOCKED;
	IF FOUND THEN
		PERFORM set_config('synchronous_commit', 'off', true);
		DELETE FROM doubt_keys d WHERE d.ctid = ANY (stale) AND NOT EXISTS (
			SELECT FROM cells c WHERE c.scope = d.scope AND c.key = d.key AND c.state <> 'stored' OFFSET 0);
	END IF;
END
$$;

-- ---- for people ----

-- How many bytes the label of a record takes.
CREATE OR REPLACE FUNCTION record_label_length(record bytea) RETURNS integer
	LANGUAGE sql IMMUTABLE STRICT
	AS $$
	SELECT CASE WHEN get_byte(record, 1) & 2 = 2 AND length(record) > 14 THEN 1 + get_byte(record, 14) ELSE 0 END
$$;

-- The header fields of a record, in order: [["Content-Type", "text/plain"], ...].
CREATE OR REPLACE FUNCTION record_headers(record bytea) RETURNS jsonb
	LANGUAGE plpgsql IMMUTABLE STRICT
	SET search_path = :"schema", pg_temp
	AS $$
DECLARE
	headers jsonb := '[]';
	place integer;
	name_len integer;
	value_len integer;
BEGIN
	place := 14 + record_label_length(record) + get_byte(record, 3);
	FOR i IN 1 .. get_byte(record, 6) + 256 * get_byte(record, 7) LOOP
		name_len := get_byte(record, place);
		value_len := get_byte(record, place + 1) + 256 * get_byte(record, place + 2)
			+ 65536 * get_byte(record, place + 3);
		place := place + 4;
		headers := headers || jsonb_build_array(jsonb_build_array(
			encode(substr(record, place + 1, name_len), 'escape'),
			encode(substr(record, place + 1 + name_len, value_len), 'escape')));
		place := place + name_len + value_len;
	END LOOP;
	RETURN headers;
END
$$;

-- The body of a record, or NULL if it was too long to keep.
CREATE OR REPLACE FUNCTION record_body(record bytea) RETURNS bytea
	LANGUAGE sql IMMUTABLE STRICT
	AS $$
	SELECT CASE WHEN get_byte(record, 1) & 1 = 1 THEN
		substr(record, length(record) + 1 - (get_byte(record, 10) + (get_byte(record, 11) << 8)
			+ (get_byte(record, 12) << 16) + (get_byte(record, 13) << 24)))
	END
$$;

-- What is kept, as people read it.  Replacing the view waits for its readers, so only that of an older version is replaced.
DO $$
BEGIN
	IF strpos(pg_get_viewdef(to_regclass('cells_readable')), 'current_cells') > 0 THEN
		RETURN;
	END IF;

	CREATE OR REPLACE VIEW cells_readable AS
		SELECT encode(scope, 'hex') AS scope,
			encode(key, 'hex') AS key,
			CASE WHEN is_record AND record_label_length(payload) > 0 THEN
				encode(substr(payload, 16, record_label_length(payload) - 1), 'escape') END AS label,
			state,
			attempt,
			encode(substr(tag, 1, 12), 'hex') AS owner,
			encode(fingerprint, 'hex') AS fingerprint,
			created,
			written,
			CASE WHEN state = 'locked' THEN written + lease_ms * interval '1 millisecond' END AS lease_ends,
			expires,
			CASE WHEN is_response THEN get_byte(payload, 4) + 256 * get_byte(payload, 5) END AS status,
			CASE WHEN is_response THEN record_headers(payload) END AS headers,
			CASE WHEN is_response THEN record_body(payload) END AS body
		FROM (SELECT *, is_record AND state = 'stored' AS is_response
			FROM (SELECT *, length(payload) >= 14 AND get_byte(payload, 0) = 1 AS is_record
				FROM current_cells) p) c
		WHERE expires > clock_timestamp();
END
$$;

-- ---- the record of a response: see response.c ----

-- PostgreSQL plans a query in an SQL function for each call, which would take most of the time of finish().  So these
-- functions are single expressions, or PL/pgSQL, which keeps its plans.

-- Little-endian, in up to four bytes.
CREATE OR REPLACE FUNCTION record_number(value integer, bytes integer) RETURNS bytea
	LANGUAGE sql IMMUTABLE STRICT
	AS $$
	SELECT substr(
		int4send((value << 24) | ((value & 65280) << 8) | ((value >> 8) & 65280) | ((value >> 24) & 255)), 1, bytes)
$$;

-- The header fields of a response, one a row, in order: [["Content-Type", "text/plain"], ...], or
-- {"Content-Type": "text/plain", "Set-Cookie": ["a=1", "b=2"]}, whose order is PostgreSQL's.  Anything else gives a row
-- without a name.
CREATE OR REPLACE FUNCTION record_fields(headers jsonb) RETURNS TABLE (name text, value text)
	LANGUAGE plpgsql IMMUTABLE
	SET search_path = :"schema", pg_temp
	AS $$
DECLARE
	pair jsonb;
BEGIN
	IF jsonb_typeof(headers) = 'array' THEN
		FOR i IN 0 .. jsonb_array_length(headers) - 1 LOOP
			pair := headers -> i;
			name := CASE WHEN jsonb_typeof(pair -> 0) = 'string' AND jsonb_typeof(pair -> 1) IN ('string', 'number')
				AND pair -> 2 IS NULL THEN pair ->> 0 END;
			value := pair ->> 1;
			RETURN NEXT;
		END LOOP;
	ELSIF jsonb_typeof(headers) = 'object' THEN
		RETURN QUERY
			SELECT CASE WHEN jsonb_typeof(v.value) IN ('string', 'number') THEN o.name END, v.value #>> '{}'
			FROM jsonb_each(headers) WITH ORDINALITY AS o(name, value, place),
				jsonb_array_elements(CASE jsonb_typeof(o.value) WHEN 'array' THEN o.value
					ELSE jsonb_build_array(o.value) END) WITH ORDINALITY AS v(value, turn)
			ORDER BY o.place, v.turn;
	ELSIF jsonb_typeof(headers) <> 'null' THEN
		RETURN NEXT;
	END IF;
END
$$;

-- Without a label, which is in the cell.  What every answer gets anew is left out, as gateways leave it out.
CREATE OR REPLACE FUNCTION record_response(status integer, headers jsonb, body bytea) RETURNS bytea
	LANGUAGE plpgsql IMMUTABLE
	SET search_path = :"schema", pg_temp
	AS $$
DECLARE
	field record;
	fields bytea := '';
	fields_count integer := 0;
	name bytea;
	value bytea;
BEGIN
	body := coalesce(body, '');
	IF status IS NULL OR status NOT BETWEEN 200 AND 999 THEN
		RAISE EXCEPTION 'the status is %, and must be one of 200 to 999', coalesce(status::text, 'NULL')
			USING ERRCODE = 'ID005';
	END IF;
	FOR field IN SELECT f.name, f.value FROM record_fields(headers) f LOOP
		IF field.name IS NULL OR field.value IS NULL THEN
			RAISE EXCEPTION 'the header fields must be [["NAME", "VALUE"], ...] or {"NAME": "VALUE", ...}'
				USING ERRCODE = 'ID005';
		END IF;
		CONTINUE WHEN lower(field.name) IN ('connection', 'content-length', 'date', 'idempotent-replayed',
			'keep-alive', 'proxy-authenticate', 'proxy-authentication-info', 'proxy-connection', 'server',
			'te', 'trailer', 'transfer-encoding', 'upgrade');
		name := convert_to(field.name, 'UTF8');
		value := convert_to(field.value, 'UTF8');
		IF field.name !~ '^[-!#$%&''*+.^_`|~0-9A-Za-z]+$' OR length(name) > 255 THEN
			RAISE EXCEPTION '"%" is no name of a header field', field.name USING ERRCODE = 'ID005';
		END IF;
		IF field.value ~ E'[\\u0001-\\u0008\\u000A-\\u001F\\u007F]' OR length(value) > 16777215 THEN
			RAISE EXCEPTION 'the header field "%" has a value with control characters, or too long a one',
				field.name USING ERRCODE = 'ID005';
		END IF;
		fields := fields || record_number(length(name), 1) || record_number(length(value), 3) || name || value;
		fields_count := fields_count + 1;
	END LOOP;
	IF fields_count > 65535 THEN
		RAISE EXCEPTION '% header fields are too many', fields_count USING ERRCODE = 'ID005';
	END IF;
	RETURN decode('01010000', 'hex') || record_number(status, 2) || record_number(fields_count, 2)
		|| decode('0000', 'hex') || record_number(length(body), 4) || fields || body;
END
$$;

-- ---- what services do ----
--
-- A gateway claims a key and hands the claim to the service: "proxy_set_header Idempotency-Claim $idempotency_claim;".
-- The service calls finish() in the transaction in which it does its work, as the last statement before COMMIT: the
-- work and the record of its response are committed together, or neither is.
--
-- Errors, all of which end the transaction:
--
--   ID002   this is no claim
--   ID003   the claim is lost: somebody else has taken the key over, or it was given up
--   ID004   the claim is finished already
--   ID005   this response cannot be recorded
--
-- Warnings of finish():
--
--   ID002   there is no claim, so nothing is recorded
--   ID006   the transaction has written nothing, so the work may be in another one
--   ID007   a text was taken for bytes in hexadecimal

-- claim.c describes the format.
CREATE OR REPLACE FUNCTION read_claim(claim text, OUT scope bytea, OUT key bytea, OUT owner bytea, OUT ttl_ms bigint)
	LANGUAGE plpgsql IMMUTABLE
	AS $$
DECLARE
	bytes bytea;
BEGIN
	IF claim IS NULL OR claim = '' THEN
		RAISE EXCEPTION 'there is no claim: the gateway has not claimed this request, or does not pass '
			'$idempotency_claim on' USING ERRCODE = 'ID002';
	END IF;
	IF claim !~ '^01[0-9a-f]{112}$' THEN
		RAISE EXCEPTION 'this is no claim of a gateway that goes with this schema' USING ERRCODE = 'ID002';
	END IF;
	bytes := decode(claim, 'hex');
	scope := substr(bytes, 2, 16);
	key := substr(bytes, 18, 16);
	owner := substr(bytes, 34, 12);
	ttl_ms := ('x' || encode(substr(bytes, 50, 8), 'hex'))::bit(64)::bigint;
	IF ttl_ms NOT BETWEEN 0 AND 999999999999999 THEN
		ttl_ms := 999999999999999; -- as gateways write it
	END IF;
END
$$;

-- Raises if this cell is not locked by that owner.
CREATE OR REPLACE FUNCTION must_own(there cells, is_there boolean, owner bytea) RETURNS void
	LANGUAGE plpgsql VOLATILE
	AS $$
BEGIN
	IF NOT is_there OR there.expires <= clock_timestamp() OR substr(there.tag, 1, 12) <> owner THEN
		RAISE EXCEPTION 'the claim is lost: its key was taken over, given up, or forgotten'
			USING ERRCODE = 'ID003', HINT = 'Roll back: nothing that was done for this claim may stay.';
	END IF;
	IF there.state <> 'locked' THEN
		RAISE EXCEPTION 'the claim is finished already' USING ERRCODE = 'ID004',
			HINT = 'Roll back: the response is recorded, and what it tells of is done.';
	END IF;
END
$$;

-- Raises unless the owner holds the claim.  Returns whether a duplicate is known to wait.
--
-- With an old snapshot it does not read leases: they are out of date there, and at "serializable" the read would
-- conflict with renewals.  It then accepts an expired claim, which is safe: any other use of the key replaces the row.
CREATE OR REPLACE FUNCTION check_claim(claimed_scope bytea, claimed_key bytea, owner bytea) RETURNS boolean
	LANGUAGE plpgsql VOLATILE
	AS $$
DECLARE
	there cells;
	is_there boolean;
BEGIN
	IF keeps_snapshot() THEN
		SELECT c.state, c.tag, 'infinity'::timestamptz, c.waited INTO there.state, there.tag, there.expires, there.waited
		FROM cells c WHERE c.scope = claimed_scope AND c.key = claimed_key;
	ELSE
		SELECT c.state, c.tag, c.expires, c.waited INTO there.state, there.tag, there.expires, there.waited
		FROM current_cells c WHERE c.scope = claimed_scope AND c.key = claimed_key;
	END IF;
	is_there := FOUND;
	PERFORM must_own(there, is_there, owner);
	RETURN there.waited;
END
$$;

-- Would finish() take it now?  Holds nothing: for the beginning of what takes long.
CREATE OR REPLACE FUNCTION confirm(claim text) RETURNS void
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	SET enable_seqscan = off
	AS $$
BEGIN
	PERFORM check_claim(c.scope, c.key, c.owner) FROM read_claim(claim) c;
END
$$;

-- Settings for the rest of a transaction that has locked a cell.
--
-- A client may be sent the record, so the commit must survive a crash.  And a service that vanishes must not keep the
-- lock: the server ends its session after idem.commit_timeout, or after the session's own limit if that is shorter.
CREATE OR REPLACE FUNCTION prepare_commit() RETURNS void
	LANGUAGE plpgsql VOLATILE
	AS $$
DECLARE
	setting CONSTANT text := 'idle_in_transaction_session_timeout';
	own text := current_setting(setting);
	ours text := set_config(setting, coalesce(nullif(current_setting('idem.commit_timeout', true), ''), '2s'), true);
BEGIN
	IF own <> '0' AND (ours = '0' OR own::interval < ours::interval) THEN
		PERFORM set_config(setting, own, true);
	END IF;
	IF current_setting('synchronous_commit') IN ('off', 'local') THEN
		PERFORM set_config('synchronous_commit', 'on', true);
	END IF;
END
$$;

-- Finishes the claim with this record, which has no label, if the transaction is committed.  False: there is no claim.
--
-- The row is locked until the transaction ends.  Its owner never counts up to the new tag, so a late renewal is refused.
--
-- A transaction that has written nothing gets a warning and no error.  Its work may be committed already, and after an
-- error each retry would do that work again.  Many drivers hide warnings, so a lease_ms of 1 has the gateway log it, too.
--
-- With its SET clause for the compression, PostgreSQL undoes prefer_lz4() before the service's next statement.
CREATE OR REPLACE FUNCTION finish(claim text, record bytea) RETURNS boolean
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	SET enable_seqscan = off
	SET default_toast_compression = pglz
	AS $$
DECLARE
	claimed record;
	there cells;
	without_work boolean;
	label bytea := '';
	at timestamptz;
BEGIN
	IF coalesce(claim, '') = '' THEN
		RAISE WARNING 'finish() has no claim and records nothing: a retry of this request may be executed again'
			USING ERRCODE = 'ID002',
			HINT = 'If the request has a key, check that the gateway passes $idempotency_claim on.';
		RETURN false;
	END IF;
	IF finish.record IS NULL OR length(finish.record) NOT BETWEEN 14 AND 255 * 1048576
		OR substr(finish.record, 1, 2) <> decode('0101', 'hex') THEN
		RAISE EXCEPTION 'this is no record of a response with its body and without a label, or it is too long'
			USING ERRCODE = 'ID005';
	END IF;
	without_work := pg_current_xact_id_if_assigned() IS NULL
		AND get_byte(finish.record, 4) + 256 * get_byte(finish.record, 5) < 400;
	SELECT * INTO claimed FROM read_claim(claim);
	SELECT c.* INTO there FROM cells c WHERE c.scope = claimed.scope AND c.key = claimed.key FOR UPDATE;
	IF check_claim(there.scope, there.key, claimed.owner) THEN
		PERFORM pg_notify(current_schema(), encode(claimed.scope || claimed.key, 'hex'));
	END IF;
	IF without_work THEN
		RAISE WARNING 'finish() is the first write of its transaction: work outside it may be done twice'
			USING ERRCODE = 'ID006',
			HINT = 'Turn autocommit off, and run BEGIN, the work, finish() and COMMIT on one connection.';
	END IF;
	IF length(there.payload) > 14 AND get_byte(there.payload, 0) = 1 THEN
		label := substr(there.payload, 15, record_label_length(there.payload));
	END IF;
	IF length(label) + length(finish.record) > 1800 THEN
		PERFORM prefer_lz4();
	END IF;
	at := clock_timestamp();
	UPDATE cells c SET
		state = 'stored',
		tag = set_byte(there.tag, 15, get_byte(there.tag, 15) # 128),
		written = at,
		lease_ms = without_work::integer,
		retain_ms = claimed.ttl_ms,
		expires = at + claimed.ttl_ms * interval '1 millisecond',
		waited = false,
		payload = CASE WHEN label = '' THEN finish.record
			ELSE set_byte(substr(finish.record, 1, 14), 1, 3) || label || substr(finish.record, 15) END
	WHERE c.scope = claimed.scope AND c.key = claimed.key;
	PERFORM prepare_commit();
	RETURN true;
END
$$;

-- The same, with a response.  NULL headers are none, and a NULL body is empty.
CREATE OR REPLACE FUNCTION finish(claim text, status integer, headers jsonb, body bytea) RETURNS boolean
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	AS $$
BEGIN
	RETURN finish(claim, CASE WHEN claim <> '' THEN record_response(status, headers, body) END);
END
$$;

-- The same, with a text that is recorded in UTF-8.  It runs with the rights of its caller.
--
-- PostgreSQL chooses this one for a body without a type, so the input function of bytea never interprets the
-- backslashes of a text.  But some drivers send bytes without a type, too, as \x and hexadecimal digits.
CREATE OR REPLACE FUNCTION finish(claim text, status integer, headers jsonb, body text) RETURNS boolean
	LANGUAGE plpgsql VOLATILE
	SET search_path = :"schema", pg_temp
	AS $$
BEGIN
	IF body COLLATE "C" ~ E'^\\\\x[0-9a-fA-F]*$' AND length(body) % 2 = 0 THEN
		RAISE WARNING 'finish() takes this body for bytes in hexadecimal' USING ERRCODE = 'ID007',
			HINT = 'Say what it is: CAST(body AS bytea) for bytes, convert_to(body, ''UTF8'') for text.';
		RETURN finish(claim, status, headers, body::bytea);
	END IF;
	RETURN finish(claim, status, headers, convert_to(body, 'UTF8'));
END
$$;

-- ---- rights ----

\if :{?is_upgrade}
\else
REVOKE ALL ON ALL FUNCTIONS IN SCHEMA :"schema" FROM PUBLIC;
-- For whoever may see the view.
GRANT EXECUTE ON FUNCTION record_label_length(bytea), record_headers(bytea), record_body(bytea) TO PUBLIC;
GRANT EXECUTE ON FUNCTION finish(text, integer, jsonb, text) TO PUBLIC;
\endif
\if :{?gateway}
GRANT USAGE ON SCHEMA :"schema" TO :"gateway";
GRANT EXECUTE ON FUNCTION
	schema_version(),
	greet(),
	swap(bytea[], bytea[], bytea[], bytea[], text[], bigint[], bigint[], bigint[], bytea[], bytea[], boolean[],
		boolean[], timestamptz[], integer),
	sweep(integer),
	peek(bytea[], bytea[]),
	list(bytea, bytea, integer),
	swap_one, swap_many, claim_one,
	doubt_index_state, sync_doubts, search_doubts, update_doubts, page_doubts
	TO :"gateway";
\endif
\if :{?service}
GRANT USAGE ON SCHEMA :"schema" TO :"service";
GRANT EXECUTE ON FUNCTION confirm(text), finish(text, bytea), finish(text, integer, jsonb, bytea) TO :"service";
\endif

\if :{?is_upgrade}
\else
COMMIT;
\endif
