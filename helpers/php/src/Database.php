<?php

declare(strict_types=1);

namespace Idem;

use PDO;

/** @internal Calls finish() through PDO. */
final class Database
{
    private const EARLY = 'idem: the work is rolled back, because it was answered early: return instead of exit or flush()';

    public function __construct(private readonly PDO $db, private readonly string $schema)
    {
        if (!preg_match('/\A[A-Za-z0-9_]+\z/', $schema)) {
            throw new \InvalidArgumentException("idem: \"$schema\" is no schema name: use letters, digits and underscores");
        }
        if ($db->getAttribute(PDO::ATTR_ERRMODE) !== PDO::ERRMODE_EXCEPTION) {
            throw new \LogicException('idem: a failed commit would go unnoticed: set PDO::ATTR_ERRMODE to PDO::ERRMODE_EXCEPTION');
        }
    }

    /** @param callable(): Record $work */
    public static function transact(PDO $db, string $schema, callable $work): void
    {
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
            (new self($db, $schema))->run(static function () use ($work, &$working): Record {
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
    private function run(callable $work): void
    {
        $this->db->beginTransaction();
        try {
            $record = $work();
            if ($record->status < 500) {
                $this->finish($record);
                $this->db->commit();
            }
        } finally {
            if ($this->db->inTransaction()) {
                $this->db->rollBack();
            }
        }
    }

    public function finish(Record $record): bool
    {
        if (!$this->db->inTransaction()) {
            throw new \LogicException('idem: the connection is in autocommit mode: begin a transaction before the work, and commit last');
        }
        // PDO cannot deallocate a named statement that has failed, and PgBouncer would pass it on to the next client.
        $unnamed = PHP_VERSION_ID >= 80400 ? \Pdo\Pgsql::ATTR_DISABLE_PREPARES : PDO::PGSQL_ATTR_DISABLE_PREPARES;
        $statement = $this->db->prepare("SELECT \"$this->schema\".finish(?::text, ?::integer, ?::jsonb, ?::bytea)", [$unnamed => true]);
        $statement->bindValue(1, $record->claim);
        $statement->bindValue(2, $record->status, PDO::PARAM_INT);
        $statement->bindValue(3, json_encode($record->headers, JSON_THROW_ON_ERROR));
        $statement->bindValue(4, $record->body, PDO::PARAM_LOB);
        if (!$statement->execute()) { // With emulated prepares, PDO throws nothing if it cannot quote a string.
            throw new \PDOException('idem: finish() was not called: is the claim valid text?');
        }
        $recorded = $statement->fetchColumn();
        if (!$recorded) { // PDO hides the database's own warning.
            error_log('idem: the request has no claim, so a retry would repeat its work');
        }
        return (bool) $recorded;
    }
}
