<?php

declare(strict_types=1);

namespace Idem;

use Psr\Http\Message\RequestInterface;
use Psr\Http\Message\ResponseInterface;
use Symfony\Component\HttpFoundation\BinaryFileResponse;
use Symfony\Component\HttpFoundation\Request;
use Symfony\Component\HttpFoundation\Response;

/** @internal A claim with its response, taken from PHP itself, Symfony or PSR-7. */
final class Record
{
    private const STREAMED = 'idem: a streamed response cannot be recorded: make the whole body, and do not flush it';

    /** @param array<string, list<string>> $headers */
    private function __construct(
        public readonly ?string $claim,
        public readonly int $status,
        public readonly array $headers,
        public readonly string $body,
    ) {
    }

    public static function of(Request|RequestInterface $request, Response|ResponseInterface $response): self
    {
        $claim = $request instanceof Request ? $request->headers->get('Idempotency-Claim') : $request->getHeaderLine('Idempotency-Claim');
        if ($response instanceof Response) {
            if (!$request instanceof Request) {
                throw new \TypeError('idem: for a response of Symfony, request must be one of Symfony, not ' . get_debug_type($request));
            }
            $headers = $response->prepare($request)->headers->allPreserveCase();
            $body = $response instanceof BinaryFileResponse ? $response->getFile()->getContent() : $response->getContent();
        } else {
            $headers = $response->getHeaders();
            $body = false;
            if ($response->getBody()->isSeekable()) {
                $body = (string) $response->getBody();
                $response->getBody()->rewind();
            }
        }
        if ($body === false) {
            throw new \LogicException(self::STREAMED);
        }
        return new self($claim, $response->getStatusCode(), $headers, $body);
    }

    /**
     * Takes the body from the output buffer of that level.
     *
     * @param list<string> $earlier the headers from before the work
     */
    public static function ofOutput(int $level, array $earlier): self
    {
        if (headers_sent() || ob_get_level() !== $level) {
            throw new \LogicException(self::STREAMED);
        }
        $headers = [];
        foreach (headers_list() as $line) {
            [$name, $value] = explode(':', $line, 2);
            // An outer buffer that has announced an encoding applies it later, and not to the record.
            if (strcasecmp($name, 'Content-Encoding') === 0 && in_array($line, $earlier, true)) {
                continue;
            }
            $headers[ucwords(strtolower($name), '-')][] = trim($value);
        }
        if (ini_get('default_mimetype')) { // PHP adds it only while it sends.
            $headers['Content-Type'] ??= [ini_get('default_mimetype') . '; charset=' . ini_get('default_charset')];
        }
        return new self($_SERVER['HTTP_IDEMPOTENCY_CLAIM'] ?? null, http_response_code() ?: 200, $headers, ob_get_contents());
    }

    /** A 500 for the same claim. */
    public function failure(): self
    {
        return new self($this->claim, 500, ['Content-Type' => ['text/plain']], "Internal Server Error\n");
    }

    /**
     * Makes PHP's pending response a 500 with the earlier headers.
     *
     * @param list<string> $earlier
     */
    public static function discardHeaders(array $earlier): void
    {
        if (headers_sent()) {
            return;
        }
        header_remove();
        foreach ($earlier as $line) {
            header($line, false);
        }
        // Unlike http_response_code(), this also replaces a status that header('HTTP/1.1 ...') has set.
        header('Cache-Control: no-store', true, 500);
    }
}
