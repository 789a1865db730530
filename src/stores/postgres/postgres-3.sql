-- Leads from version 2 of the schema to version 3.  postgres.sql runs it for a new schema.  By hand, as one transaction:
--
--   psql -X -1 -v ON_ERROR_STOP=1 -f postgres-3.sql DATABASE
--
--   -v service=ROLE   may finish its claims; roles that could do so before keep that right
--   -v schema=NAME    instead of "idem"
--
-- It rewrites no row, and gateways may go on working meanwhile.  It ends by running postgres-fast.sql and
-- postgres-doubts.sql.
--
-- postgres-2.sql lists the errors of finish().  Its warnings:
--
--   ID002   there is no claim, so nothing is recorded
--   ID006   the transaction has written nothing, so the work may be in another one
--   ID007   a text was taken for bytes in hexadecimal

\if :{?schema}
\else
\set schema idem
\endif

SET LOCAL search_path = :"schema", pg_temp;

DO $$
BEGIN
	IF schema_version() <> 2 THEN
		RAISE EXCEPTION 'the schema "%" is of version %, and this file is for version 2', current_schema(),
			schema_version();
	END IF;
	-- The functions run as their owner, so the new objects must have the same one.
	PERFORM set_config('role', pg_get_userbyid(relowner), true) FROM pg_class WHERE oid = 'cells'::regclass;
END
$$;

CREATE OR REPLACE FUNCTION schema_version() RETURNS integer
	LANGUAGE sql IMMUTABLE
	AS $$ SELECT 3 $$;

-- The version that a gateway must be made for.  Gateways call version 3 as they call version 2.
CREATE FUNCTION gateway_version() RETURNS integer
	LANGUAGE sql IMMUTABLE
	AS $$ SELECT 2 $$;

-- ---- leases ----

-- What changes in a cell while its request is executed: a renewal, or a duplicate that begins to wait.
--
-- At "repeatable read" a service cannot update a row that was updated after its snapshot.  So gateways leave the row
-- in cells alone until the claim ends, and write here.  They lock that row to do so, which is no conflict.  Most
-- requests never get a row here.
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

CREATE FUNCTION write_lease(cell current_cells) RETURNS void
	LANGUAGE plpgsql VOLATILE
	AS $$
BEGIN
	INSERT INTO leases
	VALUES (cell.scope, cell.key, cell.claim_tag, cell.tag, cell.written, cell.expires, cell.waited)
	ON CONFLICT (scope, key) DO UPDATE SET claim_tag = cell.claim_tag, tag = cell.tag, written = cell.written,
		expires = cell.expires, waited = cell.waited;
END
$$;

CREATE FUNCTION same_owner(tag bytea, other bytea) RETURNS boolean
	LANGUAGE sql IMMUTABLE
	AS $$ SELECT coalesce(substr(tag, 1, 12) = substr(other, 1, 12), false) $$;

-- False if each statement sees what was committed before it.
CREATE FUNCTION keeps_snapshot() RETURNS boolean
	LANGUAGE sql STABLE
	AS $$ SELECT current_setting('transaction_isolation') IN ('repeatable read', 'serializable') $$;

-- ---- the step ----

-- As in postgres.sql, with two differences.  Renewals and waiters are written to leases.  And it never waits for a locked
-- row, which would delay all other cells of the call: it answers with the outcome 3, "nothing is written, try again".
-- A gateway that does not know this outcome takes it for a lost answer, and tries again as well.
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
				answer.retain_ms := there.retain_ms;
				answer.written := there.written;
				answer.fingerprint := there.fingerprint;
				IF op.want AND there.fingerprint = op.fingerprint THEN
					answer.payload := there.payload;
				END IF;
				must_wait := must_wait
					OR (has_standbys AND (there.state = 'stored' OR same_owner(there.tag, op.tag)));
				EXIT;
			END IF;

			ends := answer.at + op.retain_ms * interval '1 millisecond';
			IF NOT is_there THEN
				IF op.state <> 'absent' THEN
					INSERT INTO cells (scope, key, state, tag, fingerprint, attempt, created, written,
						lease_ms, retain_ms, expires, look_at, payload)
					VALUES (op.scope, op.key, op.state, op.tag, op.fingerprint, op.attempt, answer.at,
						answer.at, op.lease_ms, op.retain_ms, ends, ends, op.payload)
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

