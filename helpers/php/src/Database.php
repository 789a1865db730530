<?php

declare(strict_types=1);

namespace Idem;

use PDO;

/** @internal Calls the SQL functions through PDO. */
final class Database
{
    private const EARLY = 'idem: the work is rolled back, because it was answered early: return instead of exit or flush()';

    // COMMIT runs the query of each open cursor WITH HOLD. The guard is such a cursor whose query fails, so PostgreSQL rolls back
    // instead. It never outlives its transaction, which makes it safe behind PgBouncer.
    private const COMMITTED = 'idem: the handler must not commit: the helper commits the work together with its response';
    private const DECLARE_GUARD = "DECLARE idem_guard CURSOR WITH HOLD FOR SELECT current_setting('" . self::COMMITTED . "')";
    private const IN_FAILED_TRANSACTION = '25P02';
    private const ISOLATION_LEVELS = ['read committed', 'repeatable read', 'serializable'];

    public function __construct(private readonly PDO $db, private readonly string $schema)
    {
        if (!preg_match('/\A[A-Za-z0-9_]+\z/', $schema)) {
            throw new \InvalidArgumentException("idem: \"$schema\" is not a schema name: use letters, digits and underscores");
        }
        if ($db->getAttribute(PDO::ATTR_ERRMODE) !== PDO::ERRMODE_EXCEPTION) {
            throw new \LogicException('idem: a failed commit would go unnoticed: set PDO::ATTR_ERRMODE to PDO::ERRMODE_EXCEPTION');
        }
    }

    /**
     * @param callable(): Record $work
     * @return ?string the value of Outcome::HEADER, if the response needs that header
     */
    public static function transact(PDO $db, string $schema, ?string $isolation, bool $guard, callable $work): ?string
    {
        if ($isolation !== null && !in_array(strtolower($isolation), self::ISOLATION_LEVELS, true)) {
            throw new \InvalidArgumentException('idem: isolation must be one of: ' . implode(', ', self::ISOLATION_LEVELS));
        }
        $earlierHeaders = headers_list();
        $working = true;
        // exit and flush() send the status at once. It must not report success for work that is rolled back.
        header_register_callback(static function () use (&$working, $earlierHeaders): void {
            if ($working) {
                $working = false;
                error_log(self::EARLY);
                Record::discardHeaders($earlierHeaders);
            }
        });
        try {
            return (new self($db, $schema))->run($isolation, $guard, static function () use ($work, &$working): Record {
                $record = $work();
                return $working ? $record : throw new \LogicException(self::EARLY);
            });
        } catch (\Throwable $error) {
            Record::discardHeaders($earlierHeaders); // With display_errors, PHP answers an uncaught exception with 200.
            throw $error;
        } finally {
            $working = false;
        }
    }

    /** @param callable(): Record $work */
    private function run(?string $isolation, bool $guard, callable $work): ?string
    {
        $this->db->beginTransaction();
        $record = null;
        $isUndone = false;
        try {
            if ($isolation !== null) {
                $this->db->exec("SET TRANSACTION ISOLATION LEVEL $isolation");
            }
            if ($guard) {
                $this->db->exec(self::DECLARE_GUARD);
            }
            $record = $work();
            if ($record->status >= 500) {
                return null;
            }
            $ended = !$this->db->inTransaction();
            $mayHaveCommitted = $ended && !$guard;
            $outcome = Outcome::find($record, fn (): bool => $mayHaveCommitted || (!$this->hasFailed() && $this->hasWritten()));
            $isUndone = $outcome !== null && $outcome !== Outcome::EXECUTED;
            if (($isUndone || $record->status >= 400) && $this->hasFailed()) { // as after a unique violation that the work has caught
                $this->db->exec('ROLLBACK AND CHAIN' . ($guard ? '; ' . self::DECLARE_GUARD : ''));
            }
            if ($isUndone) {
                $this->confirm($record->claim());
                return $mayHaveCommitted || $record->header(Outcome::HEADER) !== '' ? null : $outcome;
            }
            if ($ended) {
                $this->db->beginTransaction();
            } elseif ($guard) {
                $this->db->exec('CLOSE idem_guard');
            }
            // The work may have committed, so retries must not run it again. And it may have rolled back, so it is no success.
            $failed = $ended && $record->status < 400 && $outcome !== Outcome::EXECUTED;
            $this->finish($failed ? $record->failure() : $record);
            $this->db->commit();
            if ($failed) {
                throw new \LogicException('idem: the work must not commit, and must answer with an error after a rollback: retries get a 500');
            }
            return $outcome;
        } finally {
            if ($this->db->inTransaction()) {
                $this->db->rollBack();
            } elseif (!$guard && ($record === null || $record->status >= 500 || $isUndone)) {
                error_log('idem: the work ended its transaction and then failed; if it committed, a retry repeats it: '
                    . 'pass guard: true [commit-unguarded]');
            }
        }
    }

    public function finish(Record $record): bool
    {
        if (!$this->db->inTransaction()) {
            throw new \LogicException('idem: the connection is in autocommit mode: begin a transaction before the work, and commit last');
        }
        // With an empty claim, finish() would only add its own warning.
        $sql = "SELECT \"$this->schema\".finish(?::text, ?::integer, ?::jsonb, ?::bytea) WHERE ?::text <> ''";
        $statement = $this->prepare($sql);
        $statement->bindValue(1, $record->claim());
        $statement->bindValue(2, $record->status, PDO::PARAM_INT);
        $statement->bindValue(3, json_encode($record->headers, JSON_THROW_ON_ERROR));
        $statement->bindValue(4, $record->body, PDO::PARAM_LOB);
        $statement->bindValue(5, $record->claim());
        if (!$statement->execute()) { // With emulated prepares, PDO throws nothing if it cannot quote a string.
            throw new \PDOException('idem: finish() was not called: is the claim valid text?');
        }
        $recorded = $record->claim() !== '';
        if (!$recorded) {
            error_log('idem: the request has no claim from Idem, so a retry would repeat its work: '
                . 'check that the request has a key, and that Idem sends the header Idempotency-Claim (a dry run does not)');
        }
        return $recorded;
    }

    /** After a failed statement, PostgreSQL can only roll back. */
    private function hasFailed(): bool
    {
        try {
            $this->db->exec('SELECT 1');
            return false;
        } catch (\PDOException $error) {
            return $error->getCode() === self::IN_FAILED_TRANSACTION ? true : throw $error;
        }
    }

    /** A transaction gets its id when it first changes or locks a row. */
    private function hasWritten(): bool
    {
        $statement = $this->prepare('SELECT 1 WHERE pg_current_xact_id_if_assigned() IS NOT NULL');
        $statement->execute();
        return $statement->fetch() !== false;
    }

    /** Fails for a forged claim, whose rules must not roll work back. */
    private function confirm(string $claim): void
    {
        if ($claim !== '' && !$this->prepare("SELECT \"$this->schema\".confirm(?::text)")->execute([$claim])) {
            throw new \PDOException('idem: confirm() was not called: is the claim valid text?');
        }
    }

    /** PDO cannot deallocate a named statement that has failed, and PgBouncer would pass it on to the next client. */
    private function prepare(string $sql): \PDOStatement
    {
        $unnamed = PHP_VERSION_ID >= 80400 ? \Pdo\Pgsql::ATTR_DISABLE_PREPARES : PDO::PGSQL_ATTR_DISABLE_PREPARES;
        return $this->db->prepare($sql, [$unnamed => true]);
    }
}
