-- What version 2 of the schema has beyond version 1: finish(), for services that record their responses themselves.
--
-- postgres.sql runs it when it makes a schema.  By hand, for a schema of version 1, as one transaction, by the role that
-- made it:
--
--   psql -X -1 -v ON_ERROR_STOP=1 -v service=ROLE -f postgres-2.sql DATABASE
--
--   -v service=ROLE   may finish its claims, and nothing else
--   -v schema=NAME    instead of "idem"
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

\if :{?schema}
\else
\set schema idem
\endif

SET LOCAL search_path = :"schema", pg_temp;

DO $$
BEGIN
	IF schema_version() <> 1 THEN
		RAISE EXCEPTION 'the schema "%" is of version %, and this file is for version 1', current_schema(),
			schema_version();
	END IF;
END
$$;

CREATE OR REPLACE FUNCTION schema_version() RETURNS integer
	LANGUAGE sql IMMUTABLE
	AS $$ SELECT 2 $$;

-- ---- the record of a response: see response.c ----

-- Little-endian.
CREATE FUNCTION record_number(value integer, bytes integer) RETURNS bytea
	LANGUAGE sql IMMUTABLE STRICT
	AS $$
	SELECT decode(string_agg(lpad(to_hex((value >> (8 * i)) & 255), 2, '0'), '' ORDER BY i), 'hex')
	FROM generate_series(0, bytes - 1) AS i
$$;

-- The header fields of a response, one a row, in order: [["Content-Type", "text/plain"], ...], or
-- {"Content-Type": "text/plain", "Set-Cookie": ["a=1", "b=2"]}, whose order is PostgreSQL's.  What is none is a row of
-- NULLs.
CREATE FUNCTION record_fields(headers jsonb) RETURNS TABLE (name text, value text)
	LANGUAGE sql IMMUTABLE
	SET search_path = :"schema", pg_temp
	AS $$
	SELECT CASE WHEN jsonb_typeof(f.value) IN ('string', 'number') THEN f.name END, f.value #>> '{}'
	FROM (
		SELECT CASE WHEN jsonb_typeof(p.pair) = 'array' AND jsonb_array_length(p.pair) = 2
				AND jsonb_typeof(p.pair -> 0) = 'string' THEN p.pair ->> 0 END AS name,
			p.pair -> 1 AS value, p.place, 1::bigint AS turn
		FROM jsonb_array_elements(CASE jsonb_typeof(headers) WHEN 'array' THEN headers ELSE '[]' END)
			WITH ORDINALITY AS p(pair, place)
		UNION ALL
		SELECT o.name, v.value, o.place, v.turn
		FROM jsonb_each(CASE jsonb_typeof(headers) WHEN 'object' THEN headers ELSE '{}' END)
				WITH ORDINALITY AS o(name, value, place),
			jsonb_array_elements(CASE jsonb_typeof(o.value) WHEN 'array' THEN o.value
				ELSE jsonb_build_array(o.value) END) WITH ORDINALITY AS v(value, turn)
		UNION ALL
		SELECT NULL, NULL, 0, 0 WHERE jsonb_typeof(headers) NOT IN ('array', 'object', 'null')
	) f
	ORDER BY f.place, f.turn
$$;

-- Without a label, which is in the cell.  What every answer gets anew is left out, as gateways leave it out.
CREATE FUNCTION record_response(status integer, headers jsonb, body bytea) RETURNS bytea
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

-- ---- claims: see claim.c ----

CREATE FUNCTION read_claim(claim text, OUT scope bytea, OUT key bytea, OUT owner bytea, OUT ttl_ms bigint)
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
CREATE FUNCTION must_own(there cells, is_there boolean, owner bytea) RETURNS void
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

-- Would finish() take it now?  Holds nothing: for the beginning of what takes long.
CREATE FUNCTION confirm(claim text) RETURNS void
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	SET enable_seqscan = off
	AS $$
DECLARE
	claimed record;
	there cells;
	is_there boolean;
BEGIN
	SELECT * INTO claimed FROM read_claim(claim);
	SELECT c.* INTO there FROM cells c WHERE c.scope = claimed.scope AND c.key = claimed.key;
	is_there := FOUND;
	PERFORM must_own(there, is_there, claimed.owner);
END
$$;

-- The claim is finished with this record, if the transaction is committed; the record has no label.
--
-- The row is locked until then, and who asks for the key waits.  Its new tag is none that its owner will ever count
-- up to: a renewal that comes later is refused.
--
-- Whoever is told of a response counts on it, so that it must not be lost in a crash: synchronous_commit is on for
-- this transaction, whatever the session says.
CREATE FUNCTION finish(claim text, record bytea) RETURNS void
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	SET enable_seqscan = off
	AS $$
DECLARE
	claimed record;
	there cells;
	is_there boolean;
	label bytea := '';
	at timestamptz;
BEGIN
	IF finish.record IS NULL OR length(finish.record) NOT BETWEEN 14 AND 255 * 1048576
		OR substr(finish.record, 1, 2) <> decode('0101', 'hex') THEN
		RAISE EXCEPTION 'this is no record of a response with its body and without a label, or it is too long'
			USING ERRCODE = 'ID005';
	END IF;
	SELECT * INTO claimed FROM read_claim(claim);
	SELECT c.* INTO there FROM cells c WHERE c.scope = claimed.scope AND c.key = claimed.key FOR UPDATE;
	is_there := FOUND;
	PERFORM must_own(there, is_there, claimed.owner);
	IF length(there.payload) > 14 AND get_byte(there.payload, 0) = 1 THEN
		label := substr(there.payload, 15, record_label_length(there.payload));
	END IF;
	at := clock_timestamp();
	UPDATE cells c SET
		state = 'stored',
		tag = set_byte(there.tag, 15, get_byte(there.tag, 15) # 128),
		written = at,
		lease_ms = 0,
		retain_ms = claimed.ttl_ms,
		expires = at + claimed.ttl_ms * interval '1 millisecond',
		waited = false,
		payload = CASE WHEN label = '' THEN finish.record
			ELSE set_byte(substr(finish.record, 1, 14), 1, 3) || label || substr(finish.record, 15) END
	WHERE c.scope = claimed.scope AND c.key = claimed.key;
	IF there.waited THEN
		PERFORM pg_notify(current_schema(), encode(claimed.scope || claimed.key, 'hex'));
	END IF;
	IF current_setting('synchronous_commit') IN ('off', 'local') THEN
		PERFORM set_config('synchronous_commit', 'on', true);
	END IF;
END
$$;

-- The same, with a response: NULL header fields and a NULL body are none.
CREATE FUNCTION finish(claim text, status integer, headers jsonb, body bytea) RETURNS void
	LANGUAGE sql VOLATILE SECURITY DEFINER
	SET search_path = :"schema", pg_temp
	AS $$
	SELECT finish(claim, record_response(status, headers, body))
$$;

-- ---- rights ----

REVOKE ALL ON FUNCTION
	record_number(integer, integer),
	record_fields(jsonb),
	record_response(integer, jsonb, bytea),
	read_claim(text),
	must_own(cells, boolean, bytea),
	confirm(text),
	finish(text, bytea),
	finish(text, integer, jsonb, bytea)
	FROM PUBLIC;
\if :{?service}
GRANT USAGE ON SCHEMA :"schema" TO :"service";
GRANT EXECUTE ON FUNCTION
	confirm(text),
	finish(text, bytea),
	finish(text, integer, jsonb, bytea)
	TO :"service";
\endif