-- ---- the rest of what gateways do: see postgres.sql ----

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

CREATE OR REPLACE FUNCTION list(after_scope bytea, after_key bytea, at_most integer)
	RETURNS TABLE (scope bytea, key bytea, at timestamptz, tag bytea, state text, attempt bigint, lease_ms bigint,
		retain_ms bigint, written timestamptz, fingerprint bytea, payload bytea)
	LANGUAGE sql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	SET enable_seqscan = off
	SET jit = off
	AS $$
	SELECT c.scope, c.key, clock_timestamp(), c.tag, c.state, c.attempt, c.lease_ms, c.retain_ms, c.written,
		c.fingerprint, substr(c.payload, 1, 270)
	FROM current_cells c WHERE (c.scope, c.key) > (after_scope, after_key)
	ORDER BY c.scope, c.key LIMIT at_most
$$;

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

-- ---- what services do ----

-- Raises unless the owner holds the claim.  Returns whether a duplicate is known to wait.
--
-- With an old snapshot it does not read leases: they are out of date there, and at "serializable" the read would
-- conflict with renewals.  It then accepts an expired claim, which is safe: any other use of the key replaces the row.
CREATE FUNCTION check_claim(claimed_scope bytea, claimed_key bytea, owner bytea) RETURNS boolean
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
CREATE FUNCTION prepare_commit() RETURNS void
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

-- A function cannot be given another result type.  These two stay until their rights are copied, below.
ALTER FUNCTION finish(text, bytea) RENAME TO finish_2;
ALTER FUNCTION finish(text, integer, jsonb, bytea) RENAME TO finish_2;

-- Finishes the claim with this record, which has no label, if the transaction is committed.  False: there is no claim.
--
-- The row is locked until the transaction ends.  Its owner never counts up to the new tag, so a late renewal is refused.
--
-- A transaction that has written nothing gets a warning and no error.  Its work may be committed already, and after an
-- error each retry would do that work again.  Many drivers hide warnings, so a lease_ms of 1 has the gateway log it, too.
CREATE FUNCTION finish(claim text, record bytea) RETURNS boolean
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	SET enable_seqscan = off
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
CREATE FUNCTION finish(claim text, status integer, headers jsonb, body bytea) RETURNS boolean
	LANGUAGE sql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	AS $$
	SELECT finish(claim, CASE WHEN claim <> '' THEN record_response(status, headers, body) END)
$$;

-- The same, with a text that is recorded in UTF-8.  It runs with the rights of its caller.
--
-- PostgreSQL chooses this one for a body without a type, so the input function of bytea never interprets the
-- backslashes of a text.  But some drivers send bytes without a type, too, as \x and hexadecimal digits.
CREATE FUNCTION finish(claim text, status integer, headers jsonb, body text) RETURNS boolean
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

REVOKE ALL ON FUNCTION
	gateway_version(),
	write_lease(current_cells),
	same_owner(bytea, bytea),
	keeps_snapshot(),
	check_claim(bytea, bytea, bytea),
	prepare_commit(),
	finish(text, bytea),
	finish(text, integer, jsonb, bytea)
	FROM PUBLIC;
GRANT EXECUTE ON FUNCTION finish(text, integer, jsonb, text) TO PUBLIC;

DO $$
DECLARE
	statement text;
BEGIN
	FOR statement IN
		SELECT format('GRANT EXECUTE ON FUNCTION finish(%s) TO %s %s', oidvectortypes(p.proargtypes),
			CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END,
			CASE WHEN a.is_grantable THEN 'WITH GRANT OPTION' END)
		FROM pg_proc p, aclexplode(p.proacl) a
		WHERE p.oid IN ('finish_2(text, bytea)'::regprocedure, 'finish_2(text, integer, jsonb, bytea)'::regprocedure)
	LOOP
		EXECUTE statement;
	END LOOP;
END
$$;
DROP FUNCTION finish_2(text, bytea), finish_2(text, integer, jsonb, bytea);

\if :{?service}
GRANT USAGE ON SCHEMA :"schema" TO :"service";
GRANT EXECUTE ON FUNCTION confirm(text), finish(text, bytea), finish(text, integer, jsonb, bytea) TO :"service";
\endif

\ir postgres-fast.sql
\ir postgres-doubts.sql
