<?php

// Records an HTTP response for Idem in the PostgreSQL transaction of the work.

declare(strict_types=1);

namespace Idem;

use PDO;
use Psr\Http\Message\RequestInterface;
use Psr\Http\Message\ResponseInterface;
use Symfony\Component\HttpFoundation\Request;
use Symfony\Component\HttpFoundation\Response;

/**
 * Commits the work together with its response, and answers after that. An exception, a 5xx or exit rolls it back,
 * and so does a response that Idem's route counts as not executed.
 *
 * @param callable(PDO): void $work answers with http_response_code(), header() and echo
 * @param ?string $isolation the transaction's level, such as 'serializable'
 * @param bool $guard makes a commit in the work fail. It takes the transaction's snapshot first, so the work cannot use
 *     SET TRANSACTION, and above read committed it must not rely on LOCK TABLE.
 */
function exactlyOnce(PDO $db, callable $work, string $schema = 'idem', ?string $isolation = null, bool $guard = false): void
{
    $level = ob_get_level();
    $earlierHeaders = headers_list();
    ob_start(flags: PHP_OUTPUT_HANDLER_CLEANABLE | PHP_OUTPUT_HANDLER_REMOVABLE);
    try {
        $outcome = Database::transact($db, $schema, $isolation, $guard, static function () use ($db, $work, $level, $earlierHeaders): Record {
            if (is_object($work($db))) {
                throw new \LogicException('idem: use Idem\respond() for work that returns a response');
            }
            return Record::ofOutput($level + 1, $earlierHeaders);
        });
    } catch (\Throwable $error) {
        for ($open = ob_get_level(); $open > $level; $open--) {
            ob_end_clean();
        }
        throw $error;
    }
    if ($outcome !== null) {
        header(Outcome::HEADER . ": $outcome");
    }
    ob_end_flush();
}

/**
 * Commits the work together with the response that it returns. An exception, a 5xx or exit rolls it back,
 * and so does a response that Idem's route counts as not executed.
 *
 * @template T of Response|ResponseInterface
 * @param callable(PDO): T $work
 * @param ?string $isolation the transaction's level, such as 'serializable'
 * @param bool $guard makes a commit in the work fail. It takes the transaction's snapshot first, so the work cannot use
 *     SET TRANSACTION, and above read committed it must not rely on LOCK TABLE.
 * @return T for the framework to send
 */
function respond(
    PDO $db,
    Request|RequestInterface $request,
    callable $work,
    string $schema = 'idem',
    ?string $isolation = null,
    bool $guard = false,
): Response|ResponseInterface {
    $outcome = Database::transact($db, $schema, $isolation, $guard, static function () use ($db, $request, $work, &$response): Record {
        $response = $work($db);
        if (!$response instanceof Response && !$response instanceof ResponseInterface) {
            throw new \TypeError('idem: the work must return a response of Symfony or PSR-7, not ' . get_debug_type($response));
        }
        return Record::of($request, $response);
    });
    if ($outcome === null) {
        return $response;
    }
    if ($response instanceof ResponseInterface) {
        return $response->withHeader(Outcome::HEADER, $outcome);
    }
    $response->headers->set(Outcome::HEADER, $outcome);
    return $response;
}

/**
 * Records a response in the open transaction. Commit next, and answer after that. After an exception, roll back.
 *
 * @return bool false if the request has no claim, so that nothing is recorded
 */
function finish(PDO $db, Request|RequestInterface $request, Response|ResponseInterface $response, string $schema = 'idem'): bool
{
    return (new Database($db, $schema))->finish(Record::of($request, $response));
}
