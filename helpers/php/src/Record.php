<?php

declare(strict_types=1);

namespace Idem;

use Psr\Http\Message\RequestInterface;
use Psr\Http\Message\ResponseInterface;
use Symfony\Component\HttpFoundation\BinaryFileResponse;
use Symfony\Component\HttpFoundation\Request;
use Symfony\Component\HttpFoundation\Response;

/** @internal A response with the headers of its request, taken from PHP itself, Symfony or PSR-7. */
final class Record
{
    private const STREAMED = 'idem: a streamed response cannot be recorded: make the whole body, and do not flush it';

    /**
     * @param \Closure(string): string $readRequest returns a header of the request, or ''
     * @param array<string, list<string>> $headers
     */
    private function __construct(
        private readonly \Closure $readRequest,
        public readonly int $status,
        public readonly array $headers,
        public readonly string $body,
    ) {
    }

    public static function of(Request|RequestInterface $request, Response|ResponseInterface $response): self
    {
        $readRequest = static fn (string $name): string =>
            $request instanceof Request ? $request->headers->get($name) ?? '' : $request->getHeaderLine($name);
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
        return new self($readRequest, $response->getStatusCode(), $headers, $body);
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
        $readRequest = static fn (string $name): string => $_SERVER['HTTP_' . strtoupper(strtr($name, '-', '_'))] ?? '';
        return new self($readRequest, http_response_code() ?: 200, $headers, ob_get_contents());
    }

    /** Returns '' if the request has none. So do the next two. */
    public function claim(): string
    {
        return $this->requestHeader('Idempotency-Claim');
    }

    public function requestHeader(string $name): string
    {
        return ($this->readRequest)($name);
    }

    public function header(string $name): string
    {
        return (string) (array_change_key_case($this->headers)[strtolower($name)][0] ?? '');
    }

    /** A 500 for the same claim. */
    public function failure(): self
    {
        return new self($this->readRequest, 500, ['Content-Type' => ['text/plain']], "Internal Server Error\n");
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
